package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/harness"
)

// grouping returns the group id of the i-th message of a load. The loads of this file accept nil, for messages without groups.
type grouping func(i int) string

func oneGroup(id string) grouping { return func(int) string { return id } }

// inTurn gives the messages to n groups in turn.
func inTurn(n int) grouping { return func(i int) string { return "group-" + strconv.Itoa(i%n) } }

// atRandom gives the first n messages to n groups, and each further message to a random group. The messages of a group are then
// spread over the whole log, which is the worst case for reading them.
func atRandom(n int) grouping {
	return func(i int) string {
		if i >= n {
			i = rand.IntN(n)
		}
		return "group-" + strconv.Itoa(i)
	}
}

func fifoSettings() client.Settings {
	return client.Settings{MaxMsgHeapNum: maxHeapSize(), FIFO: new(true)}
}

// fillGroups sends n messages in requests of perRequest messages, and returns the rate in messages per second.
func fillGroups(q *client.Queue, groups grouping, n, size, perRequest int) (rate float64, err error) {
	var numbered atomic.Int64
	producer := load.SendFunc(func(ctx context.Context, bodies []string) error {
		first := int(numbered.Add(int64(len(bodies)))) - len(bodies)
		var o client.SendOptions
		for i := 0; i < len(bodies) && groups != nil; i++ {
			o.Keys = append(o.Keys, client.MessageKeys{GroupID: groups(first + i)})
		}
		_, err := q.BatchSendWith(ctx, bodies, o)
		return err
	})
	return send(load.Spec{Producers: slices.Repeat([]load.Producer{producer}, connections), Batch: perRequest, Size: size, Sends: int64(max(n, 1))})
}

// drainGroups receives and deletes n messages, which the queue must have, and returns the rate in messages per second. Unlike drain,
// it waits while all groups are locked.
func drainGroups(q *client.Queue, n, perRequest int) (rate float64, err error) {
	var consumers []load.Consumer
	for range connections {
		consumers = append(consumers, &load.Receiver{Queue: q, Max: perRequest, Wait: time.Second})
	}
	return consume(consumers, int64(max(n, 1)))
}

// blockedGroup (the subject "groups-blocked") measures how fast the messages of other groups pass a huge group that is blocked.
func blockedGroup(o *options) error {
	const probes, bound = 1000, 50 * time.Millisecond
	c, err := o.clusterForBacklog(fifoSettings())
	if err != nil {
		return err
	}
	defer c.close()
	ctx, q := context.Background(), c.client.Queue("q")
	if _, err := fillGroups(q, oneGroup("blocked"), o.messages, o.size, batch); err != nil {
		return err
	}
	if _, err := q.ReceiveWith(ctx, client.ReceiveOptions{Max: 1, Visibility: time.Hour}); err != nil {
		return err
	}
	var took []time.Duration
	for i := range probes {
		begin := time.Now()
		id, err := q.SendWith(ctx, "probe", client.SendOptions{GroupID: "other-" + strconv.Itoa(i)})
		if err != nil {
			return err
		}
		m, err := q.ReceiveWith(ctx, client.ReceiveOptions{Max: 1, Wait: time.Second, Visibility: time.Hour})
		if err != nil || m[0].ID != id {
			return errors.Join(errors.New("the message of another group was not received"), err)
		}
		took = append(took, time.Since(begin))
	}
	_, peak := c.nodes[0].rss()
	return o.report.bound(quantile(took, 1) <= bound, "behind %d blocked messages, sending and then receiving a message of another group takes p50 %v, p99 %v, "+
		"at most %v (<= %v) in %d tries; %s resident", o.messages, quantile(took, 0.5), quantile(took, 0.99), quantile(took, 1), bound, probes, mb(peak))
}

// clusterForBacklog starts a cluster, and creates the queue "q" for -messages messages.
func (o *options) clusterForBacklog(s client.Settings) (*cluster, error) {
	if err := checkDiskSpace(2 * int64(o.nodes) * int64(o.messages) * int64(o.size+100)); err != nil {
		return nil, err
	}
	return o.clusterWithQueue(o.nodes, "q", s)
}

// groupBacklog (the subject "groups-backlog") compares a backlog in -groups FIFO groups with a plain backlog of the same size. It
// measures memory, a restart, and the rate at which the first -drain messages are consumed from a cold page cache.
func groupBacklog(o *options) error {
	plain, err := o.coldBacklog("plain", plainSettings(), nil)
	if err != nil && !errors.Is(err, errBound) {
		return err
	}
	grouped, err := o.coldBacklog("groups", fifoSettings(), atRandom(o.groups))
	if err != nil && !errors.Is(err, errBound) {
		return err
	}
	return errors.Join(err, o.report.bound(grouped >= 0.3*plain, "cold drain: groups reach %.2f of the plain rate (>= 0.3)", grouped/plain))
}

