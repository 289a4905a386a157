//go:build integration && !race

package cost

import (
	"runtime"
	"runtime/metrics"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/node"
)

// turnMeter finds the turn of a replica set's loop that allocates most. Every other queue of the set waits for such a
// turn, but virtual time does not show that, because it stands still while a goroutine computes.
//
// The loop reads its clock at the start and at the end of a turn, so the meter is part of the nodes' clocks. It delays
// each turn to a nanosecond of its own, at which all other goroutines wait. With one processor, the allocations of the
// process during the turn are then those of the turn.
type turnMeter struct {
	mu       sync.Mutex
	on       bool
	sites    map[[2]uintptr]callSite
	sawStart bool      // sites has the turnStart
	lastSlot time.Time // at which the newest turn begins
	began    uint64    // allocated bytes at the start of the current turn; 0 between turns
	largest  uint64
	count    int // of the measured turns
	sample   [1]metrics.Sample
}

// callSite says why the clock is read.
type callSite int

const (
	elsewhere callSite = iota + 1
	turnStart
	turnEnd
)

func newTurnMeter() *turnMeter {
	return &turnMeter{sites: map[[2]uintptr]callSite{}, sample: [1]metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}}
}

// observe is a nodetest.Option.
func (m *turnMeter) observe(o *node.Options) {
	o.Clock = clock.Machine{Clock: meteredClock{clock.Real(), m}}
}

// largestDuring returns the bytes that the largest turn allocates while f runs.
func (m *turnMeter) largestDuring(f func()) uint64 {
	m.mu.Lock()
	m.on = true
	m.mu.Unlock()
	f()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.on = false
	return m.largest
}

type meteredClock struct {
	clock.Clock
	meter *turnMeter
}

func (c meteredClock) Mono() time.Duration {
	var callers [2]uintptr
	runtime.Callers(2, callers[:])
	c.meter.clockRead(callers)
	return c.Clock.Mono()
}

func (m *turnMeter) clockRead(callers [2]uintptr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sites[callers] == 0 {
		m.sites[callers] = m.classify(callers)
	}
	switch site := m.sites[callers]; {
	case site == turnStart && m.on:
		if now := time.Now(); now.After(m.lastSlot) {
			m.lastSlot = now
		}
		m.lastSlot = m.lastSlot.Add(time.Nanosecond)
		wait := time.Until(m.lastSlot)
		m.mu.Unlock()
		<-time.After(wait)
		m.mu.Lock()
		m.began = m.allocated()
	case site == turnEnd && m.began != 0:
		m.largest = max(m.largest, m.allocated()-m.began)
		m.began = 0
		m.count++
	}
}

// classify recognizes the readings of set.Host.loop. Its first call of Host.now starts a turn.
func (m *turnMeter) classify(callers [2]uintptr) callSite {
	frames := runtime.CallersFrames(callers[:])
	first, _ := frames.Next()
	second, _ := frames.Next()
	const loop = "/set.(*Host).loop"
	switch {
	case strings.HasSuffix(first.Function, loop):
		return turnEnd
	case strings.HasSuffix(second.Function, loop) && !m.sawStart:
		m.sawStart = true
		return turnStart
	}
	return elsewhere
}

func (m *turnMeter) allocated() uint64 {
	metrics.Read(m.sample[:])
	return m.sample[0].Value.Uint64()
}
