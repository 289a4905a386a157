package testserver

import (
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/delay"
)

// delays remembers when the long delays of messages end. A queue rounds those times up by as much as a second. A test that advances the
// clock by exactly a delay would therefore fail by chance, unless the Server also advances past the rounded time.
// It is safe for concurrent use.
type delays struct {
	clock clock.Clock

	mu      sync.Mutex
	ends    []delayEnd
	pruneAt int // the length of ends at which the past ends are removed
}

// delayEnd says when a delayed message becomes receivable, by the clock's Mono.
type delayEnd struct {
	exact  time.Duration // without the rounding
	latest time.Duration // with the largest possible rounding
}

// add records the delays of messages that have just been stored.
func (d *delays) add(all []time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.clock.Mono()
	for _, length := range slices.Compact(all) {
		if step := time.Duration(delay.Step(length.Milliseconds())) * time.Millisecond; step > time.Millisecond {
			d.ends = append(d.ends, delayEnd{now + length, now + length + step})
		}
	}
	if len(d.ends) > d.pruneAt {
		d.ends = slices.DeleteFunc(d.ends, func(end delayEnd) bool { return end.latest <= now })
		d.pruneAt = 2 * len(d.ends)
	}
}

// takeRounding returns the time until all messages whose delays have ended are receivable, and forgets those delays.
func (d *delays) takeRounding() (rounding time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.clock.Mono()
	d.ends = slices.DeleteFunc(d.ends, func(end delayEnd) bool {
		if end.exact > now {
			return false
		}
		rounding = max(rounding, end.latest-now)
		return true
	})
	return rounding
}
