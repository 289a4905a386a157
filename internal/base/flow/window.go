package flow

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// maxWait is how long a request may wait for the bytes ahead of it, and maxArrival includes its own bytes. They
	// leave time to replicate the request within the front ends' timeout of 8 s.
	maxWait    = 5 * time.Second
	maxArrival = 7 * time.Second
	// maxWaitingBytes bounds the memory. Above 26 MiB/s it is reached before maxWait is.
	maxWaitingBytes = 128 << 20
	// maxInFlight closes the window when the bytes in flight need this long to be transmitted.
	maxInFlight = 2 * time.Second
	// saturatedWait is the waiting time from which a link counts as saturated.
	saturatedWait = time.Second
	// roundTripAge is the time after which the round trip is measured again, which needs an empty connection.
	roundTripAge = 10 * time.Second
	// smallRequest is the largest request that may overtake those with other keys.
	smallRequest = 4 << 10
)

// Request is a call that needs room on the link. Unless it is withdrawn, either Send or Fail is called, once.
type Request struct {
	Size int64
	Key  uint64 // requests with the same key keep their order
	// Unordered lets a small request overtake those with its own key too.
	Unordered bool
	// SelfLimited says that the caller limits its own bytes in flight. The request waits its turn, but is not refused.
	SelfLimited bool
	// Deadline, unless it is zero, is when a waiting request becomes useless. It then fails with context.DeadlineExceeded.
	Deadline time.Time
	// Send starts the call. transit estimates the time until its last byte is transmitted.
	Send func(transit time.Duration)
	Fail func(error)

	since time.Time
}

// Window sends requests as fast as the link delivers them. It is safe for concurrent use, and holds no lock while it
// calls a Request or the Probe.
type Window struct {
	probe Probe
	now   func() time.Time

	mu           sync.Mutex
	meter        meter
	sent, probed int64     // bytes; invariant: meter.delivered <= probed <= sent
	probes       int       // without an answer
	roundTripAt  time.Time // when the round trip was last measured

	waiting        []*Request // oldest first; invariant: if there are any, probes > 0 or releasing is set
	waitingBytes   int64
	waitingKeys    map[uint64]int
	releasing      bool  // a goroutine is sending waiting requests, which no new request may overtake
	overtaken      int64 // bytes of small requests that went first; they may use an eighth of the link
	saturatedUntil time.Time
}

// NewWindow returns the window of an idle link. now must be monotonic.
func NewWindow(probe Probe, now func() time.Time) *Window {
	return &Window{probe: probe, now: now, waitingKeys: map[uint64]int{}}
}

// Submit sends a request, queues it, or fails it with ErrSaturated.
func (w *Window) Submit(r *Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	r.since = now
	if w.probes == 0 {
		w.meter.age(now)
	}
	switch {
	case !w.releasing && len(w.waiting) == 0 && w.hasRoomLocked(now):
		w.sendLocked(r, now)
	case !w.releasing && w.mayOvertakeLocked(r):
		w.overtaken += r.Size
		w.sendLocked(r, now)
	case !r.SelfLimited && (w.waitingBytes > maxWaitingBytes || w.tooLateLocked(r, w.waitingBytes, now)):
		w.saturatedUntil = now.Add(saturatedFor)
		w.failLocked([]*Request{r}, ErrSaturated)
	default:
		w.waiting = append(w.waiting, r)
		w.waitingBytes += r.Size
		w.waitingKeys[r.Key]++
	}
}

// Withdraw removes a request from the queue. It returns false if the request no longer waits.
func (w *Window) Withdraw(r *Request) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.removeLocked(func(other *Request) bool { return other == r })) > 0
}

// Transit estimates the time until the last byte of a call is transmitted, if the call bypasses the queue.
func (w *Window) Transit(size int64) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.meter.transit(w.inFlightLocked() + size)
}

// Saturated reports whether requests have recently had to wait long for the link, or were refused.
func (w *Window) Saturated() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now().Before(w.saturatedUntil)
}

// inFlightLocked leaves out the few bytes after the last probe, which may have been sent long ago.
func (w *Window) inFlightLocked() int64 { return w.probed - w.meter.delivered }

func (w *Window) hasRoomLocked(now time.Time) bool {
	if w.probes == 0 {
		return true
	}
	if w.meter.rate > 0 && now.Sub(w.roundTripAt) > roundTripAge {
		return false // the link may only seem full because its round trip has grown
	}
	return w.inFlightLocked() <= w.meter.window(now) && w.meter.transit(w.inFlightLocked()) < maxInFlight
}

