package main

import (
	"context"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// This file measures everyday load: sends at a fixed rate far below the peak, to queues whose workers are waiting.

const (
	manyQueues = 50
	// steadyWindow bounds the unanswered sends. A send that has to wait for the window still counts from its planned time.
	steadyWindow = 1000
	// drainTimeout is how long the workers may take for the remaining messages after the last planned send.
	drainTimeout = 20 * time.Second
)

// steadyLoad is a number of messages a second, which go to a number of queues in turn.
type steadyLoad struct{ queues, rate int }

func (l steadyLoad) String() string { return fmt.Sprintf("steady-%d-%d", l.queues, l.rate) }

// workersPerQueue is enough that a message seldom waits for a free worker.
func (l steadyLoad) workersPerQueue() int {
	if l.queues == 1 {
		return 16
	}
	return 2
}

// steadyPeer is a system with numbered queues, and with clients at any node. Queues and nodes are numbered from 0.
type steadyPeer interface {
	// createQueue creates the queue unless it exists, and returns the node of its leader.
	createQueue(queue int) (leader int, err error)
	// senders returns a producer for each queue. They share their connections to the node, and do not block.
	senders(c *clients, node, queues int) ([]load.Producer, error)
	// worker returns a consumer with its own connection. It holds up to ten messages, and deletes them one by one.
	worker(c *clients, node, queue int) (load.Consumer, error)
}

func steadyQueueName(queue int) string { return fmt.Sprint("steady-", queue) }

func (b *bench) steadyPeer() steadyPeer {
	if isCMQ(b.name) {
		return b.steadyCMQ()
	}
	return steadyRabbit{b.addrs}
}

// placement selects the node for the nth send or worker of a leader's queues, as a distance from the leader's node.
// So a result does not depend on which node happens to lead.
type placement func(n int) (distance int)

func atAllNodes(n int) int { return n }
func atLeader(int) int     { return 0 }
func atFollower(int) int   { return 1 }

// inTurn passes each send to the next of its producers.
type inTurn struct {
	producers []load.Producer
	sends     int
}

func (t *inTurn) Send(ctx context.Context, bodies []string, done func(error)) {
	t.producers[t.sends%len(t.producers)].Send(ctx, bodies, done)
	t.sends++
}

// connectSteady creates the queues, and adds one producer and all workers to c.
func (b *bench) connectSteady(c *clients, l steadyLoad, place placement) (err error) {
	peer, nodes := b.steadyPeer(), len(b.addrs)
	senders := make([][]load.Producer, nodes)
	for node := range nodes {
		senders[node], err = peer.senders(c, node, l.queues)
		if err != nil {
			return err
		}
	}
	allQueues, workersOfLeader := &inTurn{}, make([]int, nodes)
	for queue := range l.queues {
		leader, err := peer.createQueue(queue)
		if err != nil {
			return err
		}
		oneQueue := &inTurn{sends: queue / nodes}
		for n := range nodes {
			oneQueue.producers = append(oneQueue.producers, senders[(leader+place(n))%nodes][queue])
		}
		allQueues.producers = append(allQueues.producers, oneQueue)
		for range l.workersPerQueue() {
			worker, err := peer.worker(c, (leader+place(workersOfLeader[leader]))%nodes, queue)
			if err != nil {
				return err
			}
			workersOfLeader[leader]++
			c.Consumers = append(c.Consumers, worker)
		}
	}
	c.Producers = []load.Producer{allQueues}
	return nil
}

// startSteady starts a load that ends when this many messages are deleted, or never if messages is 0. The caller must
// call stop.
func (b *bench) startSteady(l steadyLoad, place placement, messages int64) (run *load.Run, stop func()) {
	c := clients{Spec: load.Spec{
		Size: b.size, Rate: float64(l.rate), Window: steadyWindow, Stamp: true, StampPlanned: true,
		Sends: messages, Receives: messages,
	}}
	check(b.connectSteady(&c, l, place))
	ctx, cancel := context.WithCancel(context.Background())
	run = load.Start(ctx, c.Spec)
	return run, func() {
		cancel()
		c.close() // ends the long polls
		run.Stop()
	}
}

// measureSteady waits for every message, so that the slowest ones count too. It sends for twice the time of a peak
// row, because a low rate gives few samples.
func (b *bench) measureSteady(l steadyLoad) (Result, error) {
	dur := 2 * b.dur
	messages := int64(float64(l.rate) * (b.warm + dur).Seconds())
	run, stop := b.startSteady(l, atAllNodes, messages)
	defer stop()
	time.Sleep(b.warm)
	warmUp := run.Take()
	r, p := b.measure(run, dur+drainTimeout)
	if received := warmUp.Received + p.Received; received < messages {
		return r, fmt.Errorf("%v: only %d of %d messages arrived within %v", l, received, messages, drainTimeout)
	}
	latency := p.EndToEnd.Summary()
	r.P50, r.P99, r.P999 = float64(latency.P50), float64(latency.P99), float64(latency.P999)
	r.Failed += warmUp.Failed
	return r, nil
}
