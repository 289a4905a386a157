package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	testcluster "github.com/opencmq/cmq/test/cluster"
)

const (
	probeQueue    = "probes"
	probeInterval = 10 * time.Millisecond // between the sends of each retry policy
	downtime      = 2 * time.Second       // longer than an election, so that a killed leader is really replaced
	uptime        = 2 * time.Second       // before each fault
)

// retryPolicy is what a producer does when a send fails.
type retryPolicy struct {
	name       string
	sdkRetries int           // the SDK repeats only sends that were certainly not stored
	repeatFor  time.Duration // the producer itself repeats any failed send for this long
}

var retryPolicies = []retryPolicy{
	{name: "no retries"},
	{name: "the SDK's default retries", sdkRetries: client.DefaultRetries},
	{name: "every failure repeated for up to 5 s", repeatFor: 5 * time.Second},
}

// availability measures the share of sends that succeed during rolling restarts and leader kills, and then the time in
// which a node with an empty disk regains its replicas. docs/guarantees.md has the results.
func availability(o *options) error {
	if err := checkDiskSpace(5 * int64(o.messages) * int64(o.size+64)); err != nil {
		return err
	}
	c, err := o.newCluster(3)
	if err != nil {
		return err
	}
	defer c.close()
	if err := mustQueue(c.client, probeQueue, plainSettings()); err != nil {
		return err
	}
	if o.faults <= 0 {
		return repairTime(o, c)
	}
	p := &prober{cluster: c, faults: o.faults, report: &o.report, ledger: testcluster.NewLedger()}
	if err := p.during("graceful restarts", c.stopInTurn); err != nil {
		return err
	}
	if err := p.during("leader kills", c.killLeader); err != nil {
		return err
	}
	return errors.Join(p.checkDelivery(), repairTime(o, c))
}

// prober sends messages during faults, and records them in a ledger.
type prober struct {
	cluster  *cluster
	faults   int // of each kind
	report   *report
	ledger   *testcluster.Ledger
	numbered atomic.Int64 // makes the keys of the messages unique
}

// during reports the sends of each retry policy while fault ends nodes, one at a time, and they start again.
func (p *prober) during(name string, fault func(round int) (*process, error)) error {
	ctx, cancel := context.WithCancel(context.Background())
	var senders sync.WaitGroup
	defer senders.Wait()
	defer cancel()
	for _, policy := range retryPolicies {
		clients, err := p.cluster.clientAtEachNode(client.WithRetries(policy.sdkRetries))
		if err != nil {
			return err
		}
		senders.Go(func() {
			p.report.figure("%d %s, %s: %s", p.faults, name, policy.name, p.sendSteadily(ctx, clients, policy))
			for _, cl := range clients {
				cl.Close()
			}
		})
	}
	for round := range p.faults {
		pause(ctx, uptime)
		node, err := fault(round)
		if err != nil {
			return err
		}
		pause(ctx, downtime)
		if err := node.rejoin(); err != nil {
			return err
		}
	}
	return nil
}

// sendSteadily sends until ctx ends, and describes the results. No send waits for an earlier one, because an outage
// would then lower the number of sends that it can fail.
func (p *prober) sendSteadily(ctx context.Context, clients []*client.Client, policy retryPolicy) string {
	var (
		sends        sync.WaitGroup
		mu           sync.Mutex // guards failed and slowest
		sent, failed int
		slowest      time.Duration
	)
	begin := time.Now()
	for due := begin; pause(ctx, time.Until(due)); due = due.Add(probeInterval) {
		q := clients[sent%len(clients)].Queue(probeQueue)
		sent++
		sends.Go(func() {
			err := p.send(q, due.Add(policy.repeatFor))
			mu.Lock()
			defer mu.Unlock()
			slowest = max(slowest, time.Since(due))
			if err != nil {
				failed++
			}
		})
	}
	sends.Wait()
	return fmt.Sprintf("%.3f %% succeeded; %d of %d sends failed in %v; the slowest took %v",
		100*float64(sent-failed)/float64(sent), failed, sent, time.Since(begin).Round(time.Second),
		slowest.Round(time.Millisecond))
}

