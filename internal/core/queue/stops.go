package queue

import (
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/base/codec"
)

// Interval is the time [From, Until), in milliseconds.
type Interval struct{ From, Until int64 }

// Stops lists retention stops, the intervals in which messages did not age, oldest first. They do not overlap, and only
// the last one can be ongoing. A list is never modified in place.
type Stops []Interval

const (
	// ongoing is the Until of a stop that has not ended.
	ongoing = math.MaxInt64
	// maxStops limits a list, which the leader scans whenever messages may have expired.
	maxStops = 256
	// maxAge, in milliseconds, exceeds the age of every message, also of a copy that gets its topic's rewind window.
	maxAge = 40 * 24 * 3600 * 1000
)

func (a Stops) isOngoing() bool { return len(a) > 0 && a[len(a)-1].Until == ongoing }

// set returns the list in which a stop is ongoing from now on, or has ended now.
func (a Stops) set(stopped bool, now int64) Stops {
	if stopped == a.isOngoing() {
		return a
	}
	a = slices.Clone(a)
	if stopped {
		return append(a.shortened(now), Interval{now, ongoing})
	}
	a[len(a)-1].Until = now
	return a
}

// shortened drops the stops that precede all messages, and makes room for another one. It modifies a.
func (a Stops) shortened(now int64) Stops {
	since := now - maxAge
	first := len(a)
	for ; first > 0 && since < a[first-1].Until; first-- {
		since -= a[first-1].Until - a[first-1].From
	}
	a = a[first:]
	if len(a) < maxStops {
		return a
	}
	// Merge the closest two into one of their total length, at the later position. No message expires earlier then.
	closest := 1
	for i := 2; i < len(a); i++ {
		if a[i].Until-a[i-1].From < a[closest].Until-a[closest-1].From {
			closest = i
		}
	}
	a[closest].From -= a[closest-1].Until - a[closest-1].From
	return slices.Delete(a, closest-1, closest)
}

// asOf returns the list in which an ongoing stop ends at now.
func (a Stops) asOf(now int64) Stops {
	if !a.isOngoing() {
		return a
	}
	a = slices.Clone(a)
	last := &a[len(a)-1]
	last.Until = max(now, last.From)
	return a
}

// Age returns the time between from and until that lies outside the stops.
func (a Stops) Age(from, until int64) int64 {
	age := until - from
	for _, stop := range a {
		age -= max(min(stop.Until, until)-max(stop.From, from), 0)
	}
	return age
}

// append appends the list to a snapshot:
//
//	n, n × (from, until)
func (a Stops) append(b []byte) []byte {
	b = appendNumbers(b, uint64(len(a)))
	for _, stop := range a {
		b = appendNumbers(b, uint64(stop.From), uint64(stop.Until))
	}
	return b
}

func readStops(r *codec.Reader) (a Stops) {
	end := int64(0)
	for n := r.Count(2); n > 0; n-- {
		stop := Interval{From: r.Int(), Until: r.Int()}
		if stop.From < end || stop.Until < stop.From || end == ongoing {
			r.Fail()
		}
		a = append(a, stop)
		end = stop.Until
	}
	return a
}
