package main

import (
	"fmt"
	"os"
	"time"

	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// Result is one run of a bench, and one line of a results file. A produced and a consumed message count as one message each.
type Result struct {
	Peer, Work     string
	Outstanding    int
	Rep            int
	Secs           float64
	ProduceRate    float64
	ConsumeRate    float64
	Failed         int64
	P50, P99, P999 float64 // µs from a send to its acknowledgement
	BrokerCPU      float64 // µs for each message, on all nodes together
	ClientCPU      float64
	BrokerRSS      float64 // MiB, of all nodes together

	Counts    map[string]float64 `json:",omitempty"` // of "bench counts", by the title of the counter
	ShareUsed []float64          `json:",omitempty"` // of "bench scaling": the fraction of its share that each node has used
	Gathered  int                `json:",omitempty"` // of "bench scaling-topics": see topicPlacement
}

// bench runs the commands other than "speed", against a cluster that a script has started.
type bench struct {
	name string // of the system, in the results
	peer Peer
	nodes
	pids      []int // of the nodes
	warm, dur time.Duration
	rep       int
	out       string // the results file
}

// measure measures a running load for d. The caller must just have begun a period.
func (b *bench) measure(run *load.Run, d time.Duration) (Result, *load.Period) {
	nodesBefore, clientBefore := b.usage()
	time.Sleep(d)
	p := run.Take()
	nodes, client := b.usage()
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
	return r, p
}

func (b *bench) usage() (nodes, client load.Usage) {
	nodes, _ = load.UsageOf(b.pids...)
	client, _ = load.UsageOf(os.Getpid())
	return nodes, client
}
