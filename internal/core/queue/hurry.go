package queue

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// HurryRetries applies api.HurryRetries to the deliveries up to a number, and returns how many it has changed. If more
// may be left, the Seq of next is the number for the next call.
//
// The state has no mark for an early attempt. The message loses its last attempt instead, so the early one has the same
// number. That attempt was not the last one, so this one is not either, and the same wait follows if it fails.
func (s *Shard) HurryRetries(upTo uint64) (n int, next *command.LaneSeq) {
	upTo = min(upTo, s.counter)
	var waiting []uint64
	s.flights.ended(math.MaxInt64, func(f *flight) bool {
		if f.pauseTime() == pushRetry && f.deadline > s.now && f.counter <= upTo {
			waiting = append(waiting, f.counter)
		}
		return len(waiting) < api.MaxFailedPerChange
	})
	for _, counter := range waiting {
		f := s.removeFlight(counter)
		f.pause |= uncounted
		s.reportLock(event.LockEnded, &f, s.now)
		s.unlock(f)
	}
	if len(waiting) == api.MaxFailedPerChange {
		next = &command.LaneSeq{Seq: upTo}
	}
	return len(waiting), next
}
