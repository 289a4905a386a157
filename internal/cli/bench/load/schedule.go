package load

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// tick is the resolution of random send times. Waking up for each of fifty thousand messages a second would take half a core from the
// nodes on the same machine.
const tick = 200 * time.Microsecond

// stallThreshold is the delay of a wake-up from which the generator counts as stalled: all processors were busy, or the host paused the
// machine.
const stallThreshold = 4 * time.Millisecond

// schedule plans the sends of one or more producers.
type schedule struct {
	run   *Run
	parts int // the schedule plans one of this many equal parts of the rate
	begin time.Time

	mu   sync.Mutex
	next float64 // seconds from begin to the next send
}

func newSchedule(r *Run, parts int) *schedule {
	return &schedule{run: r, parts: parts, begin: time.Now()}
}

// await waits for the next planned time, which in a closed loop is now. ok is false if the load has ended.
func (s *schedule) await() (planned time.Time, ok bool) {
	r, now := s.run, time.Now()
	if r.spec.Rate == 0 {
		return now, r.ending.Err() == nil
	}
	planned = s.begin.Add(s.advance(now))
	ok = sleepUntil(r.ending, planned)
	if late := time.Since(planned); planned.After(now) && late >= stallThreshold {
		r.record(func(p *Period) { p.Stalled += late / time.Duration(len(r.spec.Producers)) })
	}
	if r.spec.AtMost {
		return time.Now(), ok
	}
	return planned, ok
}

// advance takes the next time from the schedule.
func (s *schedule) advance(now time.Time) time.Duration {
	const farFuture = 1e9 // seconds; keeps a tiny rate from overflowing a Duration
	spec := &s.run.spec
	pause := float64(spec.Batch*s.parts) / math.Float64frombits(s.run.rate.Load())
	s.mu.Lock()
	defer s.mu.Unlock()
	if spec.AtMost {
		s.next = max(s.next, now.Sub(s.begin).Seconds())
	}
	due := time.Duration(min(s.next, farFuture) * float64(time.Second))
	if spec.Random {
		pause *= rand.ExpFloat64()
		due = (due + tick - 1).Truncate(tick)
	}
	s.next += pause
	return due
}

// sleepUntil returns false if ctx ends first.
func sleepUntil(ctx context.Context, at time.Time) bool {
	if d := time.Until(at); d > 0 {
		clock.Wait(ctx, clock.Real(), d, nil)
	}
	return ctx.Err() == nil
}
