package transport

import (
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A bulk connection is saturated once its data has been delayed for saturatedAfter without a break. That is reported for
// saturatedFor, which covers the time between the marks of large frames.
const saturatedAfter, saturatedFor = 2 * time.Second, 5 * time.Second

// saturation watches the marks of a bulkWindow, or the large frames that arrive. One pause of the peer does not count,
// because only those that were sent before its end are delayed.
type saturation struct {
	mu          sync.Mutex
	first, last time.Time // when the first and the latest of consecutive delayed marks returned
	until       time.Time
}

// observe records a mark that has just returned, and would have needed roundTrip on an idle link.
func (s *saturation) observe(sentAt time.Time, roundTrip time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	switch {
	case now.Sub(sentAt) < roundTrip+maxSocketWait/2, sentAt.Sub(s.last) > maxSocketWait:
		s.first = now
	case sentAt.Sub(s.first) >= saturatedAfter:
		s.until = now.Add(saturatedFor)
	}
	s.last = now
}

// Saturated reports whether entries and copies have recently filled the link to a peer.
func (t *Transport) Saturated(id api.NodeID) bool {
	p := (*t.links.Load())[id]
	return p != nil && p.link[bulk].saturation.active()
}

// LinkState reports whether the link to a peer is known to deliver more than the initial window, and whether entries and
// copies have recently filled it in either direction. Unless some link is fast, a narrow link to any peer counts as full:
// all links share this node's network interface, and one that carries no entries is never measured.
func (t *Transport) LinkState(to api.NodeID) (fast, full bool) {
	p := (*t.links.Load())[to]
	if p == nil {
		return false, false
	}
	full = p.link[bulk].saturation.active() || p.inbound.active() || t.onlyNarrowLinks()
	return t.SendWindow(to) > initialWindow, full
}

// onlyNarrowLinks reports whether a bulk connection is known to be narrow, and none is known to be fast.
func (t *Transport) onlyNarrowLinks() (narrow bool) {
	for id, p := range *t.links.Load() {
		if t.SendWindow(id) > initialWindow {
			return false
		}
		if w := p.link[bulk].window.Load(); w != nil && w.narrow() {
			narrow = true
		}
	}
	return narrow
}

func (s *saturation) active() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.until)
}