// coldBacklog runs one half of groupBacklog, and returns the rate of the drain.
func (o *options) coldBacklog(name string, s client.Settings, groups grouping) (rate float64, err error) {
	c, err := o.clusterForBacklog(s)
	if err != nil {
		return 0, err
	}
	defer c.close()
	rate, err = fillGroups(c.client.Queue("q"), groups, o.messages, o.size, batch)
	if err != nil {
		return 0, err
	}
	o.report.figure("%s: filled with %d x %d B on %d node(s) at %.0f/s", name, o.messages, o.size, o.nodes, rate)
	missed := o.judgeMemory(c, name+", while filling")
	for _, p := range c.nodes {
		p.kill()
		if err := dropPageCache(p.dir()); err != nil {
			return 0, err
		}
	}
	begin := time.Now()
	for _, p := range c.nodes {
		if err := p.start(); err != nil {
			return 0, err
		}
	}
	if err := c.nodes[0].ready(time.Minute); err != nil {
		return 0, err
	}
	first, err := c.client.Queue("q").Receive(context.Background(), 20*time.Second)
	if err != nil {
		return 0, err
	}
	took := time.Since(begin).Round(time.Millisecond)
	missed = errors.Join(missed, o.report.bound(took <= 10*time.Second, "%s: killed; with a cold cache, the first message arrives %v after the start (<= 10 s)", name, took))
	if err := c.client.Queue("q").Delete(context.Background(), first.Handle); err != nil { // or it would block its group
		return 0, err
	}
	n := min(o.drain, o.messages-1)
	if rate, err = drainGroups(c.client.Queue("q"), n, batch); err != nil {
		return 0, err
	}
	o.report.figure("%s: received and deleted the first %d messages at %.0f/s", name, n, rate)
	return rate, errors.Join(missed, o.judgeMemory(c, name+", while draining"))
}

func (o *options) judgeMemory(c *cluster, when string) (missed error) {
	for _, p := range c.nodes {
		_, peak := p.rss()
		size, _ := p.disk()
		missed = errors.Join(missed, o.report.bound(peak <= 512e6, "%s: node %d has at most %s resident (<= 512 MB), and %s on disk", when, p.id, mb(peak), mb(size)))
	}
	return missed
}

// dropPageCache removes the files below dir from the page cache.
func dropPageCache(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := f.Sync(); err != nil { // dirty pages cannot be dropped
			return err
		}
		_, err = output("dd", "if="+path, "iflag=nocache", "count=0")
		return err
	})
}

// groupMove (the subject "groups-move") moves a FIFO queue with -groups groups to another replica set, while it gets new messages.
func groupMove(o *options) error {
	o.nodes = 3 // there are as many data sets as nodes
	c, err := o.clusterForBacklog(fifoSettings())
	if err != nil {
		return err
	}
	defer c.close()
	if _, err := fillGroups(c.client.Queue("q"), atRandom(o.groups), o.messages, o.size, batch); err != nil {
		return err
	}
	sends, begin := startSteady(c.client, "q", 4, 4*time.Millisecond), time.Now()
	defer sends.Stop()
	move := exec.Command(o.bin, "queue", "move", "q", "--to", "2", "--admin", "http://"+c.nodes[0].admin)
	move.Env = append(os.Environ(), "CMQ_SECRET_ID="+secretID, "CMQ_SECRET_KEY="+secretKey)
	if text, err := move.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w", text, err)
	}
	_, peak := c.nodes[0].rss()
	o.report.figure("moved %d messages in %d groups in %v; meanwhile %s; at most %s resident, for both copies",
		o.messages, o.groups, time.Since(begin).Round(time.Second), describeSends(sends.Take()), mb(peak))
	return nil
}

// groupRates (the subject "groups-rates") compares a FIFO queue with 1,000 active groups with a plain queue. The queues take turns on
// the same three nodes, with batches and with single messages.
func groupRates(o *options) error {
	const pairs, groups, minRatio = 7, 1000, 0.7
	c, err := o.clusterWithQueue(3, "plain", plainSettings())
	if err != nil {
		return err
	}
	defer c.close()
	if err := mustQueue(c.client, "fifo", fifoSettings()); err != nil {
		return err
	}
	queues, groupings := [2]*client.Queue{c.client.Queue("plain"), c.client.Queue("fifo")}, [2]grouping{nil, inTurn(groups)}
	var missed error
	for _, shape := range []struct{ perRequest, messages int }{{batch, o.messages / pairs}, {1, o.messages / pairs / 8}} {
		var sent, consumed [2][]float64
		for pair := range 1 + pairs { // pair 0 is the warm-up
			for i := range queues {
				k := (pair + i) % 2 // alternate the order
				in, err := fillGroups(queues[k], groupings[k], shape.messages, o.size, shape.perRequest)
				if err != nil {
					return err
				}
				out, err := drainGroups(queues[k], shape.messages, shape.perRequest)
				if err != nil {
					return err
				}
				if pair > 0 {
					sent[k], consumed[k] = append(sent[k], in), append(consumed[k], out)
				}
			}
		}
		for _, row := range []struct {
			what  string
			rates [2][]float64
		}{{"sends", sent}, {"receives with deletes", consumed}} {
			plain, fifo := row.rates[0], row.rates[1]
			missed = errors.Join(missed, o.report.bound(harness.Median(pairRatios(plain, fifo)) >= minRatio, "%s, %d in a request: %.0f/s plain, %.0f/s in groups; %s (>= %.1f)",
				row.what, shape.perRequest, harness.Median(plain), harness.Median(fifo), describeRatios(plain, fifo, true), minRatio))
		}
	}
	return missed
}
