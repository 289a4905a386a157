package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/cli/bench/load"
)

const (
	// fullWarmUp precedes the measured time of each run. A shorter trial warms up for as long as it measures.
	fullWarmUp = 5 * time.Second
	// stuckTimeout is how long a run waits for a missing message. It exceeds the systems' visibility timeouts of 30 s.
	stuckTimeout = 45 * time.Second
)

// outcome is one run of "bench speed", and one line of its results file.
type outcome struct {
	System, Row string
	Rep         int
	Version     string // of the system; the words after the first tell builds apart
	Machine     machine
	Began       time.Time

	load.Counts       // of the whole run, with warm-up and drain
	Duplicates  int64 // receives beyond those of the acknowledged sends

	SendRate, ReceiveRate       float64 // a publish is received when all its copies are
	SendSeconds, ReceiveSeconds float64
	ProcessorMs                 float64 // of all servers, for one message, while the producers ran
	MemoryMiB                   float64 // the highest sum of the servers' anonymous memory

	Latency quantiles `json:",omitzero"`
	Stalls  stalls    `json:",omitzero"`

	Placement topicPlacement `json:",omitzero"` // of a topic of cmq's SDK, at the end
}

// resources are what the servers have used, and what the disk has left.
type resources struct {
	cpu              time.Duration
	memory, freeDisk int64
}

// reading is the state of a run at one moment.
type reading struct {
	at time.Time
	load.Counts
	resources
}

// run measures one workload on a running cluster.
type run struct {
	workload
	clients   generator
	resources func() (resources, error)
	warm, dur time.Duration

	outcome    outcome
	deliveries []span  // that arrived after the warm-up
	now        reading // the latest
}

// execute fails unless as many messages arrive as were acknowledged.
func (r *run) execute() error {
	steps := []func() error{r.clients.consume, r.measureSends, r.drain}
	if r.backlog {
		steps = []func() error{r.measureSends, r.clients.consume, r.measureReceives, r.drain}
	}
	if err := r.clients.create(r.workload); err != nil {
		return err
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return r.recordPlacement()
}

func (r *run) recordPlacement() (err error) {
	g, inGo := r.clients.(*goGenerator)
	if !inGo || r.fanOut == 0 {
		return nil
	}
	if sdk, ok := g.peer.(cmqSDK); ok {
		r.outcome.Placement, err = sdk.placement()
	}
	return err
}

// watch takes readings until done is true, or until the counts stop changing.
func (r *run) watch(interval time.Duration, done func() bool) error {
	for progress := time.Now(); ; time.Sleep(interval) {
		used, usedErr := r.resources()
		counts, err := r.clients.counts()
		if err := errors.Join(usedErr, err); err != nil {
			return err
		}
		if counts.Sent != r.now.Sent || counts.Received != r.now.Received {
			progress = time.Now()
		}
		r.now = reading{time.Now(), counts, used}
		r.outcome.MemoryMiB = max(r.outcome.MemoryMiB, float64(used.memory)/(1<<20))
		if done() {
			return nil
		}
		if time.Since(progress) > stuckTimeout {
			return fmt.Errorf("no progress for %v: %d of %d messages have arrived, and %d requests have failed",
				stuckTimeout, counts.Received, r.expected(), counts.Failed)
		}
	}
}

func (r *run) expected() int64 { return r.now.Sent * r.copies() }

// measureSends runs the producers, beside any consumers. It ends early when they have used half of the free disk space.
func (r *run) measureSends() error {
	const interval = 250 * time.Millisecond
	if err := r.clients.produce(); err != nil {
		return err
	}
	started := time.Now()
	err := r.watch(interval, func() bool {
		flowing := r.now.Received > 0 || (r.backlog && r.now.Sent > 0)
		return flowing && r.now.at.Sub(started) >= r.warm
	})
	if err != nil {
		return err
	}
	first := r.now
	err = r.watch(interval, func() bool {
		over := r.now.at.Sub(first.at) >= r.dur || r.now.freeDisk < first.freeDisk/2
		return over && r.now.Sent > first.Sent
	})
	if err != nil {
		return err
	}
	o, sent := &r.outcome, float64(r.now.Sent-first.Sent)
	o.Began, o.SendSeconds = first.at, r.now.at.Sub(first.at).Seconds()
	o.SendRate, o.ProcessorMs = sent/o.SendSeconds, milliseconds(r.now.cpu-first.cpu)/sent
	r.recordReceives(first)
	return r.clients.stopProducing()
}

// measureReceives omits the first and the last twentieth of the backlog, during which not all consumers are busy.
func (r *run) measureReceives() error {
	const interval = 50 * time.Millisecond
	if err := r.watch(interval, func() bool { return r.now.Received > r.expected()/20 }); err != nil {
		return err
	}
	first := r.now
	err := r.watch(interval, func() bool {
		return r.now.at.Sub(first.at) >= r.dur || r.now.Received >= r.expected()*19/20
	})
	r.recordReceives(first)
	return err
}

func (r *run) recordReceives(first reading) {
	o := &r.outcome
	o.ReceiveSeconds = r.now.at.Sub(first.at).Seconds()
	o.ReceiveRate = float64(r.now.Received-first.Received) / float64(r.copies()) / o.ReceiveSeconds
}

// drain waits for every message, so that the slowest ones count too.
func (r *run) drain() error {
	if err := r.watch(100*time.Millisecond, func() bool { return r.now.Received >= r.expected() }); err != nil {
		return err
	}
	all, err := r.clients.finish()
	o := &r.outcome
	r.deliveries = slices.DeleteFunc(all, func(s span) bool { return s.End < o.Began.UnixNano() })
	o.Counts, o.Duplicates, o.Latency = r.now.Counts, r.now.Received-r.expected(), quantilesOf(r.deliveries)
	return err
}

func (o outcome) String() string {
	text := fmt.Sprintf("%d sent, %d received, %d failed; send %.0f/s, receive %.0f/s, %.3f processor ms, %.0f MiB",
		o.Sent, o.Received, o.Failed, o.SendRate, o.ReceiveRate, o.ProcessorMs, o.MemoryMiB)
	if l := o.Latency; l.Max > 0 {
		text += fmt.Sprintf("; median %.2f, p99 %.1f, p99.9 %.1f ms", l.P50, l.P99, l.P999)
	}
	if o.Placement.Queues > 0 {
		text += fmt.Sprint("; ", o.Placement)
	}
	return text
}
