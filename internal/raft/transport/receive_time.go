package transport

import (
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// ReceiveTime returns the total time spent between the first and the last byte of the frames on a peer's bulk
// connection. It implements fetch.ReceiveTime.
func (t *Transport) ReceiveTime(from api.NodeID) time.Duration {
	if p := (*t.links.Load())[from]; p != nil {
		return p.receiving.elapsed()
	}
	return 0
}

// readTimed is read, and runs the stopwatch from the first byte of the frame to the last.
func (w *wire) readTimed(p *peer) (header, []byte, error) {
	if _, err := w.r.Peek(1); err != nil {
		return header{}, nil, err
	}
	before := p.receiving.add(1)
	h, payload, err := w.read()
	took := p.receiving.add(-1) - before
	if len(payload) >= minWindow {
		p.inbound.observe(time.Now().Add(-took), 0)
	}
	return h, payload, err
}

// stopwatch measures the time during which it has at least one user. A connection and its successor may overlap.
type stopwatch struct {
	mu    sync.Mutex
	users int
	total time.Duration // up to since
	since time.Time
}

// add changes the number of users, and returns the measured time.
func (s *stopwatch) add(users int) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.users > 0 {
		s.total += now.Sub(s.since)
	}
	s.users, s.since = s.users+users, now
	return s.total
}

func (s *stopwatch) elapsed() time.Duration { return s.add(0) }
