package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cgroup"
)

const (
	// largestReceive is the most messages that one receive over TCP returns.
	largestReceive = 256
	// maxStall is how long a step may make no progress.
	maxStall = 2 * time.Minute
	// steadyFrom is the size from which a tenth of a plain backlog spans several snapshots, so that tenths can be compared.
	steadyFrom = 100_000_000
)

// backlog is the run of one shape, on a node of its own.
type backlog struct {
	*options
	ctx  context.Context // ends with the run
	c    *cluster
	tcp  *client.Client
	peak int64 // resident memory of the node, over both starts

	accepted, drained atomic.Int64
	tenths            [11]progress // at the start, and after each tenth of the offered messages
}

type progress struct {
	at   time.Time
	peak int64
}

// memoryLimit (the subject "memory") offers each shape of backlog to one node whose memory the kernel limits. It then kills
// the node, restarts it and drains it.
func memoryLimit(o *options) (failed error) {
	if min(o.messages, o.readers) < 1 {
		return errors.New("-messages and -readers must be at least 1")
	}
	var chosen []backlogShape
	for name := range strings.SplitSeq(o.shapes, ",") {
		i := slices.IndexFunc(backlogShapes, func(s backlogShape) bool { return s.name == name })
		if i < 0 {
			return fmt.Errorf("there is no shape %q; choose from %s", name, allShapes())
		}
		chosen = append(chosen, backlogShapes[i])
	}
	if err := checkDiskSpace(int64(o.messages) * int64(o.size+100)); err != nil {
		return err
	}
	o.report.figure("%-13s %10s %10s %8s %8s %9s %9s", "shape", "accepted", "drained", "peak", "restart", "node CPU", "own CPU")
	for _, shape := range chosen {
		if err := o.runShape(shape); err != nil {
			failed = o.report.bound(false, "%s: %v", shape.name, err)
		}
	}
	return failed
}

func (o *options) runShape(shape backlogShape) error {
	tcpAddr, err := freePort()
	if err != nil {
		return err
	}
	limit := func(c *cluster) (err error) {
		c.cgroup, err = cgroup.New(o.limitMiB << 20)
		return err
	}
	c, err := o.clusterWith(o.bin, 1, limit, "--tcp-addr", tcpAddr, "--push-allow", "127.0.0.0/8")
	if err != nil {
		return err
	}
	defer c.close()
	tcp, err := c.tcpClient()
	if err != nil {
		return err
	}
	defer tcp.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	b := &backlog{options: o, ctx: ctx, c: c, tcp: tcp}
	err = b.run(shape)
	if c.cgroup.HasKilled() {
		return fmt.Errorf("the kernel killed the node, which had accepted %d messages", b.accepted.Load())
	}
	return err
}

func (b *backlog) run(shape backlogShape) error {
	node, ownCPU := b.c.nodes[0], cpuOf(os.Getpid())
	drain, err := shape.fill(b)
	if err != nil {
		return fmt.Errorf("filling: %w", err)
	}
	_, b.peak = node.rss()
	nodeCPU := node.cpu()
	node.kill()
	begin := time.Now()
	if err := node.start(); err != nil {
		return err
	}
	if err := node.ready(maxStall); err != nil {
		return err
	}
	restart := time.Since(begin)
	if err := drain(); err != nil {
		return fmt.Errorf("draining, after %d of %d messages: %w", b.drained.Load(), b.accepted.Load(), err)
	}
	_, peak := node.rss()
	b.report.figure("%-13s %10d %10d %8s %6.1f s %7.1f s %7.1f s", shape.name, b.accepted.Load(), b.drained.Load(),
		mb(max(b.peak, peak)), restart.Seconds(), (nodeCPU + node.cpu()).Seconds(), (cpuOf(os.Getpid()) - ownCPU).Seconds())
	if shape.name == "plain" {
		return b.judgeSteadiness()
	}
	return nil
}

// judgeSteadiness compares the last tenth of the sends with the first.
func (b *backlog) judgeSteadiness() error {
	if b.accepted.Load() < int64(b.messages) {
		return errors.New("plain messages were refused")
	}
	t := &b.tenths
	rate := func(i int) float64 { return float64(b.messages) / 10 / t[i].at.Sub(t[i-1].at).Seconds() }
	text := fmt.Sprintf("  first tenth: %.0f/s, peak %s; last tenth: %.0f/s, peak %s", rate(1), mb(t[1].peak), rate(10), mb(t[10].peak))
	if b.messages < steadyFrom {
		b.report.figure("%s", text)
		return nil
	}
	steady := rate(10) >= 0.8*rate(1) && t[10].peak <= t[1].peak+100e6
	return b.report.bound(steady, "%s (>= 0.8 of the rate, <= 100 MB more)", text)
}

