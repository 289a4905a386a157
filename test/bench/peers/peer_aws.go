package main

import (
	"context"
	"net/url"

	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/rawhttp"
)

const (
	fifoGroups = 10_000
	// maxSignedRate limits the publishes a second with signed envelopes. Publishers are much faster than signing, and would only fill the topic.
	maxSignedRate = 2000
)

// fanOutQueues are the queues that subscribe to the topic of the workload "fan-out".
var fanOutQueues = []string{queueName, queueName + "2", queueName + "3"}

// cmqSQSBatch uses SQS with full batches and long polls.
type cmqSQSBatch struct {
	cmqSQS
	groups int // of a FIFO queue; 0 for a standard queue
}

func (p cmqSQSBatch) Setup() error {
	if err := p.named(queueName).Setup(); err != nil || p.groups == 0 {
		return err
	}
	conn, err := rawhttp.Dial(p.addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SQSBatches(p.name, p.groups, accessKey).CreateFIFOQueue(); err != nil {
		return err
	}
	return p.admin.Queue(p.name).Clear(context.Background())
}

// named returns the client of another queue.
func (p cmqSQS) named(name string) cmqSQS {
	p.name = name
	return p
}

func (p cmqSQSBatch) Produce(c *clients, outstanding int) error {
	c.Batch = rawhttp.SQSBatch
	return p.dial(c, outstanding/rawhttp.SQSBatch, func(conn *rawhttp.Conn, _ rawhttp.Queue) {
		c.Producers = append(c.Producers, load.SendFunc(conn.SQSBatches(p.name, p.groups, accessKey).Send))
	})
}

func (p cmqSQSBatch) Consume(c *clients, outstanding int) error {
	return p.dial(c, outstanding/rawhttp.SQSBatch, func(conn *rawhttp.Conn, _ rawhttp.Queue) {
		c.Consumers = append(c.Consumers, conn.SQSBatches(p.name, p.groups, accessKey))
	})
}

// cmqSNS publishes single messages to an SNS topic, and consumes fanOutQueues in batches.
type cmqSNS struct {
	cmqSQS
	raw bool
	arn string // Setup sets it
}

// Setup first deletes the topic of an earlier row, whose remaining deliveries would count in this row.
func (p *cmqSNS) Setup() error {
	const topic = "fan-out"
	conn, err := rawhttp.Dial(p.addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	earlier, err := conn.CreateSNSTopic(topic, nil, false, accessKey) // returns the topic if it exists
	if err != nil {
		return err
	}
	if err := conn.RoundTrip(rawhttp.SNSTopic(conn.Host, "", accessKey).Request("DeleteTopic", "&TopicArn=", url.QueryEscape(earlier))); err != nil {
		return err
	}
	for _, name := range fanOutQueues {
		if err := p.named(name).Setup(); err != nil {
			return err
		}
	}
	p.arn, err = conn.CreateSNSTopic(topic, fanOutQueues, p.raw, accessKey)
	return err
}

func (p *cmqSNS) Produce(c *clients, outstanding int) error {
	if !p.raw {
		c.Rate, c.AtMost = maxSignedRate, true
	}
	return p.dial(c, outstanding, func(conn *rawhttp.Conn, _ rawhttp.Queue) {
		c.Producers = append(c.Producers, conn.Producer(rawhttp.SNSTopic(conn.Host, p.arn, accessKey)))
	})
}

func (p *cmqSNS) Consume(c *clients, outstanding int) error {
	for _, name := range fanOutQueues {
		if err := (cmqSQSBatch{cmqSQS: p.named(name)}).Consume(c, outstanding); err != nil {
			return err
		}
	}
	return nil
}
