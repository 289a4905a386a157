//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/opencmq/cmq/client"
	testcluster "github.com/opencmq/cmq/test/support/cluster"
)

const (
	probeQueue    = "probes"
	probeInterval = 50 * time.Millisecond // between the sends of each sender
	probeSize     = 1024
	downtime      = 8 * time.Second // longer than a failover and its retries, so that no sender just outwaits the fault
	uptime        = 2 * time.Second // before each fault
)

// fault is one way in which a node fails.
type fault struct {
	name       string
	begin, end func(*process) error
}

func faultsIn(n *network) []fault {
	signal := func(s syscall.Signal) func(*process) error {
		return func(p *process) error { return p.cmd.Process.Signal(s) }
	}
	kill := func(p *process) error { p.kill(); return nil }
	heal := func(*process) error { n.heal(); return nil }
	return []fault{
		{"restarted", (*process).stop, (*process).start},
		{"killed", kill, (*process).start},
		{"frozen", signal(syscall.SIGSTOP), signal(syscall.SIGCONT)},
		{"cut off from the nodes", func(p *process) error { n.cutOff(p.id, false); return nil }, heal},
		{"cut off from all", func(p *process) error { n.cutOff(p.id, true); return nil }, heal},
	}
}

// availability counts the sends that fail and the duplicates while each node fails in turn. It then measures the time in
// which a node with an empty disk regains its replicas. docs/guarantees.md has the results.
func availability(o *options) error {
	if err := checkDiskSpace(5 * int64(o.messages) * int64(o.size+64)); err != nil {
		return err
	}
	if o.awsSender == "" {
		return rerunInNetwork(o)
	}
	net := newNetwork(3)
	defer net.close()
	o.home = net.home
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
	return errors.Join(measureFaults(o, c, faultsIn(net)), repairTime(o, c))
}

func measureFaults(o *options, c *cluster, faults []fault) error {
	front, err := o.startBalancer(cmp.Or(o.haproxy, "/usr/sbin/haproxy"), c.dir, c.addresses(), time.Second)
	if err != nil {
		return err
	}
	defer front.stop()
	ready, err := front.client()
	if err != nil {
		return err
	}
	ready.Close()
	senders, err := startSenders(c, o.awsSender, front.addr)
	for _, s := range senders {
		defer s.close()
	}
	if err != nil {
		return err
	}
	var broken error
	for _, f := range faults {
		results, err := sendDuring(senders, func() error { return f.strikeInTurn(c.nodes, o.faults) })
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		for i, s := range senders {
			if err := results[i].drain(c.client, s); err != nil {
				return err
			}
			broken = cmp.Or(results[i].report(&o.report, f, s), broken)
		}
	}
	return broken
}

// strikeInTurn makes one node fail at a time.
func (f fault) strikeInTurn(nodes []*process, rounds int) error {
	for round := range rounds {
		node := nodes[round%len(nodes)]
		pause(context.Background(), uptime)
		if err := f.begin(node); err != nil {
			return err
		}
		pause(context.Background(), downtime)
		if err := f.end(node); err != nil {
			return err
		}
		if err := node.awaitReplicas(); err != nil {
			return err
		}
	}
	return nil
}

// sendResults describes the sends of one sender during one kind of fault.
type sendResults struct {
	sent, failed int
	firstError   error
	slowest      time.Duration
	missing      map[string]bool // the acknowledged bodies that were not received yet
	duplicates   int
}

// sendDuring runs all senders until f returns.
func sendDuring(senders []*sender, f func() error) ([]*sendResults, error) {
	ctx, cancel := context.WithCancel(context.Background())
	results := make([]*sendResults, len(senders))
	var running sync.WaitGroup
	for i, s := range senders {
		running.Go(func() { results[i] = s.sendSteadily(ctx) })
	}
	err := f()
	cancel()
	running.Wait()
	return results, err
}

// sendSteadily sends until ctx ends. No send waits for an earlier one, because an outage would then lower the number
// of sends that it can fail.
func (s *sender) sendSteadily(ctx context.Context) *sendResults {
	r := &sendResults{missing: make(map[string]bool)}
	var sends sync.WaitGroup
	var mu sync.Mutex // guards r, except sent
	for due := time.Now(); pause(ctx, time.Until(due)); due = due.Add(probeInterval) {
		r.sent++
		n, body := r.sent, testcluster.Body(fmt.Sprint(due.UnixNano()), probeSize)
		sends.Go(func() {
			err := s.send(n, body)
			mu.Lock()
			defer mu.Unlock()
			r.slowest = max(r.slowest, time.Since(due))
			if err == nil {
				r.missing[body] = true
				return
			}
			r.failed++
			r.firstError = cmp.Or(r.firstError, err)
		})
	}
	sends.Wait()
	return r
}

// drain empties the sender's queue, and counts the messages that repeat the body of another message.
func (r *sendResults) drain(c *client.Client, s *sender) error {
	ctx, q, firstIDs := context.Background(), c.Queue(s.queue), make(map[string]string)
	for {
		wait := time.Duration(0)
		if len(r.missing) > 0 {
			wait = 10 * time.Second // a topic may still deliver them
		}
		messages, err := q.BatchReceive(ctx, client.MaxBatch, wait)
		if errors.Is(err, client.ErrNoMessage) {
			return nil
		}
		if err != nil {
			return err
		}
		var handles []string
		for _, m := range messages {
			firstIDs[m.Body] = cmp.Or(firstIDs[m.Body], m.ID)
			if firstIDs[m.Body] != m.ID {
				r.duplicates++
			}
			delete(r.missing, m.Body)
			handles = append(handles, m.Handle)
		}
		if err := q.BatchDelete(ctx, handles); err != nil {
			return err
		}
	}
}

func (r *sendResults) report(to *report, f fault, s *sender) error {
	kept, goal := len(r.missing) == 0, "none lost"
	if !s.mayFail {
		kept, goal = kept && r.failed == 0, goal+" or failed"
	}
	if !s.mayDuplicate {
		kept, goal = kept && r.duplicates == 0, goal+", no duplicates"
	}
	if !kept && r.firstError != nil {
		goal += "; the first error: " + r.firstError.Error()
	}
	return to.bound(kept, "%s, %s: %d of %d failed, %d duplicates, %d lost, the slowest took %v (%s)",
		f.name, s.name, r.failed, r.sent, r.duplicates, len(r.missing), r.slowest.Round(time.Millisecond), goal)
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

// rejoin starts the node and waits, as the runbooks do, until every set has three complete replicas.
func (p *process) rejoin() error {
	if err := p.start(); err != nil {
		return err
	}
	return p.awaitReplicas()
}
