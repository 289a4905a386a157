package expiry

import (
	"encoding/binary"
	"sync/atomic"
	"time"
)

// Stamp is a time on the monotonic clock of one process, in nanoseconds since an origin that the process has chosen. It is the form
// in which times cross a connection.
type Stamp int64

// StampSize is the size of an encoded Stamp.
const StampSize = 8

// StampOf returns the stamp of an instant of this process.
func StampOf(instant, origin time.Time) Stamp { return Stamp(instant.Sub(origin)) }

// Instant is the inverse of StampOf.
func (s Stamp) Instant(origin time.Time) time.Time { return origin.Add(time.Duration(s)) }

// Append appends the stamp in little endian.
func (s Stamp) Append(b []byte) []byte { return binary.LittleEndian.AppendUint64(b, uint64(s)) }

// ParseStamp decodes a stamp. It returns false if b has another size than StampSize.
func ParseStamp(b []byte) (Stamp, bool) {
	if len(b) != StampSize {
		return 0, false
	}
	return Stamp(binary.LittleEndian.Uint64(b)), true
}

const (
	// driftDivisor gives the largest supported difference between the rates of two monotonic clocks: 1 in 500. That is twice the
	// difference between two clocks that ntpd slews in opposite directions.
	driftDivisor = 500
	// maxReadingAge is how long a reading is preferred to newer readings that were slower to arrive. It bounds the time for which a
	// peer whose clock has stood still, as in a suspended virtual machine, gets expiry times that are too late.
	maxReadingAge = 10 * time.Second
)

// PeerClock is a lower bound on the clock of the process at the other end of a connection. The zero value knows nothing about that
// clock. One goroutine at a time may call Observe, and any goroutine may call Translate.
type PeerClock struct {
	best atomic.Pointer[reading]
}

// reading says that the peer's clock showed at least stamp when this process's clock showed arrived.
type reading struct {
	stamp   Stamp
	arrived time.Time
}

// lowerBound returns the least that the peer's clock shows at an instant of this process.
func (r *reading) lowerBound(instant time.Time) Stamp {
	elapsed := instant.Sub(r.arrived)
	return r.stamp + Stamp(elapsed-elapsed.Abs()/driftDivisor)
}

// Observe records that a reading of the peer's clock has arrived now.
func (p *PeerClock) Observe(stamp Stamp, now time.Time) {
	if r := p.best.Load(); r == nil || r.lowerBound(now) <= stamp || now.Sub(r.arrived) > maxReadingAge {
		p.best.Store(&reading{stamp, now})
	}
}

// Translate returns a stamp that the peer's clock reaches no later than this process's clock reaches expires. The stamp is early by
// the time that the best reading took to arrive. Translate returns false if expires is zero, or if the peer has sent no reading.
func (p *PeerClock) Translate(expires time.Time) (Stamp, bool) {
	r := p.best.Load()
	if r == nil || expires.IsZero() {
		return 0, false
	}
	return r.lowerBound(expires), true
}
