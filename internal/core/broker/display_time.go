package broker

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/base/codec"
)

// DisplayClock converts between cluster time and the time displayed to users. Cluster time must not jump, or locks would end early.
// When the machines' clocks jump, because they slept or were wrong at boot, cluster time continues, and the state records the offset
// to add from that moment on. A message therefore shows the same time for its whole life, on every replica.
//
// The periods are in ascending order; before the first, the offset is 0. A list is never modified in place, so any goroutine may
// read it.
type DisplayClock []period

// period says that from the cluster time from on, the offset is ahead. Both are milliseconds.
type period struct{ from, ahead int64 }

// maxPeriods limits the list. Messages older than the last thousand clock jumps are displayed with the oldest remaining offset.
const maxPeriods = 1000

// Ahead returns the current offset.
func (s DisplayClock) Ahead() int64 {
	if len(s) == 0 {
		return 0
	}
	return s[len(s)-1].ahead
}

// At returns the displayed time for the cluster time t.
func (s DisplayClock) At(t int64) int64 {
	for _, p := range slices.Backward(s) {
		if p.from <= t {
			return min(t, math.MaxInt64-max(p.ahead, 0)) + p.ahead
		}
	}
	return t
}

// Since returns the first cluster time that is displayed as shown or later. If a clock was set back, some later cluster times are
// displayed as earlier.
func (s DisplayClock) Since(shown int64) int64 {
	last := period{from: math.MinInt64}
	for _, p := range s {
		if p.from-1+last.ahead >= shown {
			break
		}
		last = p
	}
	return max(shown-last.ahead, last.from)
}

func (s DisplayClock) with(from, ahead int64) DisplayClock {
	if ahead == s.Ahead() {
		return s
	}
	s = slices.Clone(s)
	if n := len(s); n > 0 && s[n-1].from == from {
		s = s[:n-1]
	}
	s = append(s, period{from, ahead})
	if len(s) > maxPeriods {
		s[1].from = s[0].from
		s = s[1:]
	}
	return s
}

// DisplayClock returns the set's current display clock.
func (b *Broker) DisplayClock() DisplayClock { return b.display }

// setClock records how far the machines' clocks are ahead of cluster time.
func (b *Broker) setClock(ahead int64) {
	if b.level >= featureWallClockTimes {
		b.display = b.display.with(b.time, ahead)
	}
}

// WallOffset returns how many milliseconds the wall clocks were ahead of cluster time at the last batch. Unlike the display clock, it
// is exact. A set whose replicas have all restarted subtracts it from the wall clocks, so that cluster time advances by no more than
// the time that has passed.
func (b *Broker) WallOffset() int64 {
	if b.level < featureWallOffset {
		return b.display.Ahead()
	}
	return b.wallOffset
}

func (b *Broker) setWallOffset(offset int64) {
	if b.level >= featureWallOffset {
		b.wallOffset = offset
	}
}

func (s DisplayClock) append(buf []byte) []byte {
	buf = binary.AppendUvarint(buf, uint64(len(s)))
	for _, p := range s {
		buf = codec.AppendInt(codec.AppendInt(buf, p.from), p.ahead)
	}
	return buf
}

func readDisplayClock(r *codec.Reader) (s DisplayClock) {
	for n := r.Count(2); n > 0; n-- {
		p := period{from: r.Int(), ahead: r.Int()}
		if len(s) > 0 && p.from <= s[len(s)-1].from {
			r.Fail()
		}
		s = append(s, p)
	}
	return s
}
