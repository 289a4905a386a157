package engine

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// sweepInterval is the minimum time between two sweeps of one shard, in milliseconds.
const sweepInterval = 1000

// housekeep sets the alarm for the next time at which the shard changes without a request: a message reaches its retention or time
// to live, a message leaves the rewind window, or a lock expires and may send its message to the dead-letter queue.
func (e *expiry) housekeep(s *shard) {
	e.maybeContinueRound(s)
	idsExpireAt := e.idsExpireAt(s)
	at, soonest := min(s.marksAt, idsExpireAt), max(e.now+1, s.swept+sweepInterval)
	if e.b.HasUnlockBacklog(s.id) || idsExpireAt <= e.now || s.expiresInSteps {
		at, soonest = e.now, e.now+1 // the broker processes expired locks a part per entry, so keep entries coming until it is done
	} else if a, _, ok := e.b.Attributes(s.id); ok && a.DeadLetter.Queue != 0 {
		if e.b.Dying(s.id, e.now) {
			at = e.now
		} else if end := e.b.NextWake(s.id, e.now); end != 0 {
			at = min(at, end)
		}
	}
	if at == math.MaxInt64 || s.sweep || s.nextSweep.dueBy(at) {
		return
	}
	// On an idle set a sweep costs an entry of its own. One per second and shard is enough.
	at = max(at, soonest)
	e.alarms.move(&s.nextSweep, at, func(int64) {
		if e.views.byID[s.id] == s {
			e.sweep(s)
		}
	})
}

// sweep queues a housekeeping command if there is work to do now. Otherwise it sets the next alarm.
func (e *expiry) sweep(s *shard) {
	if s.sweep {
		return
	}
	if !s.expiresInSteps && !e.b.HasUnlockBacklog(s.id) && !e.b.Dying(s.id, e.now) && e.idsExpireAt(s) > e.now {
		if s.marksAt > e.now {
			e.housekeep(s)
			return
		}
		expire, next, _ := e.computeMarks(s)
		if len(expire.Watermarks) == 0 {
			s.marksAt = next
			if e.shardFenced(s.id) { // the watermarks may stay due: check again after sweepInterval, not at once
				s.swept = e.now
			}
			e.housekeep(s)
			return
		}
	}
	e.queueSweep(s)
}

// awaitStep makes a call wait for the shard's next sweep, after which serviceShard resumes it.
func (e *expiry) awaitStep(s *shard, c *Call) {
	b := s.ensureWaitState()
	b.awaitingRefs = append(b.awaitingRefs, c)
	b.awaitsStep = true
	e.housekeep(s)
}

// queueSweep queues a housekeeping command unconditionally.
func (e *expiry) queueSweep(s *shard) {
	s.sweep, s.swept = true, e.now
	req := api.Request{Shard: s.id, Call: new(command.Expire)}
	e.enqueue(newCall(req, nil))
}

// firstExpiry returns the set's time at which a message added to the lane now first needs housekeeping.
func (e *expiry) firstExpiry(id api.ShardID, lane int64) int64 {
	a, _, ok := e.b.Attributes(id)
	if !ok {
		return math.MaxInt64
	}
	sent := e.b.TimeOf(id, e.b.Time())
	from := min(max(sent, api.DueTimeOf(lane)), math.MaxInt64/2) // retention and time to live count from here
	at := from + a.MsgRetention.Milliseconds()
	if a.DeadLetter.LimitsAge() {
		at = min(at, from+a.DeadLetter.MaxTimeToLive.Milliseconds())
	}
	if a.Rewind > 0 {
		at = min(at, sent+a.Rewind.Milliseconds())
	}
	return e.b.ToSetTime(id, at)
}

// recheckRewindWindow schedules a shard's watermarks to be recomputed soon, because its cursor has moved or a message beyond it
// may have been deleted. The last computation ignored the messages that were still waiting.
func (e *expiry) recheckRewindWindow(s *shard) {
	if s == nil || s.marksAt <= e.now+recheckDelay {
		return
	}
	if a, _, _ := e.b.Attributes(s.id); a.Rewind > 0 {
		s.marksAt = e.now + recheckDelay
	}
}

// writeKeepalive writes an entry whose content does not matter.
//
// It writes none if all queues and topics that the set serves are fenced. No consumer can receive then, and the gap in the log makes
// that time downtime, which does not count for retention.
func (e *expiry) writeKeepalive() {
	fenced := false
	e.b.Shards(func(id api.ShardID) bool {
		switch {
		case !e.b.Serves(id):
			return true
		case e.shardFenced(id):
			fenced = true
			return true
		case fenced && id.Internal(): // ledgers have the highest ids
			return false
		}
		if s := e.views.shard(id); !s.sweep {
			e.queueSweep(s)
		}
		return false
	})
}
