package main

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/harness"
	"github.com/opencmq/cmq/test/bench/rawhttp"
)

var accessKey = rawhttp.Key{ID: "AKIDbench", Secret: "bench-secret-key"}

// cmqQueue creates and inspects the queue for all kinds of cmq clients.
type cmqQueue struct {
	nodes
	admin *client.Client
	name  string
}

func newCMQQueue(n nodes, name string) cmqQueue { return cmqQueue{n, n.sdk(n.addrs[0]), name} }

// sdk returns a client of one node. It connects when it is used.
func (n nodes) sdk(addr string, options ...client.Option) *client.Client {
	scheme := "http://"
	if n.tls != nil {
		scheme, options = "https://", append(options, client.WithTLS(n.tls))
	}
	c, err := client.New(scheme+addr, accessKey.ID, accessKey.Secret, options...)
	check(err)
	return c
}

// cmqClient is a way to reach cmq at its peak rate.
type cmqClient int

const (
	viaTCP        cmqClient = iota // the SDK's asynchronous calls, with one message in a request
	viaWorker                      // the same producers, and the SDK's Consumer
	viaTCPTopic                    // the SDK, with batches of 16 through a topic
	viaSQS                         // package rawhttp, with one message in a request
	viaSQSBatches                  // the same with batches of 10
	viaFIFO                        // the same with batches of 10 and a FIFO queue
	viaRawSNS                      // package rawhttp, with single publishes
	viaSignedSNS                   // the same with signed envelopes
)

func newCMQ(via cmqClient, n nodes) Peer {
	q := newCMQQueue(n, queueName)
	switch via {
	case viaTCPTopic:
		return cmqTopic{q}
	case viaSQS:
		return cmqSQS{q}
	case viaSQSBatches:
		return cmqSQSBatch{cmqSQS{q}, 0}
	case viaFIFO:
		return cmqSQSBatch{cmqSQS{q.named(queueName + ".fifo")}, fifoGroups}
	case viaRawSNS, viaSignedSNS:
		return &cmqSNS{cmqQueue: q, raw: via == viaRawSNS}
	}
	return pipelined{cmqAsync{q, via == viaWorker}}
}

// named returns another queue of the same cluster.
func (p cmqQueue) named(name string) cmqQueue {
	p.name = name
	return p
}

func (p cmqQueue) Setup() error {
	ctx := context.Background()
	_, err := p.admin.CreateQueue(ctx, p.name, client.Settings{MaxMsgHeapNum: new(int64(1e9)), MaxMsgSize: new(1 << 20)})
	if errors.Is(err, client.ErrQueueExists) {
		return p.admin.Queue(p.name).Clear(ctx)
	}
	return err
}

// routed is a queue or a topic.
type routed interface {
	Route(context.Context) ([]string, error)
}

// leaderOf returns the HTTP address of the leader. A route begins with its TCP address, whose last digit is the node's id.
func (n nodes) leaderOf(r routed) (string, error) {
	route, err := r.Route(context.Background())
	if err != nil {
		return "", err
	}
	return n.addrs[route[0][len(route[0])-1]-'1'], nil
}

// connectTo opens a new SDK client that uses TCP to the leader's node.
func (n nodes) connectTo(c *clients, r routed) (*client.Client, error) {
	addr, err := n.leaderOf(r)
	if err != nil {
		return nil, err
	}
	sdk := n.sdk(addr, client.WithTimeout(sendTimeout), client.WithTCP())
	c.onClose(func() { sdk.Close() })
	return sdk, nil
}

func (p cmqQueue) connect(c *clients) (*client.Queue, error) {
	sdk, err := p.connectTo(c, p.admin.Queue(p.name))
	if err != nil {
		return nil, err
	}
	return sdk.Queue(p.name), nil
}

type cmqAsync struct {
	cmqQueue
	worker bool
}

func (p cmqAsync) producer(c *clients, _ int) (load.Producer, error) {
	q, err := p.connect(c)
	return harness.AsyncSender{Queue: q}, err
}

func (p cmqAsync) consumer(c *clients, prefetch int) (load.Consumer, error) {
	q, err := p.connect(c)
	if err != nil {
		return nil, err
	}
	if p.worker {
		w := newWorkerConsumer(q, prefetch)
		c.onClose(w.Close)
		return w, nil
	}
	r := harness.NewAsyncReceiver(q, prefetch)
	c.onClose(r.Close)
	return r, nil
}

// cmqTopic publishes batches to a topic, and consumes fanOutQueues in batches. It needs a new cluster.
type cmqTopic struct{ cmqQueue }

func (p cmqQueue) createFanOutQueues() error {
	for _, name := range fanOutQueues {
		if err := p.named(name).Setup(); err != nil {
			return err
		}
	}
	return nil
}

func (p cmqTopic) Setup() error {
	ctx := context.Background()
	if err := p.createFanOutQueues(); err != nil {
		return err
	}
	if _, err := p.admin.CreateTopic(ctx, topicName, client.TopicSettings{}); err != nil {
		return err
	}
	for _, name := range fanOutQueues {
		_, err := p.admin.Topic(topicName).Subscribe(ctx, name, client.Subscription{Protocol: client.ToQueue, Endpoint: name})
		if err != nil {
			return err
		}
	}
	return nil
}

func (p cmqTopic) Produce(c *clients, outstanding int) error {
	sdk, err := p.connectTo(c, p.admin.Topic(topicName))
	if err != nil {
		return err
	}
	topic := sdk.Topic(topicName)
	c.Batch = client.MaxBatch
	for range outstanding / c.Batch {
		c.Producers = append(c.Producers, load.SendFunc(func(ctx context.Context, bodies []string) error {
			_, err := topic.BatchPublish(ctx, bodies, client.PublishOptions{})
			return err
		}))
	}
	return nil
}

func (p cmqTopic) Consume(c *clients, outstanding int) error {
	for _, name := range fanOutQueues {
		q, err := p.named(name).connect(c)
		if err != nil {
			return err
		}
		for range outstanding / client.MaxBatch {
			c.Consumers = append(c.Consumers, &load.Receiver{Queue: q, Max: client.MaxBatch, Wait: time.Second})
		}
	}
	return nil
}
