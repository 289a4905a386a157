package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// Result is one measured run, and one line of a results file. A produced and a consumed message count as one message each.
type Result struct {
	Peer, Work     string
	Outstanding    int
	Rep            int
	Secs           float64
	ProduceRate    float64
	ConsumeRate    float64
	Failed         int64
	P50, P99, P999 float64 // µs from a send to its acknowledgement; for a steadyLoad, to its receive
	BrokerCPU      float64 // µs for each message, on all nodes together
	ClientCPU      float64
	Written        float64 // bytes that one node writes for each produced message, as a multiple of its body
	BrokerRSS      float64 // MiB, of all nodes together
	DepthEnd       int64

	Counts    map[string]float64 `json:",omitempty"` // of "bench counts", by the title of the counter
	ShareUsed []float64          `json:",omitempty"` // of "bench scaling": the fraction of its share that each node has used
}

// bench runs workloads against one peer.
type bench struct {
	name      string // of the system, in the results
	peer      Peer
	addrs     []string
	pids      []int // of the nodes
	size      int
	warm, dur time.Duration
	backlog   int64 // messages for a consume run of 15 s with more than one outstanding message
	rep       int
	out       string // the results file
}

// run measures one workload in a closed loop: "produce", "consume", "both", or "fan-out", which is "both" for a peer with a topic.
func (b *bench) run(work string, outstanding int) (Result, error) {
	c, warm := clients{Spec: load.Spec{Size: b.size}}, b.warm
	defer c.close()
	if work != "consume" {
		if err := b.peer.Produce(&c, outstanding); err != nil {
			return Result{}, err
		}
	}
	if work != "produce" {
		if err := b.peer.Consume(&c, outstanding); err != nil {
			return Result{}, err
		}
	}
	if work == "consume" {
		c.Idle, warm = time.Second, min(warm, 500*time.Millisecond) // a long warm-up would use up the backlog
	}
	run := load.Start(context.Background(), c.Spec)
	time.Sleep(warm)
	failedEarly := run.Take().Failed
	r, _ := b.measure(run, b.dur)
	run.Finish()
	r.Work, r.Outstanding, r.Failed = work, outstanding, r.Failed+failedEarly
	var err error
	r.DepthEnd, err = b.peer.Depth()
	return r, err
}

// measure measures a running load for d, or until its backlog is empty. The caller must just have begun a period.
func (b *bench) measure(run *load.Run, d time.Duration) (Result, *load.Period) {
	nodesBefore, clientBefore := b.usage()
	emptied := false
	select {
	case <-time.After(d):
	case <-run.Ended():
		emptied = true
	}
	p := run.Take()
	nodes, client := b.usage()
	if emptied {
		p.Trim()
	}
	for text, n := range p.Errors {
		fmt.Fprintf(os.Stderr, "%s: %d times: %s\n", b.name, n, text)
	}
	latency := p.Send.Summary()
	r := Result{
		Peer: b.name, Rep: b.rep, Secs: p.Seconds(), ProduceRate: p.PerSecond(p.Sent), ConsumeRate: p.PerSecond(p.Received), Failed: p.Failed,
		P50: float64(latency.P50), P99: float64(latency.P99), P999: float64(latency.P999), BrokerRSS: float64(nodes.RSS) / (1 << 20),
	}
	if messages := float64(p.Sent + p.Received); messages > 0 {
		r.BrokerCPU = float64((nodes.CPU - nodesBefore.CPU).Microseconds()) / messages
		r.ClientCPU = float64((client.CPU - clientBefore.CPU).Microseconds()) / messages
	}
	if p.Sent > 0 && len(b.pids) > 0 {
		r.Written = float64(nodes.Written-nodesBefore.Written) / float64(p.Sent) / float64(len(b.pids)*b.size)
	}
	return r, p
}

func (b *bench) usage() (nodes, client load.Usage) {
	nodes, _ = load.UsageOf(b.pids...)
	client, _ = load.UsageOf(os.Getpid())
	return nodes, client
}

// fillBacklog prepares a consume run with factor times the usual backlog.
func (b *bench) fillBacklog(factor int64, outstanding int) error {
	need := int64(float64(factor*b.backlog) * min(1, b.dur.Seconds()/15))
	if outstanding == 1 {
		need /= 5
	}
	depth, err := b.peer.Depth()
	if err == nil && depth < need {
		err = b.fill(need - depth)
	}
	time.Sleep(time.Second)
	return err
}

// fill sends n messages as fast as it can.
func (b *bench) fill(n int64) error {
	c := clients{Spec: load.Spec{Size: b.size, Sends: n}}
	defer c.close()
	if err := b.peer.Produce(&c, 1000); err != nil {
		return err
	}
	_, err := load.Complete(context.Background(), c.Spec)
	return err
}

// suite is "bench suite". It measures the three workloads for each number of outstanding messages, after it has sent prime messages.
func (b *bench) suite(outstanding string, prime int64) {
	if prime > 0 {
		check(b.peer.Setup())
		check(b.fill(prime))
	}
	for text := range strings.SplitSeq(outstanding, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			fatal("-outstanding needs positive numbers, separated by commas")
		}
		for _, work := range []string{"produce", "consume", "both"} {
			if work == "consume" { // it drains what produce has left
				check(b.fillBacklog(1, n))
			} else {
				check(b.peer.Setup())
			}
			r, err := b.run(work, n)
			check(err)
			check(appendJSON(b.out, r))
			fmt.Printf("%s %s, %d outstanding, rep %d: %v\n", b.name, work, n, b.rep, r)
		}
	}
}

func (r Result) String() string {
	return fmt.Sprintf("produce %.0f/s, consume %.0f/s for %.1f s; CPU of nodes %.1f and client %.1f µs a message; %d failed, %d left",
		r.ProduceRate, r.ConsumeRate, r.Secs, r.BrokerCPU, r.ClientCPU, r.Failed, r.DepthEnd)
}