func (w *Window) mayOvertakeLocked(r *Request) bool {
	return r.Size <= smallRequest && w.overtaken < minSample && (r.Unordered || w.waitingKeys[r.Key] == 0)
}

// tooLateLocked reports whether a request with so many waiting bytes ahead of it would miss its time limits.
func (w *Window) tooLateLocked(r *Request, ahead int64, now time.Time) bool {
	wait := now.Sub(r.since) + w.meter.drainTime(w.inFlightLocked()+ahead)
	return wait > maxWait || wait+w.meter.drainTime(r.Size) > maxArrival
}

// sendLocked sends a request and the probes around it. It releases the lock meanwhile.
func (w *Window) sendLocked(r *Request, now time.Time) {
	ahead := w.inFlightLocked() + r.Size
	transit := w.meter.transit(ahead)
	w.sent += r.Size
	var before, after func(error)
	if w.sent-w.probed >= max(minSample, w.meter.window(now)/32) {
		if w.probes == 0 && now.Sub(w.roundTripAt) > roundTripAge {
			w.roundTripAt = now
			before = func(err error) { w.measuredRoundTrip(now, err) }
		}
		w.probed = w.sent
		w.probes++
		probe := mark{now, w.sent}
		after = func(err error) { w.answered(probe, ahead, err) }
	}
	w.mu.Unlock()
	defer w.mu.Lock()
	if before != nil {
		w.probe(before)
	}
	r.Send(transit)
	if after != nil {
		w.probe(after)
	}
}

func (w *Window) measuredRoundTrip(sent time.Time, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.roundTripAt = time.Time{}
		return
	}
	w.meter.roundTrip = w.now().Sub(sent)
}

// answered handles the outcome of a probe that was sent behind requests.
func (w *Window) answered(probe mark, ahead int64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.probes--
	if err != nil {
		w.meter.forget(probe)
		w.failLocked(w.removeLocked(func(*Request) bool { return true }), err)
		return
	}
	now, rate, delivered := w.now(), w.meter.rate, w.meter.delivered
	w.meter.observe(probe, ahead, len(w.waiting) > 0, now)
	w.overtaken = max(0, w.overtaken-(w.meter.delivered-delivered)/8)
	if w.meter.drainTime(w.inFlightLocked()+w.waitingBytes) >= saturatedWait {
		w.saturatedUntil = now.Add(saturatedFor)
	}
	if w.meter.rate != rate || (len(w.waiting) > 0 && now.Sub(w.waiting[0].since) > maxWait) {
		w.refuseLateLocked(now)
	}
	w.releaseLocked()
}

// refuseLateLocked fails the waiting requests that the link cannot carry in time.
func (w *Window) refuseLateLocked(now time.Time) {
	var ahead int64
	late := w.removeLocked(func(r *Request) bool {
		if !r.SelfLimited && w.tooLateLocked(r, ahead, now) {
			w.saturatedUntil = now.Add(saturatedFor)
			return true
		}
		ahead += r.Size
		return false
	})
	w.failLocked(late, ErrSaturated)
}

// releaseLocked sends waiting requests while there is room.
func (w *Window) releaseLocked() {
	if w.releasing {
		return
	}
	w.releasing = true
	for now := w.now(); len(w.waiting) > 0 && w.hasRoomLocked(now); now = w.now() {
		r := w.waiting[0]
		w.waiting[0] = nil
		w.waiting = w.waiting[1:]
		w.uncountLocked(r)
		if !r.Deadline.IsZero() && !now.Before(r.Deadline) {
			w.failLocked([]*Request{r}, context.DeadlineExceeded)
			continue
		}
		w.sendLocked(r, now)
	}
	w.releasing = false
}

// removeLocked removes and returns the chosen requests. It calls choose once for each request, oldest first.
func (w *Window) removeLocked(choose func(*Request) bool) (removed []*Request) {
	w.waiting = slices.DeleteFunc(w.waiting, func(r *Request) bool {
		if !choose(r) {
			return false
		}
		w.uncountLocked(r)
		removed = append(removed, r)
		return true
	})
	return removed
}

func (w *Window) uncountLocked(r *Request) {
	w.waitingBytes -= r.Size
	w.waitingKeys[r.Key]--
	if w.waitingKeys[r.Key] == 0 {
		delete(w.waitingKeys, r.Key)
	}
}

// failLocked fails requests that are not in the queue. It releases the lock meanwhile.
func (w *Window) failLocked(requests []*Request, err error) {
	w.mu.Unlock()
	defer w.mu.Lock()
	for _, r := range requests {
		r.Fail(err)
	}
}
