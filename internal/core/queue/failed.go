package queue

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// A failed message is one that a subscription has given up. It keeps its position, but is not live. So the scheduler
// treats it as deleted: it blocks nothing, and its group can close. Only its lane's low watermark must not pass it.
// restarts.go decides when it expires.

// Failed counts the failed messages.
func (s *Shard) Failed() int64 { return int64(s.failed.len()) }

// FailDelivery makes the message of the delivery with this handle a failed message.
func (s *Shard) FailDelivery(h api.Handle, c *command.Fail) *api.Error {
	f, ok := s.removeIfLocked(h)
	if !ok {
		return api.ErrHandleInvalid
	}
	s.fail(f.run(), c)
	return nil
}

// FailTransfers makes the messages of the transfer list that are numbered below c.Number failed messages.
func (s *Shard) FailTransfers(c *command.Fail) {
	s.transfers.forget(c.Number, func(r run) { s.fail(r, c) })
}

func (s *Shard) fail(r run, c *command.Fail) {
	if s.rewindEnabled() || api.DueTimeOf(r.lane) != 0 { // only a queue has these, and their lanes cannot keep the message
		s.finishDelete(r)
		return
	}
	if s.failed == nil {
		s.failed = newFailedSet()
	}
	s.failed.add(failedRun{r, c.Reason})
	s.restartRetention(r.lane, span{r.seq, r.seq + r.n}, false)
	s.events.Add(event.Event{Kind: event.Failed, Lane: r.lane, Seq: r.seq, N: r.n, Count: uint32(c.Reason), Text: c.Cause})
	s.removeLive(r)
}

// takeFailed removes and visits up to limit failed messages in [from, to), in order. It returns their number.
func (s *Shard) takeFailed(from, to command.LaneSeq, limit uint64, visit func(failedRun)) (n uint64) {
	for n < limit && s.failed != nil {
		r := s.failed.next(from)
		if r.lane == to.Lane {
			r.run, _ = r.split(to.Seq)
		}
		r.n = min(r.n, limit-n)
		if r.n == 0 || r.lane > to.Lane {
			break
		}
		s.markGroup(r.lane)
		s.failed.remove(r.run)
		if s.failed.n == 0 {
			s.failed = nil
		}
		visit(r)
		n += r.n
	}
	return n
}

// takeFailedIn is takeFailed for a span.
func (s *Shard) takeFailedIn(p api.Span, limit uint64, visit func(failedRun)) uint64 {
	to := command.LaneSeq{Lane: p.Lane, Seq: p.Seq + min(p.N, math.MaxUint64-p.Seq)}
	return s.takeFailed(command.LaneSeq{Lane: p.Lane, Seq: p.Seq}, to, limit, visit)
}

// removeFailed removes the failed messages of a span with an event of this kind, and returns their number.
func (s *Shard) removeFailed(p api.Span, kind event.Kind) uint64 {
	return s.takeFailedIn(p, math.MaxUint64, func(r failedRun) { s.report(kind, r.run) })
}

// ChangeFailed applies an api.ChangeFailed, and counts its messages by their reasons. If it has no spans and stops
// before the last message, next is the position at which to continue. outbox says that the shard forwards to a queue.
func (s *Shard) ChangeFailed(c *api.ChangeFailed, outbox bool) (changed api.RemovalCounts, next *command.LaneSeq) {
	change := func(r failedRun) {
		changed[r.reason] += int64(r.n)
		switch c.Action {
		case api.RedriveFailed:
			s.redrive(r.run, outbox)
		case api.DeadLetterFailed:
			s.revive(r.run)
			s.addToTransferList(transferRun{run: r.run, givenUp: true, why: r.reason.String()})
			s.transfers.keepsGivenUp = true // in an outbox, they may wait behind messages that are days younger
		case api.DeleteFailed:
			s.report(event.Deleted, r.run)
		case api.EvictFailed:
			s.events.Add(event.Event{Kind: event.Discarded, Lane: r.lane, Seq: r.seq, N: r.n, Count: uint32(r.reason)})
		}
	}
	limit := min(s.failed.len()-min(s.failed.len(), c.Leave), api.MaxFailedPerChange)
	for _, p := range c.Spans {
		limit -= s.takeFailedIn(p, limit, change)
	}
	if len(c.Spans) > 0 {
		return changed, nil
	}
	s.takeFailed(command.LaneSeq(c.From), command.LaneSeq{Lane: PreparedLane}, limit, change)
	if r := s.failed.next(command.LaneSeq(c.From)); r.n > 0 && s.failed.len() > c.Leave {
		next = &command.LaneSeq{Lane: r.lane, Seq: r.seq}
	}
	return changed, next
}

// redrive makes messages that takeFailed has removed deliverable again. They keep their positions, so they precede the
// later messages of their group that are still here. In an outbox they get new transfer numbers.
func (s *Shard) redrive(r run, outbox bool) {
	s.report(event.Redriven, r)
	s.restartRetention(r.lane, span{r.seq, r.seq + r.n}, true)
	l := s.lane(r.lane)
	endsGroup := api.IsGroupLane(r.lane) && r.seq+r.n == l.cursor && r.seq >= max(l.floor, l.age)
	switch {
	case outbox:
		s.revive(r)
		if s.transfers == nil {
			s.transfers = new(transferList)
		}
		s.transfers.add(transferRun{run: r})
	case endsGroup && l.live == 0 && l.holes == nil: // the group stays closed, which matters if there are a million
		l.cursor = r.seq
	default:
		s.revive(r)
		s.returned.add(r)
	}
}

// revive counts messages below the cursor as live again.
func (s *Shard) revive(r run) {
	l := s.lane(r.lane)
	l.addLive(r.seq, r.n)
	below, _ := r.split(l.floor)
	l.under += below.n
	if revived := l.purged().within(r.seq, r.seq+r.n); revived.n > 0 {
		l.setPurged(newSpanTree(l.purged().all().minus(revived)))
		s.countHoles(l)
	}
}

// IsFailed reports whether the message at a position is a failed message.
func (s *Shard) IsFailed(at command.LaneSeq) bool { return s.failed.has(at) }

// failedAreConsistent reports whether the failed messages of a snapshot lie within lanes that can have them.
func (s *Shard) failedAreConsistent() bool {
	if s.failed == nil {
		return true
	}
	next := s.failed.next(command.LaneSeq{})
	s.allLanes(func(l *lane) bool {
		if l.id != next.lane {
			return l.id < next.lane
		}
		if next.seq < l.low || api.DueTimeOf(l.id) != 0 {
			return false
		}
		next = s.failed.next(command.LaneSeq{Lane: l.id, Seq: l.tail})
		return next.n > 0
	})
	return next.n == 0
}

// addFailed adds the failed messages that come next in the scan order: enough to fill the page and to show its end.
func (w *viewPage) addFailed() {
	v, n := w.v, 0
	add := func(r failedRun) bool {
		if !v.omits(r.lane) {
			seen := r.seen(api.StateFailed)
			seen.Failure = r.reason
			w.add(seen)
			n++
		}
		return n <= w.maxCount
	}
	if v.failed == nil || v.from.Lane == PreparedLane {
		return
	}
	if !v.back {
		v.failed.ascend(v.from)(add)
		return
	}
	from := v.from
	if from.Lane == 0 {
		v.failed.descend(from)(add)
		from.Lane = PreparedLane
	}
	v.failed.descend(from)(func(r failedRun) bool { return r.lane != 0 && add(r) })
}
