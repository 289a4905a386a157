package transport

import (
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

const (
	// markSize is the size of a mark's payload. It tells marks from the echo frames of stalls.go.
	markSize = 1
	// minWindow is the smallest window in bytes, and the distance between the marks of a small window.
	minWindow     = 16 << 10
	initialWindow = 64 << 10
	// maxSocketWait is how long data should wait in the socket, beyond two round trips.
	maxSocketWait = 200 * time.Millisecond
	// maxWindowGrowth is the factor per round trip. It exceeds that of TCP's slow start, which thus stays the limit.
	maxWindowGrowth = 8
	// After markInterval, a large window needs only minWindow bytes for the next mark. Otherwise a light load would
	// enlarge it without bounds, and a link that has become narrow would be noticed late.
	markInterval = 50 * time.Millisecond
	// sampleAge is the time after which the size of an unused window is out of date.
	sampleAge = 10 * time.Second
	// The round trip is the shortest of the latest roundTripProbes measurements. A full link drops packets, and one
	// retransmitted mark would otherwise multiply the window, which starves the connections to the other peers.
	roundTripProbes = 4
)

// bulkWindow limits the bytes in flight on a bulk connection to what the link delivers in a short time. A socket would
// accept megabytes, which nothing can overtake. The rest stays in the queue; see bulk_order.go.
//
// The writer follows its data with marks: echo frames, which the peer returns in order.
type bulkWindow struct {
	mu        sync.Mutex
	size      int
	inFlight  int // bytes written since the latest mark that has returned
	unmarked  int // bytes written since the latest mark
	marks     []mark
	busySince time.Time     // when the delivery of inFlight began: at the latest return, or a write to an idle link
	markedAt  time.Time     // of the latest mark that followed data
	sampledAt time.Time     // when the latest such mark returned
	roundTrip time.Duration // the minimum of probes and of the marks since the latest probe
	measured  bool          // no mark has been late since the latest probe was sent
	shrunkAt  time.Time     // when size fell below initialWindow; zero while it is not below
	narrowAt  time.Time     // when a delayed mark that was sent after shrunkAt last returned

	probes []time.Duration // the round trips of the latest marks with no data before them
}

type mark struct {
	sentAt    time.Time
	bytes     int       // since the previous mark; 0 for a mark that measures the round trip
	inFlight  int       // at sentAt
	busySince time.Time // that of the window when the mark was sent
}

var markItem = item{typ: typeEcho, payload: padding[:markSize]}

// SendWindow returns how many bytes the bulk connection to a peer is known to deliver in maxSocketWait plus two round
// trips, or 0 if there is no connection.
func (t *Transport) SendWindow(to api.NodeID) int {
	p := (*t.links.Load())[to]
	if p == nil || !p.link[bulk].connectedNow() {
		return 0
	}
	if w := p.link[bulk].window.Load(); w != nil {
		return w.estimate()
	}
	return maxBulkBytes
}

// pingsOverlap reports whether the round trip of a peer's control connection exceeds the ping interval.
func (t *Transport) pingsOverlap(to api.NodeID) bool {
	p := (*t.links.Load())[to]
	return p != nil && p.link[control].lateAnswer.Load()
}

// forgetProbes discards the earlier measurements of the round trip if the oldest mark is about to give a new one.
func (w *bulkWindow) forgetProbes() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.marks) > 0 && w.marks[0].bytes == 0 {
		w.probes = nil
	}
}

// estimate returns the size, unless that is out of date. A mark that is overdue is the first sign of a narrow link.
func (w *bulkWindow) estimate() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	size := w.size
	if time.Since(w.sampledAt) > sampleAge {
		size = min(size, initialWindow)
	}
	if i := slices.IndexFunc(w.marks, func(m mark) bool { return m.bytes > 0 }); i >= 0 {
		if time.Since(w.marks[i].sentAt) > w.target() {
			size = min(size, w.fits(w.marks[i]))
		}
	}
	return size
}

// target returns how long a mark should take when the window is full.
func (w *bulkWindow) target() time.Duration { return 2*w.roundTrip + maxSocketWait }

// fits returns the bytes that the link delivers within the target, if the mark returns now. It measures from busySince
// and not from sentAt, because most bytes ahead of the mark may have been transmitted before the mark was sent.
func (w *bulkWindow) fits(m mark) int {
	took := max(time.Since(m.busySince), 1)
	return int(float64(m.inFlight) * min(float64(w.target())/float64(took), maxWindowGrowth))
}

// room returns how many more bytes may be written. It is not positive only while a mark is in flight.
func (w *bulkWindow) room() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.measured && w.size == minWindow && len(w.marks) > 0 {
		return 0 // see markReturned
	}
	return w.size - w.inFlight
}

// add counts bytes that are about to be written, and reports whether marks must precede and follow them.
func (w *bulkWindow) add(bytes int) (before, after bool) {
	if bytes == 0 {
		return false, false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.marks) == 0 {
		w.busySince = time.Now()
	}
	before = !w.measured && w.inFlight == 0
	if before {
		w.marks, w.measured = append(w.marks, mark{sentAt: time.Now()}), true
	}
	w.inFlight += bytes
	w.unmarked += bytes
	due := w.unmarked >= minWindow && (w.unmarked >= w.size/4 || time.Since(w.markedAt) >= markInterval)
	after = !w.measured || due
	if after {
		w.markedAt = time.Now()
		w.marks, w.unmarked = append(w.marks, mark{w.markedAt, w.unmarked, w.inFlight, w.busySince}), 0
	}
	return before, after
}

// markReturned frees the bytes before the oldest mark, and adapts the size to the rate at which they were delivered.
//
// If the latency has risen, every mark is late. The window then shrinks to its minimum, where it runs empty so that
// add can measure the round trip again.
func (w *bulkWindow) markReturned(s *saturation) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.marks) == 0 {
		return
	}
	m := w.marks[0]
	w.marks, w.inFlight, w.busySince = w.marks[1:], w.inFlight-m.bytes, time.Now()
	took := max(time.Since(m.sentAt), 1)
	w.roundTrip = min(w.roundTrip, took)
	fits := w.fits(m)
	if m.bytes > 0 {
		w.sampledAt = time.Now()
		s.observe(m.sentAt, w.roundTrip)
	}
	switch {
	case m.bytes == 0:
		w.probes = append(w.probes[max(len(w.probes)+1-roundTripProbes, 0):], took)
		w.roundTrip = slices.Min(w.probes)
	case took > w.target():
		w.size, w.measured = max(fits, minWindow, w.unmarked+1), false
	default:
		w.size = max(w.size, min(fits, maxBulkBytes))
	}
	switch {
	case w.size >= initialWindow:
		w.shrunkAt, w.narrowAt = time.Time{}, time.Time{}
	case w.shrunkAt.IsZero():
		w.shrunkAt = time.Now()
	case !m.sentAt.Before(w.shrunkAt) && took >= w.roundTrip+maxSocketWait/2:
		w.narrowAt = time.Now()
	}
}

// narrow reports whether data was recently delayed although the window had already shrunk, which one pause of the peer
// cannot cause. Unlike saturation, it allows for breaks, such as those between a leader's entries.
func (w *bulkWindow) narrow() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.narrowAt) < saturatedFor
}
