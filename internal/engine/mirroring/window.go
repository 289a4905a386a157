package mirroring

import "github.com/opencmq/cmq/internal/api"

const (
	// slowAck is the time in milliseconds within which a request should be answered. The other site may give up after 3 s,
	// and the changes are then sent again. A lower value would mistake a slow disk for a narrow link.
	slowAck = 2000
	// targetAck is the ack time for which a window is sized. Between it and slowAck, the window grows only slowly.
	targetAck = slowAck / 2
	// minWindow is the smallest window in bytes. The ack time of less data reflects latency, not bandwidth.
	minWindow = 64 << 10
	// maxWindowGrowth is the factor by which a window may grow in one round trip.
	maxWindowGrowth = 4
	// requestsPerWindow is the least number of full requests that fit in a window.
	requestsPerWindow = 4
)

// window limits the bytes in flight of one link mode to what the other site stores within slowAck. The narrowest link may
// be between the replicas of that site, where the site link cannot measure it. A request becomes one entry there, which
// delays all other changes while it is transmitted.
type window struct {
	bytes       int  // Invariant: min(minWindow, full size) <= bytes <= full size, which is maxFullInFlight requests
	fullRequest int  // Config.RequestBytes
	narrow      bool // the latest ack has reported a narrow link, and bytes is what that link carries
}

// newWindow returns the window of a new leader. It starts small if no client waits for the acks.
func newWindow(mode api.LinkMode, fullRequest int) window {
	w := window{bytes: maxFullInFlight * fullRequest, fullRequest: fullRequest}
	if mode == api.AsyncMode {
		w.resize(minWindow)
	}
	return w
}

func (w *window) resize(bytes int) {
	w.bytes = min(max(bytes, minWindow), maxFullInFlight*w.fullRequest)
}

// requestBytes returns the approximate size limit of the next request.
func (w *window) requestBytes() int { return min(w.bytes/requestsPerWindow, w.fullRequest) }

// answered adapts the window to a response that took the given milliseconds. inFlight is the bytes that were in flight
// when the request was sent, including its own.
func (w *window) answered(inFlight int, took int64) {
	w.narrow = false
	inTime := int(int64(inFlight) * targetAck / max(took, targetAck/maxWindowGrowth))
	switch {
	case took <= slowAck:
		w.resize(max(w.bytes, inTime, min(inFlight, w.bytes)*17/16))
	case inFlight >= minWindow:
		w.resize(min(w.bytes, inTime))
	}
}

// limitEntries applies the command.Ack.EntryLimit of a response, after answered.
func (w *window) limitEntries(limit uint64) {
	if limit != 0 && limit < uint64(w.fullRequest) {
		w.narrow = true
		w.resize(min(w.bytes, requestsPerWindow*int(limit)))
	}
}

// overloadedBy reports whether the other site has reported a link that is too narrow for so many unacknowledged bytes,
// the oldest of which have waited for the given milliseconds.
func (w *window) overloadedBy(bytes int, waited int64) bool {
	return w.narrow && bytes > w.bytes*3/2 && waited > targetAck/2
}
