package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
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
	c, err := o.clusterWithQueue("q")
	if err != nil {
		return err
	}
	defer c.close()
	var sends, consumes comparison
	protocols := [2]newProtocol{newCMQProtocol, newSQSProtocol}
	for pair := range 1 + sqsPairs { // pair 0 is the warm-up
		var sent, consumed [2]throughput
		for i := range protocols {
			k := (pair + i) % 2 // alternate the order
			sent[k], consumed[k], err = c.sendAndConsume(protocols[k], "q", strings.Repeat("x", o.size), turn)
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

// clusterWithQueue starts three nodes, and creates a queue.
func (o *options) clusterWithQueue(queue string) (*cluster, error) {
	c, err := o.newCluster(3)
	if err != nil {
		return nil, err
	}
	cl := c.client()
	defer cl.Close()
	if err := mustQueue(cl, queue, client.Settings{MaxMsgHeapNum: maxHeapSize()}); err != nil {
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

// sendAndConsume sends messages for the given time, and then receives and deletes them all.
func (c *cluster) sendAndConsume(speak newProtocol, queue, message string, sendFor time.Duration) (sent, consumed throughput, err error) {
	conns, err := c.dialGenerator(sqsConnections, speak, queue, message)
	if err != nil {
		return sent, consumed, err
	}
	defer closeGenerator(conns)
	var stored, taken atomic.Int64
	measure := func(requestsPerMessage int64, load func(*generatorConn) error) (throughput, error) {
		begin, cpu := time.Now(), c.cpu()
		err := inParallel(len(conns), func(i int) error { return load(conns[i]) })
		n := stored.Load()
		return throughput{float64(n) / time.Since(begin).Seconds(), float64((c.cpu() - cpu).Microseconds()) / float64(n*requestsPerMessage)}, err
	}
	end := time.Now().Add(sendFor)
	sent, err = measure(1, func(g *generatorConn) (err error) {
		for err == nil && time.Now().Before(end) {
			stored.Add(1)
			err = g.send()
		}
		return err
	})
	if err != nil {
		return sent, consumed, err
	}
	consumed, err = measure(2, func(g *generatorConn) (err error) {
		for err == nil && taken.Add(1) <= stored.Load() {
			err = g.consume(10 * time.Second)
		}
		return err
	})
	return sent, consumed, err
}

// comparison collects the results of one load in all pairs.
type comparison struct{ ratios, cmqCPU, sqsCPU []float64 }

// add adds the results of CMQ and of SQS, and describes them.
func (c *comparison) add(pair [2]throughput) string {
	cmq, sqs := pair[0], pair[1]
	c.ratios, c.cmqCPU, c.sqsCPU = append(c.ratios, sqs.rate/cmq.rate), append(c.cmqCPU, cmq.cpu), append(c.sqsCPU, sqs.cpu)
	return fmt.Sprintf("%.0f/s CMQ, %.0f/s SQS (%.3f)", cmq.rate, sqs.rate, sqs.rate/cmq.rate)
}

func (c *comparison) judge(r *report, load string) error {
	ratio := median(c.ratios)
	return r.bound(ratio >= sqsMinRatio, "%s: SQS reaches a median of %.3f of CMQ's rate (>= %.2f; pairs from %.3f to %.3f); "+
		"processor time of all nodes for one request: %.1f µs CMQ, %.1f µs SQS",
		load, ratio, sqsMinRatio, slices.Min(c.ratios), slices.Max(c.ratios), median(c.cmqCPU), median(c.sqsCPU))
}
