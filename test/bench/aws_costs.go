package main

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/harness"
	"github.com/opencmq/cmq/test/bench/rawhttp"
	testcluster "github.com/opencmq/cmq/test/cluster"
)

const (
	maxEnvelopeFactor = 1.3 // an envelope may cost this many times raw delivery, plus one signature
	maxLargeCost      = 10  // milliseconds for a send of a large message, and for its receive with its delete

	largeSize, largeConnections, largePerConnection = 1_000_000, 12, 5
)

// fanOuts are the topics of aws-costs, with their publishes in a turn.
var fanOuts = []struct{ queues, publishes int }{{3, 768}, {30, 512}, {300, 128}}

// largeBodies are repeated to make a large message. They are written as in a JSON request, where each backslash begins an escape.
var largeBodies = []struct{ name, unit string }{
	{"letters", "abcdefghij"},
	{"JSON", `{\"id\":12345,\"name\":\"an item of an order\",\"tags\":[\"a\",\"b\"]},`},
}

// costCluster is the cluster of one program, with its results.
type costCluster struct {
	*cluster
	conns  []*rawhttp.Conn
	queues []*fanOut            // for each of fanOuts
	topics [][2]*topicLoad      // for each of fanOuts: with raw delivery, and with envelopes
	costs  map[string][]float64 // by row: milliseconds of processor time on all nodes for one message, in each round
}

// awsCosts (the subject "aws-costs") measures the processor time of SNS deliveries and of large SQS messages. This program and an older one
// each keep one cluster, and take turns in each row. The rounds continue for -seconds.
func awsCosts(o *options) error {
	older, cleanup, err := olderProgram(o.old)
	if err != nil {
		return err
	}
	defer cleanup()
	if err := checkDiskSpace(int64(o.seconds) * 100e6); err != nil {
		return err
	}
	var both [2]*costCluster // old, new
	for i, bin := range []string{older, o.bin} {
		c, err := o.clusterOf(bin, 3)
		if err != nil {
			return err
		}
		defer c.close()
		both[i] = &costCluster{cluster: c, costs: make(map[string][]float64)}
		err = both[i].prepare()
		defer closeConns(both[i].conns)
		if err != nil {
			return fmt.Errorf("%s: %w", bin, err)
		}
	}
	var signatures []float64
	for round, end := 0, time.Now().Add(time.Duration(o.seconds)*time.Second); round < 2 || time.Now().Before(end); round++ {
		if round == 1 { // round 0 was the warm-up
			clear(both[0].costs)
			clear(both[1].costs)
		}
		if err := costRound(both[round%2], both[1-round%2], o.size); err != nil {
			return err
		}
		cost, err := signatureCost()
		if err != nil {
			return err
		}
		signatures = append(signatures, cost)
	}
	errs := []error{o.reportCosts(both[0], both[1], harness.Median(signatures))}
	for _, f := range both[1].queues {
		errs = append(errs, f.checkCounts(o))
	}
	return errors.Join(errs...)
}

// prepare creates the queues and topics.
func (c *costCluster) prepare() (err error) {
	if err := testcluster.AwaitNewestLevel("http://"+c.nodes[0].admin, time.Minute); err != nil {
		return err
	}
	c.conns, err = c.dial(sqsConnections)
	if err != nil {
		return err
	}
	for _, row := range fanOuts {
		f := &fanOut{cl: c.client, queues: names(fmt.Sprintf("of%d-", row.queues), row.queues)}
		if err := inParallel(len(f.queues), func(i int) error { return mustQueue(c.client, f.queues[i], plainSettings()) }); err != nil {
			return err
		}
		pair := [2]*topicLoad{{name: fmt.Sprint("raw-", row.queues), raw: true}, {name: fmt.Sprint("envelope-", row.queues)}}
		for _, t := range pair {
			if err := t.createSNS(c.conns[0], f.queues); err != nil {
				return err
			}
		}
		c.queues, c.topics = append(c.queues, f), append(c.topics, pair)
	}
	return mustQueue(c.client, "large", client.Settings{MaxMsgSize: new(1 << 20)})
}

