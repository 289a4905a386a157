package main

import (
	"time"

	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/rawhttp"
)

const (
	fifoGroups = 10_000
	topicName  = "fan-out"
)

// fanOutQueues are the queues that subscribe to the topic.
var fanOutQueues = []string{queueName, queueName + "2", queueName + "3"}

// dialLeader opens HTTP connections to the leader's node. They do not reconnect.
func (n nodes) dialLeader(c *clients, r routed, conns int, use func(*rawhttp.Conn)) error {
	host, err := n.leaderOf(r)
	if err != nil {
		return err
	}
	for range conns {
		conn, err := n.dialHTTP(host)
		if err != nil {
			return err
		}
		c.onClose(conn.Close)
		use(conn)
	}
	return nil
}

// cmqSQS uses SQS, with a connection for each outstanding message.
type cmqSQS struct{ cmqQueue }

func (p cmqSQS) dial(c *clients, conns int, use func(*rawhttp.Conn)) error {
	return p.dialLeader(c, p.admin.Queue(p.name), conns, use)
}

func (p cmqSQS) Produce(c *clients, outstanding int) error {
	return p.dial(c, outstanding, func(conn *rawhttp.Conn) {
		c.Producers = append(c.Producers, conn.Producer(rawhttp.SQSQueue(conn.Host, p.name, accessKey)))
	})
}

func (p cmqSQS) Consume(c *clients, outstanding int) error {
	return p.dial(c, outstanding, func(conn *rawhttp.Conn) {
		c.Consumers = append(c.Consumers, conn.Consumer(rawhttp.SQSQueue(conn.Host, p.name, accessKey), time.Second))
	})
}

// cmqSQSBatch uses SQS with full batches and long polls. It needs a new cluster.
type cmqSQSBatch struct {
	cmqSQS
	groups int // of a FIFO queue; 0 for a standard queue
}

func (p cmqSQSBatch) Setup() error {
	if p.groups == 0 {
		return p.cmqSQS.Setup()
	}
	conn, err := p.dialHTTP(p.addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.SQSBatches(p.name, p.groups, accessKey).CreateFIFOQueue()
}

func (p cmqSQSBatch) Produce(c *clients, outstanding int) error {
	c.Batch = rawhttp.SQSBatch
	return p.dial(c, outstanding/rawhttp.SQSBatch, func(conn *rawhttp.Conn) {
		c.Producers = append(c.Producers, load.SendFunc(conn.SQSBatches(p.name, p.groups, accessKey).Send))
	})
}

func (p cmqSQSBatch) Consume(c *clients, outstanding int) error {
	return p.dial(c, outstanding/rawhttp.SQSBatch, func(conn *rawhttp.Conn) {
		c.Consumers = append(c.Consumers, conn.SQSBatches(p.name, p.groups, accessKey))
	})
}

// cmqSNS publishes single messages to an SNS topic, and consumes fanOutQueues in batches. It needs a new cluster.
type cmqSNS struct {
	cmqQueue
	raw bool
	arn string // Setup sets it
}

func (p *cmqSNS) Setup() error {
	if err := p.createQueues(fanOutQueues); err != nil {
		return err
	}
	conn, err := p.dialHTTP(p.addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	p.arn, err = conn.CreateSNSTopic(topicName, fanOutQueues, p.raw, accessKey)
	return err
}

func (p *cmqSNS) Produce(c *clients, outstanding int) error {
	return p.dialLeader(c, p.admin.Topic(topicName), outstanding, func(conn *rawhttp.Conn) {
		c.Producers = append(c.Producers, conn.Producer(rawhttp.SNSTopic(conn.Host, p.arn, accessKey)))
	})
}

func (p *cmqSNS) Consume(c *clients, outstanding int) error {
	for _, name := range fanOutQueues {
		if err := (cmqSQSBatch{cmqSQS: cmqSQS{p.named(name)}}).Consume(c, outstanding); err != nil {
			return err
		}
	}
	return nil
}
