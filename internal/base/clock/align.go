package clock

import "time"

// WakeInterval is the interval at which an idle node wakes up. A timer that wakes an idle Go process costs about ten context switches,
// however little work it starts. So periodic loops do their work at multiples of this interval, and share one wake-up.
//
// The multiples are those of Mono, which differ between nodes. If the Raft ticks of all nodes coincided, more votes would be split.
const WakeInterval = 200 * time.Millisecond

// Align shortens a wait of d, so that it ends at a multiple of WakeInterval on c. It does not change a wait below WakeInterval.
func Align(c Clock, d time.Duration) time.Duration {
	if d < WakeInterval {
		return d
	}
	return d - (c.Mono()+d)%WakeInterval
}

// NewAlignedTicker is like NewTicker, but shortens each period with Align.
func NewAlignedTicker(c Clock, period time.Duration) Ticker {
	return newRepeater(c, func() time.Duration { return Align(c, period) })
}

// RealOf returns c if it is the real clock, and otherwise a new real clock. A loop that must run in real time uses it to wake up together
// with the other loops of its node. c may be nil.
func RealOf(c Clock) Clock {
	if isReal(c) {
		return c
	}
	return Real()
}
