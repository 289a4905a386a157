package transport

import (
	"sync"
	"time"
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
)

// bulkWindow limits the bytes in flight on a bulk connection to what the link delivers in a short time. A socket would
// accept megabytes, which nothing can overtake. The rest stays in the queue; see bulk_order.go.
//
// The writer follows its data with marks: echo frames, which the peer returns in order. The connection to a peer
// whose release does not echo has no window.
type bulkWindow struct {
	mu        sync.Mutex
	size      int
	inFlight  int // bytes written since the latest mark that has returned
	unmarked  int // bytes written since the latest mark
	marks     []mark
	roundTrip time.Duration // of the latest mark with no data before it, or of a faster one since
	measured  bool          // no mark has been late since that measurement began
}

type mark struct {
	sentAt   time.Time
	bytes    int // since the previous mark; 0 for a mark that measures the round trip
	inFlight int // at sentAt
}

var markItem = item{typ: typeEcho, payload: padding[:markSize]}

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
	before = !w.measured && w.inFlight == 0
	if before {
		w.marks, w.measured = append(w.marks, mark{sentAt: time.Now()}), true
	}
	w.inFlight += bytes
	w.unmarked += bytes
	after = !w.measured || w.unmarked >= max(minWindow, w.size/4)
	if after {
		w.marks, w.unmarked = append(w.marks, mark{time.Now(), w.unmarked, w.inFlight}), 0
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
	w.marks, w.inFlight = w.marks[1:], w.inFlight-m.bytes
	took := max(time.Since(m.sentAt), 1)
	w.roundTrip = min(w.roundTrip, took)
	target := 2*w.roundTrip + maxSocketWait
	fits := int(float64(m.inFlight) * min(float64(target)/float64(took), maxWindowGrowth))
	if m.bytes > 0 {
		s.observe(m.sentAt, w.roundTrip)
	}
	switch {
	case m.bytes == 0:
		w.roundTrip = took
	case took > target:
		w.size, w.measured = max(fits, minWindow, w.unmarked+1), false
	default:
		w.size = max(w.size, min(fits, maxBulkBytes))
	}
}
