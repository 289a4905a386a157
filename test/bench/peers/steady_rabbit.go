package main

import (
	"context"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// steadyRabbit is the steadyDriver of RabbitMQ. The nodes lead the queues in turn, as cmq's do.
type steadyRabbit struct{ addrs []string }

func (p steadyRabbit) at(node, queue int) rabbitPeer {
	return rabbitPeer{addr: p.addrs[node], queue: steadyQueueName(queue)}
}

func (p steadyRabbit) createQueue(queue int) (leader int, err error) {
	leader = queue % len(p.addrs)
	q := p.at(leader, queue)
	return leader, q.withChannel(q.declare)
}

// senders uses one channel for all queues, with asynchronous confirms.
func (p steadyRabbit) senders(c *clients, node, queues int) (senders []load.Producer, _ error) {
	producer, err := p.at(node, 0).confirmedChannel(c, steadyWindow)
	for queue := range queues {
		producer.queue = steadyQueueName(queue)
		senders = append(senders, producer)
	}
	return senders, err
}

func (p steadyRabbit) worker(c *clients, node, queue int) (load.Consumer, error) {
	in, err := p.at(node, queue).subscribe(c, rawhttp.SQSBatch)
	return rabbitWorker(in), err
}

// rabbitWorker acknowledges each message on its own.
type rabbitWorker <-chan amqp.Delivery

func (w rabbitWorker) Receive(context.Context) (load.Batch, error) {
	delivery, open := <-w
	if !open {
		return nil, amqp.ErrClosed
	}
	return rabbitBatch{delivery}, nil
}
