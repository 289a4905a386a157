package notification

import (
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// BacklogSigning is the work that a node did in one api.LoadSpan to sign messages of a backlog. As in
// api.Load.HasBacklog, these are the messages that have waited for longer than that span. A backlog with another cause,
// such as a slow endpoint, needs few signatures.
type BacklogSigning struct {
	Signatures  int64
	Took        time.Duration // the sum over all processors
	LongestWait time.Duration
}

// backlogMeter measures BacklogSigning in consecutive periods. It is safe for concurrent use.
type backlogMeter struct {
	clock clock.Clock

	mu                sync.Mutex
	period            int64 // the number of the current period
	current, previous BacklogSigning
}

// record counts a signature that was computed from the monotonic time began until now. published is the time of its
// message, or zero for a confirmation.
func (m *backlogMeter) record(published time.Time, began time.Duration) {
	took, waited := m.clock.Mono()-began, m.clock.Now().Sub(published)
	if published.IsZero() || waited <= api.LoadSpan {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advanceLocked()
	m.current.Signatures++
	m.current.Took += took
	m.current.LongestWait = max(m.current.LongestWait, waited)
}

func (m *backlogMeter) advanceLocked() {
	period := int64(m.clock.Mono() / api.LoadSpan)
	switch period {
	case m.period:
		return
	case m.period + 1:
		m.previous = m.current
	default:
		m.previous = BacklogSigning{}
	}
	m.period, m.current = period, BacklogSigning{}
}

// BacklogSigning returns the measurement of the last complete period.
func (b *Builder) BacklogSigning() BacklogSigning {
	m := &b.backlog
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advanceLocked()
	return m.previous
}
