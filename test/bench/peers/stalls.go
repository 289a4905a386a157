package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// This file tells a system's own stalls from the pauses of the machine, which a bare loop of syncs also feels.

const (
	syncInterval = 10 * time.Millisecond
	// minPause is the shortest delay that counts as a pause of the loop. A sync usually takes about a millisecond.
	minPause = 5 * time.Millisecond
)

// span runs from the planned start of a send or a sync to its end, in Unix nanoseconds.
type span struct{ Begin, End int64 }

func (s span) ms() float64 { return milliseconds(time.Duration(s.End - s.Begin)) }

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// quantiles are in milliseconds.
type quantiles struct{ P50, P99, P999, Max float64 }

func quantilesOf(spans []span) quantiles {
	if len(spans) == 0 {
		return quantiles{}
	}
	ms := figures(spans, span.ms)
	slices.Sort(ms)
	at := func(perMille int) float64 { return ms[(len(ms)*perMille+999)/1000-1] }
	return quantiles{at(500), at(990), at(999), at(1000)}
}

// startSyncLoop overwrites and syncs one block of a file until stop is called. A sync counts from the planned end of
// the sleep before it, so the loop also notices when the processors pause.
func startSyncLoop(file *os.File) (stop func() ([]span, error)) {
	var syncs []span
	var stopped atomic.Bool
	ended := make(chan error)
	go func() {
		var err error
		block := make([]byte, 4096)
		for err == nil && !stopped.Load() {
			planned := time.Now().Add(syncInterval)
			time.Sleep(syncInterval)
			if _, err = file.WriteAt(block, 0); err == nil {
				err = syscall.Fdatasync(int(file.Fd()))
			}
			syncs = append(syncs, span{planned.UnixNano(), time.Now().UnixNano()})
		}
		ended <- err
	}()
	return func() ([]span, error) {
		stopped.Store(true)
		err := <-ended
		return syncs, err
	}
}

// stalls compares the messages above the p99.9 with the pauses of the loop.
type stalls struct {
	Slow         int
	SlowInPauses int     // those that spent at least half of their time in pauses
	LongestSync  float64 // ms
}

// matchStalls also returns a timeline, with a line for each pause and for each message above the p99.
func matchStalls(deliveries, syncs []span) (result stalls, timeline string) {
	var lines []string
	add := func(s span, what string) {
		at := time.Unix(0, s.Begin).UTC().Format("2006-01-02T15:04:05.000Z")
		lines = append(lines, fmt.Sprintf("%s %8.1f ms %s\n", at, s.ms(), what))
	}
	var pauses []span
	for _, s := range syncs {
		result.LongestSync = max(result.LongestSync, s.ms())
		if s.ms() >= milliseconds(minPause) {
			pauses = append(pauses, s)
			add(s, "pause")
		}
	}
	latency := quantilesOf(deliveries)
	for _, d := range deliveries {
		if d.ms() <= latency.P99 {
			continue
		}
		paused := d.overlap(pauses)
		add(d, fmt.Sprintf("message, %.1f ms in pauses", paused))
		if d.ms() > latency.P999 {
			result.Slow++
			if paused >= d.ms()/2 {
				result.SlowInPauses++
			}
		}
	}
	slices.Sort(lines)
	return result, strings.Join(lines, "")
}

// overlap returns the milliseconds that s shares with the others, which must be disjoint.
func (s span) overlap(others []span) (ms float64) {
	for _, o := range others {
		ms += max(0, span{max(s.Begin, o.Begin), min(s.End, o.End)}.ms())
	}
	return ms
}