// persist repeats a step until it succeeds, the node is killed, or maxStall has passed.
func (b *backlog) persist(step func() error) error {
	for begin := time.Now(); ; pause(b.ctx, 100*time.Millisecond) {
		if err := step(); err == nil || time.Since(begin) > maxStall || b.c.cgroup.HasKilled() {
			return err
		}
	}
}

// offer sends -messages messages in batches, until a limit refuses them. first is the number of a batch's first message.
func (b *backlog) offer(send func(bodies []string, first int) error) error {
	var offered atomic.Int64
	var full atomic.Bool
	bodies := slices.Repeat([]string{strings.Repeat("x", b.size)}, batch)
	b.tenths[0].at = time.Now()
	return inParallel(256, func(int) error {
		for !full.Load() {
			first := int(offered.Add(batch)) - batch
			if first >= b.messages {
				break
			}
			n := min(batch, b.messages-first)
			err := b.persist(func() error {
				err := send(bodies[:n], first)
				if errors.Is(err, client.ErrDiskFull) || errors.Is(err, client.ErrDedupFull) { // the first includes memory
					full.Store(true)
					return nil
				}
				if err == nil {
					b.countAccepted(n)
				}
				if errors.Is(err, client.ErrThrottled) { // refusals would take the processor from the snapshot that ends them
					pause(b.ctx, time.Second)
				}
				return err
			})
			if err != nil && !full.Swap(true) {
				return err
			}
		}
		return nil
	})
}

func (b *backlog) countAccepted(n int) {
	total := int(b.accepted.Add(int64(n)))
	for i := (total-n)*10/b.messages + 1; i <= total*10/b.messages; i++ {
		_, peak := b.c.nodes[0].rss()
		b.tenths[i] = progress{time.Now(), peak}
	}
}

// receive passes the handles of a queue's messages to handle, until count reaches n or the node locks no more messages.
func (b *backlog) receive(queue string, lock time.Duration, count *atomic.Int64, n int64, handle func([]string) error) error {
	q, o := b.tcp.Queue(queue), client.ReceiveOptions{Max: largestReceive, Wait: time.Second, Visibility: lock}
	var refused atomic.Bool
	done := func() bool { return count.Load() >= n || refused.Load() }
	step := func() error {
		if done() {
			return nil
		}
		messages, err := q.ReceiveWith(b.ctx, o)
		if errors.Is(err, client.ErrTooMany) && lock == longestLock {
			refused.Store(true)
		}
		if errors.Is(err, client.ErrNoMessage) && lock == shortestLock { // a receive that timed out was not counted
			if a, err := b.c.client.Queue(queue).Attributes(b.ctx); err == nil && a.ActiveMsgNum == 0 {
				refused.Store(true)
			}
		}
		if err != nil {
			return err
		}
		handles := make([]string, len(messages))
		for i := range messages {
			handles[i] = messages[i].Handle
		}
		if err := handle(handles); err != nil {
			return err
		}
		count.Add(int64(len(handles)))
		return nil
	}
	return inParallel(16, func(int) (err error) {
		for err == nil && !done() {
			err = b.persist(step)
		}
		return err
	})
}

// drainer returns the drain of a shape that has one queue.
func (b *backlog) drainer(queue string) func() error {
	return func() error { return b.drainQueue(queue, &b.drained) }
}

// drainQueue receives and deletes the accepted messages, until count reaches their number or -drain.
func (b *backlog) drainQueue(queue string, count *atomic.Int64) error {
	remove := func(handles []string) error { return b.tcp.Queue(queue).BatchDelete(b.ctx, handles) }
	return b.receive(queue, time.Minute, count, min(b.accepted.Load(), int64(b.drain)), remove)
}

// awaitCount waits until a growing count has reached n.
func (b *backlog) awaitCount(what string, n int64, count func() (int64, error)) (err error) {
	for reached := int64(0); err == nil && reached < n; pause(b.ctx, 200*time.Millisecond) {
		err = b.persist(func() error {
			now, err := count()
			if err == nil && now <= reached {
				return fmt.Errorf("there are only %d of %d %s", now, n, what)
			}
			reached = max(reached, now)
			return err
		})
	}
	return err
}
