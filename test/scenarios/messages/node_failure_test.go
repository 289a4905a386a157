package messages

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// nodeFailure makes a node fail, and returns a function that ends the failure.
type nodeFailure func(c *nodetest.Cluster, id api.NodeID) (heal func())

var nodeFailures = map[string]nodeFailure{
	"killed": func(c *nodetest.Cluster, id api.NodeID) func() {
		c.Crash(id, vfs.LoseAll)
		return func() { c.Restart(id) }
	},
	"frozen": func(c *nodetest.Cluster, id api.NodeID) func() { return c.Machine(id).Suspend() },
	"cut off from the nodes": func(c *nodetest.Cluster, id api.NodeID) func() {
		return nodetest.Cut(c.Machines(id), c.Machines(id%3+1, (id+1)%3+1))
	},
	"cut off from all": func(c *nodetest.Cluster, id api.NodeID) func() { return c.Machine(id).Silence() },
}

// The clients have only the nodes' addresses. Each node fails in turn, and stays away until all sends have returned.
func TestNoSendFailsWhenOneNodeFails(t *testing.T) {
	for name, fail := range nodeFailures {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				r := startFailureRun(t)
				for _, id := range r.c.IDs() {
					r.sendDuring(fail, id)
				}
				require.NotZero(t, r.failedWithoutRepeats.Load(), "the faults must fail sends that are not repeated")
				require.ElementsMatch(t, r.bodies, r.drain("once"))
				require.ElementsMatch(t, r.bodies, r.drain("plain"))
				require.ElementsMatch(t, r.bodies, r.drain("subscribed"))
			})
		})
	}
}

// failureRun sends each of its bodies in every way that the guide recommends.
type failureRun struct {
	t                    *testing.T
	c                    *nodetest.Cluster
	bodies               []string
	failedWithoutRepeats atomic.Int64
}

// linkDelay lets a fault come between the storing of a message and the response.
const linkDelay = 5 * time.Millisecond

func startFailureRun(t *testing.T) *failureRun {
	c := nodetest.Start(t, 3, nodetest.FaultyClock, nodetest.Quiet)
	sdk, ctx := c.CMQ(1), c.Context()
	for _, queue := range []string{"unrepeated", "plain", "once", "subscribed"} {
		_, err := sdk.CreateQueue(ctx, queue, client.Settings{})
		require.NoError(t, err)
	}
	_, err := sdk.CreateTopic(ctx, "news", client.TopicSettings{})
	require.NoError(t, err)
	_, err = sdk.Topic("news").Subscribe(ctx, "all", client.Subscription{Protocol: client.ToQueue, Endpoint: "subscribed"})
	require.NoError(t, err)
	return &failureRun{t: t, c: c}
}

// client returns a client that knows all nodes, and begins with the given one.
func (r *failureRun) client(first api.NodeID, options ...client.Option) *client.Client {
	for _, m := range r.c.Machines(first%3+1, (first+1)%3+1) {
		options = append(options, client.WithEndpoints("http://"+m.Addr.HTTP))
	}
	return r.c.CMQ(first, options...)
}

// sender returns a function that starts the sends of one body.
func (r *failureRun) sender(sends *sync.WaitGroup, name string, sdk *client.Client) func() {
	ctx, once := r.c.Context(), sdk.Queue("once").NewProducer(client.ProducerOptions{Once: true})
	return func() {
		body := fmt.Sprintf("%d, %s", len(r.bodies), name)
		r.bodies = append(r.bodies, body)
		succeeds := func(_ string, err error) { assert.NoError(r.t, err, body) }
		sends.Go(func() { succeeds(once.Send(ctx, body)) })
		sends.Go(func() { succeeds(sdk.Queue("plain").Send(ctx, body)) })
		sends.Go(func() { succeeds(sdk.Topic("news").Publish(ctx, body, client.PublishOptions{})) })
	}
}

func (r *failureRun) sendDuring(fail nodeFailure, id api.NodeID) {
	defer nodetest.ImpairOneWay(r.c.Machines(), r.c.Machines(), nodetest.Link{Latency: linkDelay})()
	var sends sync.WaitGroup
	ctx, unrepeated := r.c.Context(), r.client(id, client.WithRetries(0)).Queue("unrepeated")
	senders := []func(){
		r.sender(&sends, fmt.Sprint("HTTP at the failing node ", id), r.client(id)),
		r.sender(&sends, fmt.Sprint("HTTP beside the failing node ", id), r.client(id%3+1)),
		r.sender(&sends, fmt.Sprint("TCP while node ", id, " fails"), r.client(id, client.WithTCP())),
		func() {
			sends.Go(func() {
				if _, err := unrepeated.Send(ctx, "x"); err != nil {
					r.failedWithoutRepeats.Add(1)
				}
			})
		},
	}
	rounds := func(n int, interval time.Duration) {
		for range n {
			for _, send := range senders {
				send()
			}
			<-time.After(interval)
		}
	}
	rounds(1, 100*time.Millisecond) // opens the connections and sessions
	rounds(4, linkDelay)            // leaves a request at each step of its path
	heal := fail(r.c, id)
	rounds(8, 300*time.Millisecond)
	sends.Wait()
	heal()
	rounds(3, 300*time.Millisecond)
	sends.Wait()
	r.c.AwaitReady()
	r.c.AwaitReplicated()
}

// drain returns the sorted bodies of all messages of a queue, including the duplicates.
func (r *failureRun) drain(queue string) (bodies []string) {
	q := r.c.CMQ(1, client.WithTCP()).Queue(queue)
	for {
		messages, err := q.ReceiveWith(r.c.Context(), client.ReceiveOptions{
			Max: client.MaxWide, Wait: 2 * time.Second, Visibility: time.Hour,
		})
		if errors.Is(err, client.ErrNoMessage) {
			slices.Sort(bodies)
			return bodies
		}
		require.NoError(r.t, err)
		for _, m := range messages {
			bodies = append(bodies, m.Body)
		}
	}
}
