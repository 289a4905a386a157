package main

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// This file has everyday load: sends at a fixed rate far below the peak, to queues whose workers are waiting.

const (
	manyQueues = 50
	// steadyWindow bounds the unanswered sends. A send that has to wait for the window still counts from its planned time.
	steadyWindow = 1000
)

// steadyDriver is a system with numbered queues, and with clients at any node. Queues and nodes are numbered from 0.
type steadyDriver interface {
	// createQueue creates the queue unless it exists, and returns the node of its leader.
	createQueue(queue int) (leader int, err error)
	// senders returns a producer for each queue. They share their connections to the node, and do not block.
	senders(c *clients, node, queues int) ([]load.Producer, error)
	// worker returns a consumer with its own connection. It holds up to ten messages, and deletes them one by one.
	worker(c *clients, node, queue int) (load.Consumer, error)
}

func steadyQueueName(queue int) string { return fmt.Sprint("steady-", queue) }

func steadyDriverOf(system string, n nodes) steadyDriver {
	switch system {
	case rabbitMQ:
		return steadyRabbit{n.addrs}
	case naive:
		return steadyNaive{steadySQS{n}}
	}
	return steadySQS{n}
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

// steady is the Peer of a workload with a rate.
type steady struct {
	workload
	driver  steadyDriver
	place   placement
	leaders []int // the node of each queue's leader; Setup sets it
}

func (s *steady) Setup() error {
	for queue := range s.queues {
		leader, err := s.driver.createQueue(queue)
		if err != nil {
			return err
		}
		s.leaders = append(s.leaders, leader)
	}
	return nil
}

// Produce adds one producer, which sends to the queues in turn.
func (s *steady) Produce(c *clients, outstanding int) (err error) {
	c.Rate, c.Window, c.Stamp, c.StampPlanned = float64(s.rate), outstanding, true, true
	var senders [clusterSize][]load.Producer
	for node := range senders {
		senders[node], err = s.driver.senders(c, node, s.queues)
		if err != nil {
			return err
		}
	}
	allQueues := &inTurn{}
	for queue, leader := range s.leaders {
		oneQueue := &inTurn{sends: queue / clusterSize}
		for n := range clusterSize {
			oneQueue.producers = append(oneQueue.producers, senders[(leader+s.place(n))%clusterSize][queue])
		}
		allQueues.producers = append(allQueues.producers, oneQueue)
	}
	c.Producers = []load.Producer{allQueues}
	return nil
}

func (s *steady) Consume(c *clients, _ int) error {
	var workersOfLeader [clusterSize]int
	workers, _ := s.workers()
	for queue, leader := range s.leaders {
		for range workers {
			worker, err := s.driver.worker(c, (leader+s.place(workersOfLeader[leader]))%clusterSize, queue)
			if err != nil {
				return err
			}
			workersOfLeader[leader]++
			c.Consumers = append(c.Consumers, worker)
		}
	}
	return nil
}
