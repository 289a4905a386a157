//go:build integration

package backlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/doctor"
	"github.com/opencmq/cmq/test/support/nodetest"
	"github.com/opencmq/cmq/test/support/tier"
)

// fullCluster is a cluster with small disks, and the acknowledged messages that its consumers have not got yet.
type fullCluster struct {
	*nodetest.Cluster
	ctx context.Context
	sdk *client.Client

	standby *nodetest.Cluster // the other site; nil if there is none
	margin  int64             // bytes by which the disks and both thresholds of this site are larger; see marginOf

	failed       int64      // the messages that failMessages has published
	backupResult chan error // of startBackup

	mu   sync.Mutex
	sent int
	owed map[string]map[string]bool // by queue or endpoint, the first bytes of the bodies
}

const (
	keyBytes = 8
	hardFree = reserve / 4
	pause    = 100 * time.Millisecond
)

// usableBytes returns the space of each disk above the soft threshold.
func usableBytes() int64 { return tier.Size[int64](6<<20, usable) }

func fullClusterOptions(margin int64) []nodetest.Option {
	return []nodetest.Option{smallDisks, nodetest.AllowLoopback, nodetest.Quiet, func(o *node.Options) {
		o.Storage.SoftFree = reserve + uint64(margin)
		o.Storage.HardFree = hardFree + uint64(margin)
	}}
}

func startFullCluster(t *testing.T, size int, margin int64) *fullCluster {
	return newFullCluster(nodetest.Start(t, size, fullClusterOptions(margin)...), margin)
}

// newFullCluster limits the disks of a cluster.
func newFullCluster(c *nodetest.Cluster, margin int64) *fullCluster {
	c.AwaitNewestLevel()
	for _, m := range c.Machines() {
		m.Disk.SetBudget(m.Disk.Used() + usableBytes() + reserve + margin)
	}
	sdk := c.CMQ(1, client.WithRetries(0))
	return &fullCluster{Cluster: c, ctx: c.T.Context(), sdk: sdk, margin: margin, owed: map[string]map[string]bool{}}
}

// freeBytes does not count the margin.
func (c *fullCluster) freeBytes(id api.NodeID) int64 {
	space, err := c.Machine(id).Disk.Mount().Space(nodetest.DataDir)
	require.NoError(c.T, err)
	return int64(space.Free) - c.margin
}

func (c *fullCluster) must(_ any, err error) {
	c.T.Helper()
	require.NoError(c.T, err)
}

// await repeats a step until it succeeds.
func (c *fullCluster) await(what string, step func() error) {
	c.T.Helper()
	began := time.Now()
	for err := step(); err != nil; err = step() {
		if time.Since(began) > tier.Size(nodetest.TestTimeout, 10*time.Minute) {
			c.T.Fatalf("%s: %v\n%s", what, err, c.status())
		}
		<-time.After(pause)
	}
}

// status returns the findings of cmq cluster status at each site.
func (c *fullCluster) status() string {
	if c.standby == nil {
		return statusOf(c.Cluster)
	}
	return statusOf(c.Cluster) + statusOf(c.standby)
}

func statusOf(c *nodetest.Cluster) string {
	view, err := doctor.Cluster(c.Context(), c.Admin(1))
	require.NoError(c.T, err)
	var text strings.Builder
	for _, f := range view.Findings {
		fmt.Fprintln(&text, f.Subject, f.What, f.Do)
	}
	return text.String()
}

// awaitAdvice waits until the status has the text. The producer goes on meanwhile, because a compaction can free space
// after fill, and only full disks get that advice.
func (c *fullCluster) awaitAdvice(produce producer, text string) {
	c.T.Helper()
	c.await("status advises "+text, func() error {
		if !strings.Contains(c.status(), text) {
			_ = produce() // refused if the disks are still full
			return errors.New("it does not")
		}
		return nil
	})
}

// producer makes one attempt to add a message.
type producer func() error

// producing returns a producer whose acknowledged messages each of the consumers must get.
func (c *fullCluster) producing(send func(body string) (string, error), consumers ...string) producer {
	return func() error {
		c.mu.Lock()
		c.sent++
		key := fmt.Sprintf("%0*d", keyBytes, c.sent)
		for _, name := range consumers { // before the send, because the message may arrive before its acknowledgement
			if c.owed[name] == nil {
				c.owed[name] = make(map[string]bool)
			}
			c.owed[name][key] = true
		}
		c.mu.Unlock()
		_, err := send(key + strings.Repeat("x", bodySize-keyBytes))
		if err != nil {
			for _, name := range consumers {
				c.arrive(name, key)
			}
		}
		return err
	}
}

