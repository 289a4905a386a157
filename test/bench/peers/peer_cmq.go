package main

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/harness"
	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// httpConns is the number of HTTP connections on each side. Each has one request at a time.
const httpConns = 64

var (
	accessKey = rawhttp.Key{ID: "AKIDbench", Secret: "bench-secret-key"}
	errNoSQS  = errors.New("this version of cmq does not have the SQS protocol")
)

// cmqQueue creates and inspects the queue for all kinds of cmq clients.
type cmqQueue struct {
	addrs []string
	admin *client.Client
	name  string
}

// newCMQ returns cmq with one of these clients:
//
//	cmq             the SDK's asynchronous calls over TCP, with one message in a request
//	cmq-worker      the same producers, and the SDK's Consumer
//	cmq-batch       the SDK over TCP, with batches of 16
//	cmq-http        the SDK over HTTP, with one message in a request
//	cmq-http-batch  the SDK over HTTP, with batches of up to 16
//	cmq-sqs         package rawhttp over the JSON protocol of SQS, with one message in a request
//	cmq-sqs-batch   the same with batches of 10
//	cmq-sqs-fifo    the same with batches of 10, and a FIFO queue
//	cmq-sns-raw     package rawhttp with an SNS topic that delivers to fanOutQueues
//	cmq-sns         the same with signed envelopes
func newCMQ(name string, addrs []string) (Peer, error) {
	admin, err := client.New("http://"+addrs[0], accessKey.ID, accessKey.Secret)
	q := cmqQueue{addrs, admin, queueName}
	switch name {
	case "cmq-batch":
		return cmqBlocking{q, client.MaxBatch, false}, err
	case "cmq-http":
		return cmqBlocking{q, 1, true}, err
	case "cmq-http-batch":
		return cmqBlocking{q, client.MaxBatch, true}, err
	case "cmq-sqs":
		return cmqSQS{q}, err
	case "cmq-sqs-batch":
		return cmqSQSBatch{cmqSQS{q}, 0}, err
	case "cmq-sqs-fifo":
		return cmqSQSBatch{cmqSQS{q}.named(queueName + ".fifo"), fifoGroups}, err
	case "cmq-sns-raw", "cmq-sns":
		return &cmqSNS{cmqSQS: cmqSQS{q}, raw: name == "cmq-sns-raw"}, err
	}
	return pipelined{cmqAsync{q, name == "cmq-worker"}}, err
}

func (p cmqQueue) Setup() error {
	ctx := context.Background()
	_, err := p.admin.CreateQueue(ctx, p.name, client.Settings{MaxMsgHeapNum: new(int64(1e9)), MaxMsgSize: new(1 << 20)})
	if errors.Is(err, client.ErrQueueExists) {
		return p.admin.Queue(p.name).Clear(ctx)
	}
	return err
}

func (p cmqQueue) Depth() (int64, error) {
	a, err := p.admin.Queue(p.name).Attributes(context.Background())
	if err != nil {
		return 0, err
	}
	return a.ActiveMsgNum + a.InactiveMsgNum + a.DelayMsgNum, nil
}

// leader returns the HTTP address of the queue's leader. The route begins with its TCP address, whose last digit is the node's id.
func (p cmqQueue) leader() (string, error) {
	route, err := p.admin.Queue(p.name).Route(context.Background())
	if err != nil {
		return "", err
	}
	return p.addrs[route[0][len(route[0])-1]-'1'], nil
}

// connect opens a new SDK client of the leader's node.
func (p cmqQueue) connect(c *clients, http bool) (*client.Queue, error) {
	addr, err := p.leader()
	if err != nil {
		return nil, err
	}
	transport := client.WithTCP()
	if http {
		//lint:ignore SA1019 over HTTP nothing else measures the server more than the client
		transport = client.WithTransport(client.NewLeanTransport())
	}
	cl, err := client.New("http://"+addr, accessKey.ID, accessKey.Secret, client.WithTimeout(sendTimeout), transport)
	if err != nil {
		return nil, err
	}
	c.onClose(func() { cl.Close() })
	return cl.Queue(p.name), nil
}

type cmqAsync struct {
	cmqQueue
	worker bool
}

func (p cmqAsync) producer(c *clients, _ int) (load.Producer, error) {
	q, err := p.connect(c, false)
	return harness.AsyncSender{Queue: q}, err
}

func (p cmqAsync) consumer(c *clients, prefetch int) (load.Consumer, error) {
	q, err := p.connect(c, false)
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

// cmqBlocking has a worker for each request in flight.
type cmqBlocking struct {
	cmqQueue
	maxBatch int
	http     bool
}

// workers returns the queue of each worker, and the number of messages in a request. Over TCP, the workers share a few clients.
func (p cmqBlocking) workers(c *clients, outstanding int) (queues []*client.Queue, batch int, err error) {
	conns := min(pipelinedConns, outstanding)
	if p.http {
		conns = min(httpConns, outstanding)
	}
	batch = min(p.maxBatch, outstanding/conns)
	each := outstanding / conns / batch
	if p.http {
		each = 1
	}
	for range conns {
		q, err := p.connect(c, p.http)
		if err != nil {
			return nil, 0, err
		}
		queues = append(queues, slices.Repeat([]*client.Queue{q}, each)...)
	}
	return queues, batch, nil
}

func (p cmqBlocking) Produce(c *clients, outstanding int) error {
	queues, batch, err := p.workers(c, outstanding)
	c.Batch = batch
	for _, q := range queues {
		c.Producers = append(c.Producers, load.Sender(q))
	}
	return err
}

func (p cmqBlocking) Consume(c *clients, outstanding int) error {
	queues, batch, err := p.workers(c, outstanding)
	for _, q := range queues {
		c.Consumers = append(c.Consumers, &load.Receiver{Queue: q, Max: batch, Wait: time.Second})
	}
	return err
}

type cmqSQS struct{ cmqQueue }

// Setup returns errNoSQS if CMQ's HTTP API answers a request of SQS.
func (p cmqSQS) Setup() error {
	if err := p.cmqQueue.Setup(); err != nil {
		return err
	}
	var c clients
	defer c.close()
	var probe error
	err := p.dial(&c, 1, func(conn *rawhttp.Conn, q rawhttp.Queue) {
		_, probe = conn.Consumer(q, 0).Receive(context.Background())
		if bytes.HasPrefix(conn.Response, []byte(`{"code":`)) {
			probe = errNoSQS
		}
	})
	return errors.Join(err, probe)
}

// dial opens a connection to the leader's node for each outstanding message, up to httpConns. They do not reconnect.
func (p cmqSQS) dial(c *clients, outstanding int, use func(*rawhttp.Conn, rawhttp.Queue)) error {
	host, err := p.leader()
	if err != nil {
		return err
	}
	for range min(httpConns, outstanding) {
		conn, err := rawhttp.Dial(host)
		if err != nil {
			return err
		}
		c.onClose(conn.Close)
		use(conn, rawhttp.SQSQueue(host, p.name, accessKey))
	}
	return nil
}

func (p cmqSQS) Produce(c *clients, outstanding int) error {
	return p.dial(c, outstanding, func(conn *rawhttp.Conn, q rawhttp.Queue) { c.Producers = append(c.Producers, conn.Producer(q)) })
}

func (p cmqSQS) Consume(c *clients, outstanding int) error {
	return p.dial(c, outstanding, func(conn *rawhttp.Conn, q rawhttp.Queue) {
		c.Consumers = append(c.Consumers, conn.Consumer(q, time.Second))
	})
}