// send tries at least once, and repeats a failure until the deadline.
func (p *prober) send(q *client.Queue, deadline time.Time) error {
	for {
		key := strconv.FormatInt(p.numbered.Add(1), 10)
		err := p.ledger.Send(context.Background(), q, []string{key}, 1024)
		if err == nil || time.Now().After(deadline) {
			return err
		}
		pause(context.Background(), 100*time.Millisecond)
	}
}

// checkDelivery consumes the queue, and reports whether every acknowledged message has arrived intact.
func (p *prober) checkDelivery() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	var consumers sync.WaitGroup
	for range connections {
		consumers.Go(func() { testcluster.Consume(ctx, p.ledger, p.cluster.client.Queue(probeQueue), nil) })
	}
	for p.ledger.Missing() > 0 && ctx.Err() == nil {
		pause(ctx, 100*time.Millisecond)
	}
	cancel()
	consumers.Wait()
	lost, wrong := p.ledger.Missing(), p.ledger.Wrong()
	return p.report.bound(lost+len(wrong) == 0, "of %d acknowledged messages, %d were lost (0); wrong deliveries: %q",
		p.ledger.Totals().Confirmed, lost, wrong)
}

// repairTime fills one queue, and measures how long a node with an empty disk takes to copy it.
func repairTime(o *options, c *cluster) error {
	if err := fill(c.client, []string{probeQueue}, o.messages, o.size); err != nil {
		return err
	}
	node := c.nodes[0]
	node.kill()
	if err := os.RemoveAll(node.dir()); err != nil {
		return err
	}
	begin := time.Now()
	if err := node.rejoin(); err != nil {
		return err
	}
	took, backlog := time.Since(begin), int64(o.messages)*int64(o.size)
	copied, _ := node.disk()
	o.report.figure("an empty node regained a backlog of %s in %v, which is %s a second; its files have %s",
		mb(backlog), took.Round(100*time.Millisecond), mb(int64(float64(backlog)/took.Seconds())), mb(copied))
	return nil
}

// clientAtEachNode returns clients that know all nodes, and each begin with another one.
func (c *cluster) clientAtEachNode(option client.Option) (clients []*client.Client, err error) {
	for i, first := range c.nodes {
		var others []string
		for k := 1; k < len(c.nodes); k++ {
			others = append(others, "http://"+c.nodes[(i+k)%len(c.nodes)].http)
		}
		cl, err := client.New("http://"+first.http, secretID, secretKey, client.WithEndpoints(others...), option)
		if err != nil {
			return nil, err
		}
		clients = append(clients, cl)
	}
	return clients, nil
}

// stopInTurn stops the next node of a rolling restart.
func (c *cluster) stopInTurn(round int) (*process, error) {
	node := c.nodes[round%len(c.nodes)]
	return node, node.stop()
}

// killLeader kills the leader of the set that stores new messages of probeQueue.
func (c *cluster) killLeader(int) (leader *process, err error) {
	err = testcluster.Eventually(time.Minute, func() error {
		body := testcluster.Body(rand.Text(), 64) // the ledger checks every body in the queue
		text, err := c.client.Queue(probeQueue).Send(context.Background(), body)
		if err != nil {
			return err
		}
		id, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return err
		}
		metrics, err := (&testcluster.Node{Admin: c.nodes[0].admin}).Metrics()
		if err != nil {
			return err
		}
		set := id >> 52 // the top 12 bits of a message id
		node := int(metrics.Of("cmq_set_leader", set))
		if node == 0 {
			return fmt.Errorf("set %d has no leader", set)
		}
		leader = c.nodes[node-1]
		leader.kill()
		return nil
	})
	return leader, err
}

// rejoin starts the node and waits, as the runbooks do, until every set has three complete replicas.
func (p *process) rejoin() error {
	if err := p.start(); err != nil {
		return err
	}
	if err := p.ready(time.Hour); err != nil {
		return err
	}
	out, err := exec.Command(p.c.bin, "node", "status", "--replicas", "3", "--admin", "http://"+p.admin).CombinedOutput()
	if err != nil {
		return fmt.Errorf("waiting for the replicas of node %d: %w: %s", p.id, err, out)
	}
	return nil
}
