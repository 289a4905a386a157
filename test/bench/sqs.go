package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/harness"
	"github.com/opencmq/cmq/test/bench/rawhttp"
)

const (
	sqsConnections = 64
	sqsPairs       = 9
	sqsMinRatio    = 0.85 // of the rate of CMQ's HTTP API
)

// sqsRates (the subject "sqs") compares SQS with CMQ's HTTP API. The protocols take turns on the same queue of the same three nodes.
// Each sends for -seconds in total, and receives and deletes its messages after each turn.
func sqsRates(o *options) error {
	const highestRate = 200_000 // messages a second
	turn := time.Duration(o.seconds) * time.Second / sqsPairs
	if err := checkDiskSpace(3 * int64(turn.Seconds()*highestRate) * int64(o.size+64)); err != nil {
		return err
	}
	c, err := o.clusterWithQueue(3, "q", plainSettings())
	if err != nil {
		return err
	}
	defer c.close()
	var sends, consumes comparison
	protocols := [2]protocol{rawhttp.CMQQueue, rawhttp.SQSQueue}
	for pair := range 1 + sqsPairs { // pair 0 is the warm-up
		var sent, consumed [2]throughput
		for i := range protocols {
			k := (pair + i) % 2 // alternate the order
			sent[k], consumed[k], err = c.sendAndConsume(protocols[k], "q", o.size, turn)
			if err != nil {
				return err
			}
		}
		if pair > 0 {
			o.report.figure("pair %d: sent %s; received and deleted %s", pair, sends.add(sent), consumes.add(consumed))
		}
	}
	return errors.Join(sends.judge(&o.report, "sends"), consumes.judge(&o.report, "receives with deletes"))
}

// clusterWithQueue starts n nodes with these additional flags, and creates a queue.
func (o *options) clusterWithQueue(n int, queue string, s client.Settings, flags ...string) (*cluster, error) {
	c, err := o.newCluster(n, flags...)
	if err != nil {
		return nil, err
	}
	if err := mustQueue(c.client, queue, s); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// throughput is the result of one load.
type throughput struct {
	rate float64 // messages a second
	cpu  float64 // microseconds of all nodes for one request
}

// protocol is rawhttp.CMQQueue or rawhttp.SQSQueue.
type protocol func(host, queue string, key rawhttp.Key) rawhttp.Queue

var accessKey = rawhttp.Key{ID: secretID, Secret: secretKey}

// dial opens n connections, and spreads them evenly over the nodes so that the placement of leaders does not matter.
func (c *cluster) dial(n int) (conns []*rawhttp.Conn, err error) {
	for i := range n {
		conn, err := rawhttp.Dial(c.nodes[i%len(c.nodes)].http)
		if err != nil {
			closeConns(conns)
			return nil, err
		}
		conns = append(conns, conn)
	}
	return conns, nil
}

func closeConns(conns []*rawhttp.Conn) {
	for _, conn := range conns {
		conn.Close()
	}
}

// sendFor runs the producers of a load for at most d.
func sendFor(s load.Spec, d time.Duration) *load.Period {
	run := load.Start(context.Background(), s)
	select {
	case <-run.Ended():
	case <-time.After(d):
	}
	run.Finish()
	return run.Take()
}

// sendAndConsume sends messages for the given time, and then receives and deletes them all.
func (c *cluster) sendAndConsume(speak protocol, queue string, size int, d time.Duration) (sent, consumed throughput, err error) {
	conns, err := c.dial(sqsConnections)
	if err != nil {
		return sent, consumed, err
	}
	defer closeConns(conns)
	sends := load.Spec{Size: size}
	var consumers []load.Consumer
	for _, conn := range conns {
		q := speak(conn.Host, queue, accessKey)
		sends.Producers, consumers = append(sends.Producers, conn.Producer(q)), append(consumers, conn.Consumer(q, time.Second))
	}
	cpu := c.cpu()
	p := sendFor(sends, d)
	if p.FirstError != nil {
		return sent, consumed, p.FirstError
	}
	sent = throughput{p.PerSecond(p.Sent), float64((c.cpu() - cpu).Microseconds()) / float64(p.Sent)}
	cpu = c.cpu()
	rate, err := consume(consumers, p.Sent)
	return sent, throughput{rate, float64((c.cpu() - cpu).Microseconds()) / float64(2*p.Sent)}, err
}

// comparison collects the results of one load in all pairs.
type comparison struct{ ratios, cmqCPU, sqsCPU []float64 }

// add adds the results of CMQ and of SQS, and describes them.
func (c *comparison) add(pair [2]throughput) string {
	cmq, sqs := pair[0], pair[1]
	c.ratios, c.cmqCPU, c.sqsCPU = append(c.ratios, sqs.rate/cmq.rate), append(c.cmqCPU, cmq.cpu), append(c.sqsCPU, sqs.cpu)
	return fmt.Sprintf("%.0f/s CMQ, %.0f/s SQS (%.3f)", cmq.rate, sqs.rate, sqs.rate/cmq.rate)
}

func (c *comparison) judge(r *report, what string) error {
	ratio := harness.Median(c.ratios)
	return r.bound(ratio >= sqsMinRatio, "%s: SQS reaches a median of %.3f of CMQ's rate (>= %.2f; pairs from %.3f to %.3f); "+
		"processor time of all nodes for one request: %.1f µs CMQ, %.1f µs SQS",
		what, ratio, sqsMinRatio, slices.Min(c.ratios), slices.Max(c.ratios), harness.Median(c.cmqCPU), harness.Median(c.sqsCPU))
}