func (c *fullCluster) arrive(consumer, body string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.owed[consumer], body[:keyBytes])
}

func (c *fullCluster) missing() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, keys := range c.owed {
		n += len(keys)
	}
	return n
}

// queue creates a queue, and returns a producer for it.
func (c *fullCluster) queue(name string, s client.Settings, o client.SendOptions, consumers ...string) producer {
	c.must(c.sdk.CreateQueue(c.ctx, name, s))
	return c.producing(func(body string) (string, error) {
		o := o
		if s.FIFO != nil {
			o.GroupID = body[keyBytes-1 : keyBytes]
		}
		return c.sdk.Queue(name).SendWith(c.ctx, body, o)
	}, consumers...)
}

// topic creates the topic "news", and returns a producer for it.
func (c *fullCluster) topic(consumers ...string) producer {
	c.must(c.sdk.CreateTopic(c.ctx, "news", client.TopicSettings{}))
	return c.producing(func(body string) (string, error) {
		return c.sdk.Topic("news").Publish(c.ctx, body, client.PublishOptions{})
	}, consumers...)
}

// subscribeQueues creates queues that get their own copies of the topic's messages.
func (c *fullCluster) subscribeQueues(paused bool, queues ...string) {
	for _, name := range queues {
		c.must(c.sdk.CreateQueue(c.ctx, name, client.Settings{FIFO: new(true)}))
		c.must(c.sdk.Topic("news").Subscribe(c.ctx, name, client.Subscription{
			Protocol: client.ToQueue, Endpoint: name, Push: client.PushSettings{Paused: &paused},
		}))
	}
}

// subscribeEndpoint subscribes a webhook that fails until the result is set.
func (c *fullCluster) subscribeEndpoint(name string) *atomic.Bool {
	works := new(atomic.Bool)
	server := nodetest.NewHTTPServer(c.T, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || !works.Load() {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		c.arrive(name, string(body))
	}))
	c.must(c.sdk.Topic("news").Subscribe(c.ctx, name, client.Subscription{
		Protocol: client.ToHTTP, Endpoint: server.URL, NotifyContentFormat: client.FormatSimplified,
	}))
	return works
}

// fill runs the producers until the disks have refused all of them for two seconds.
func (c *fullCluster) fill(producers ...producer) {
	refusals := 0
	c.await("the disks refuse all producers", func() error {
		refusals++
		for _, produce := range producers {
			switch err := produce(); {
			case err == nil:
				refusals = 0
			case !errors.Is(err, client.ErrDiskFull) && !strings.Contains(err.Error(), "the other site, whose disks are full"):
				refusals = 0
				return err
			}
		}
		if refusals > 0 {
			<-time.After(4 * pause)
		}
		if refusals < 5 {
			return fmt.Errorf("only %d times in a row", refusals)
		}
		return nil
	})
}

// repeat runs a step in the background, with pauses after failures, until the result is called.
func (c *fullCluster) repeat(step func() error) (stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			if step() != nil {
				<-time.After(pause)
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	c.T.Cleanup(stop)
	return stop
}

// consume starts a consumer that passes each batch's receipt handles to finish, unless that is nil.
func (c *fullCluster) consume(name string, finish func(*client.Queue, context.Context, []string) error) (stop func()) {
	q := c.sdk.Queue(name)
	return c.repeat(func() error {
		messages, err := q.BatchReceive(c.ctx, client.MaxBatch, 2*time.Second)
		if err != nil || finish == nil {
			return err
		}
		var handles []string
		for _, m := range messages {
			c.arrive(name, m.Body)
			handles = append(handles, m.Handle)
		}
		return finish(q, c.ctx, handles)
	})
}

// drain starts consumers. While they work off the backlog, the producers keep trying. In the end, every acknowledged
// message must have arrived, and every producer must succeed again.
func (c *fullCluster) drain(producers []producer, queues ...string) {
	for _, name := range queues {
		c.consume(name, (*client.Queue).BatchDelete)
	}
	c.await("consumers get every acknowledged message", func() error {
		if n := c.missing(); n > 0 {
			for _, produce := range producers {
				_ = produce() // most attempts are refused
			}
			<-time.After(5 * pause)
		}
		if n := c.missing(); n > 0 {
			return fmt.Errorf("%d are missing", n)
		}
		return nil
	})
	for _, produce := range producers {
		c.await("sends resume", produce)
	}
}
