package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/harness"
	"github.com/opencmq/cmq/test/bench/rawhttp"
	testcluster "github.com/opencmq/cmq/test/cluster"
)

const (
	snsRounds   = 7
	snsMinRatio = 0.8 // of the rate of a CMQ topic, for raw delivery
	// These constants limit the messages that are published for each second of a turn with envelopes. Envelopes are delivered
	// more slowly than they are published, so a turn without a limit would last many times longer than the others.
	snsMaxUnsigned, snsMaxSigned = 5000, 1000
)

// snsRates (the subject "sns") compares SNS topics with a CMQ topic that has the same fan-out. The topics take turns, and deliver to the
// same queues. Signing is a setting of the nodes, so it is measured on a second cluster, again in comparison with a CMQ topic.
func snsRates(o *options) error {
	const highestRate = 50_000 // copies a second that are stored as envelopes
	if err := checkDiskSpace(3 * int64(o.seconds) * highestRate * int64(o.size+1024)); err != nil {
		return err
	}
	return errors.Join(
		o.compareTopics("off", &topicLoad{name: "raw", raw: true}, &topicLoad{name: "unsigned-envelopes", maxRate: snsMaxUnsigned}),
		o.compareTopics("on", &topicLoad{name: "signed-envelopes", maxRate: snsMaxSigned}))
}

// topicLoad is a topic and the results of its turns.
type topicLoad struct {
	name      string
	raw       bool
	maxRate   int // messages for each second of a turn; 0: no limit
	newSender func(host string) rawhttp.Sender

	rates, cpu []float64 // messages a second; microseconds of all nodes for one message
}

// compareTopics measures SNS topics and a CMQ topic on a new cluster. signing is the value of push.sign_for_queues.
func (o *options) compareTopics(signing string, snsTopics ...*topicLoad) error {
	c, err := o.newCluster(3, "--push-sign-for-queues", signing)
	if err != nil {
		return err
	}
	defer c.close()
	if err := testcluster.AwaitNewestLevel("http://"+c.nodes[0].admin, time.Minute); err != nil {
		return err
	}
	f, err := newFanOut(c.client, "cmq", o.fanOut)
	if err != nil {
		return err
	}
	conns, err := c.dial(sqsConnections)
	if err != nil {
		return err
	}
	defer closeConns(conns)
	cmq := &topicLoad{name: "cmq", newSender: func(host string) rawhttp.Sender { return rawhttp.CMQTopic(host, "cmq", accessKey) }}
	for _, t := range snsTopics {
		if err := t.createSNS(conns[0], f.queues); err != nil {
			return err
		}
	}

	all := append([]*topicLoad{cmq}, snsTopics...)
	turn := time.Duration(o.seconds) * time.Second / snsRounds
	for round := range 1 + snsRounds { // round 0 is the warm-up
		for i := range all {
			t := all[(round+i)%len(all)] // rotate the order
			result, err := c.publishTurn(conns, f, t, load.Spec{Size: o.size, Sends: int64(float64(t.maxRate) * turn.Seconds())}, turn)
			if err != nil {
				return fmt.Errorf("topic %s: %w", t.name, err)
			}
			if round > 0 {
				t.rates, t.cpu = append(t.rates, result.rate), append(t.cpu, result.cpu)
			}
		}
	}
	o.report.figure("push.sign_for_queues %s; %d queues; messages of %d B", signing, o.fanOut, o.size)
	o.report.figure("  cmq: %s", cmq.describe())
	var errs []error
	for _, t := range snsTopics {
		ratios := pairRatios(cmq.rates, t.rates)
		line := fmt.Sprintf("  %s: %s; a median of %.3f of CMQ's rate (rounds from %.3f to %.3f)",
			t.name, t.describe(), harness.Median(ratios), slices.Min(ratios), slices.Max(ratios))
		if t.raw {
			errs = append(errs, o.report.bound(harness.Median(ratios) >= snsMinRatio, "%s (>= %.1f)", line, snsMinRatio))
		} else {
			o.report.figure("%s", line)
		}
	}
	return errors.Join(append(errs, f.checkCounts(o))...)
}

func (t *topicLoad) describe() string {
	return fmt.Sprintf("%.0f messages/s, %.0f µs of processor time on all nodes for one message", harness.Median(t.rates), harness.Median(t.cpu))
}

// createSNS creates the topic through SNS, and subscribes the queues.
func (t *topicLoad) createSNS(conn *rawhttp.Conn, queues []string) error {
	arn, err := conn.CreateSNSTopic(t.name, queues, t.raw, accessKey)
	t.newSender = func(host string) rawhttp.Sender { return rawhttp.SNSTopic(host, arn, accessKey) }
	return err
}

// publishTurn publishes to a topic for at most the given time, and waits until the copies are in f's queues.
func (c *cluster) publishTurn(conns []*rawhttp.Conn, f *fanOut, t *topicLoad, s load.Spec, turn time.Duration) (throughput, error) {
	for _, conn := range conns {
		s.Producers = append(s.Producers, conn.Producer(t.newSender(conn.Host)))
	}
	begin, cpu := time.Now(), c.cpu()
	p := sendFor(s, turn)
	if p.FirstError != nil {
		return throughput{}, p.FirstError
	}
	err := awaitDelivered(f.cl.Topic(t.name), 2*time.Minute)
	n := p.Sent
	f.each += n
	return throughput{float64(n) / time.Since(begin).Seconds(), float64((c.cpu() - cpu).Microseconds()) / float64(n)}, err
}