// costRound measures each row on one cluster and then on the other.
func costRound(first, second *costCluster, size int) error {
	for i := range 2 * len(fanOuts) {
		for _, c := range []*costCluster{first, second} {
			t := c.topics[i/2][i%2]
			result, err := c.publishTurn(c.conns, c.queues[i/2], t, load.Spec{Size: size, Sends: int64(fanOuts[i/2].publishes)}, time.Minute)
			if err != nil {
				return fmt.Errorf("%s, topic %s: %w", c.bin, t.name, err)
			}
			c.costs[t.name] = append(c.costs[t.name], result.cpu/1e3)
		}
	}
	for _, body := range largeBodies {
		size := len(body.unit) - strings.Count(body.unit, `\`)
		for _, c := range []*costCluster{first, second} {
			if err := c.largeTurn(body.name, strings.Repeat(body.unit, largeSize/size)); err != nil {
				return fmt.Errorf("%s, large messages: %w", c.bin, err)
			}
		}
	}
	return nil
}

// largeTurn sends large messages through all nodes, and then receives and deletes them.
func (c *costCluster) largeTurn(kind, body string) error {
	ctx := context.Background()
	measure := func(row string, request func(*rawhttp.Conn, rawhttp.Queue) error) error {
		before := c.cpu()
		err := inParallel(largeConnections, func(i int) (err error) {
			conn := c.conns[i]
			q := rawhttp.SQSQueue(conn.Host, "large", accessKey)
			for n := 0; n < largePerConnection && err == nil; n++ {
				err = request(conn, q)
			}
			return err
		})
		c.costs[row] = append(c.costs[row], (c.cpu()-before).Seconds()*1e3/(largeConnections*largePerConnection))
		return err
	}
	err := measure("send 1 MB of "+kind, func(conn *rawhttp.Conn, q rawhttp.Queue) error { return conn.Producer(q)(ctx, []string{body}) })
	if err != nil {
		return err
	}
	return measure("receive 1 MB of "+kind, func(conn *rawhttp.Conn, q rawhttp.Queue) error {
		got, err := conn.Consumer(q, maxMessageWait).Receive(ctx)
		if err == nil && got == nil {
			err = errors.New("a message is missing")
		}
		if err != nil {
			return err
		}
		return got.Delete(ctx)
	})
}

// signatureCost returns the milliseconds of processor time for one signature with a key of the size that SNS uses. It signs on all
// processors, as a node does. That takes more processor time than signing on one, if the processors are threads of one core.
func signatureCost() (float64, error) {
	const n = 300
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return 0, err
	}
	before := cpuOf(os.Getpid())
	err = inParallel(n, func(int) error {
		_, err := rsa.SignPKCS1v15(nil, key, crypto.SHA1, make([]byte, crypto.SHA1.Size()))
		return err
	})
	return (cpuOf(os.Getpid()) - before).Seconds() * 1e3 / n, err
}

// reportCosts prints the two tables.
func (o *options) reportCosts(old, now *costCluster, signature float64) error {
	var errs []error
	o.report.figure("Processor time of three nodes in ms, medians of %d rounds. One signature takes %.2f ms.", len(now.costs["raw-3"]), signature)
	o.report.figure("| one publish of %d B to | raw, old | envelope, old | raw | envelope | goal |", o.size)
	for i, pair := range now.topics {
		raw, envelope := harness.Median(now.costs[pair[0].name]), harness.Median(now.costs[pair[1].name])
		goal := maxEnvelopeFactor*raw + signature
		errs = append(errs, o.report.bound(envelope <= goal, "| %d queues | %.2f | %.2f | %.2f | %.2f | %.2f |",
			fanOuts[i].queues, harness.Median(old.costs[pair[0].name]), harness.Median(old.costs[pair[1].name]), raw, envelope, goal))
	}
	o.report.figure("| through SQS | old | new | goal |")
	for _, body := range largeBodies {
		for _, row := range []string{"send 1 MB of " + body.name, "receive 1 MB of " + body.name} {
			cost := harness.Median(now.costs[row])
			errs = append(errs, o.report.bound(cost <= maxLargeCost, "| %s | %.1f | %.1f | %d |", row, harness.Median(old.costs[row]), cost, maxLargeCost))
		}
	}
	return errors.Join(errs...)
}
