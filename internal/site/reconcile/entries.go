package reconcile

import (
	"context"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/queue"
)

// shardReporter writes the entries of one shard.
type shardReporter struct {
	*unitReporter
	id           api.ShardID
	place        Resource
	fork         *queue.Shard
	last         *queue.Shard
	predatesLink bool   // the fork snapshot is empty, and traces cannot tell messages removed before the link from those to report
	hidden       uint64 // see hiddenByRewind
	// inSubscriptions is set only for the history of a topic. It has the ids of the messages that need no entry there.
	inSubscriptions positions
	queue.Difference
	traceSummary
}

// shard reports the difference between a shard's state at the fork point and its last state at the old site.
func (l *unitReporter) shard(ctx context.Context, id api.ShardID, fork, last *queue.Shard) error {
	s := &shardReporter{unitReporter: l, id: id, place: l.Describe(id), fork: fork, last: last, Difference: last.Since(fork)}
	s.Placed %= 1 << failoverEpochShift
	if id == l.base.PlacementUnit { // the positions of a new subscription begin at the base of its failover epoch
		s.hidden = s.hiddenByRewind(l.placed)
		s.Placed, s.predatesLink = l.placed, s.Placed > l.placed
	}
	s.Placed = max(s.Placed, count(s.New))
	l.placed -= min(s.Placed, l.placed)
	s.Difference = last.WithoutCopies(s.Difference, fork)
	s.Placed = max(s.Placed, count(s.New))
	if l.isHistory(id) { // it delivers nothing, and its messages expire at the new site too
		s.Left = nil
	}
	if len(s.Overtaken) > 0 {
		l.overtaken = append(l.overtaken, s)
	}
	entries := s.Placed + count(s.Left) + count(s.Dying) + count(s.Delivered) + uint64(len(s.Prepared)+len(s.Decided))
	if end := l.number + entries + 1; entries == 0 || end <= l.ledger.next { // the extra number is for the count entry, see reportDone
		l.number = end
		return nil
	}
	for _, part := range []func(context.Context) error{
		s.readTraces, s.findRequeuedAtFork, s.findInSubscriptions,
		s.reportOnlyAtOldSite, s.reportPrepared, s.reportChangedSinceFork, s.reportDecided, s.reportDone,
	} {
		if err := part(ctx); err != nil {
			return err
		}
	}
	return nil
}

// write stores the i-th entry of the current section.
func (s *shardReporter) write(ctx context.Context, i uint64, l *Entry) error {
	l.setNames(s.place)
	l.Shard, l.At.Ordinal, l.Confirmed = s.id, s.id.Ordinal(), s.mayBeConfirmed(l.Kind)
	if due := api.DueTimeOf(l.At.Lane); due != 0 && l.Due.IsZero() {
		l.Due = time.UnixMilli(due).UTC()
	}
	return s.ledger.addEntry(ctx, s.number+i, l)
}

// writeEach writes an entry for each position in spans. fill completes the entry, or returns false to leave it out. Entries that
// earlier attempts have stored are skipped, unless again is set because fill has to see them too.
func (s *shardReporter) writeEach(ctx context.Context, r reader, spans []api.Span, again bool, fill func(*Entry) bool) error {
	n, i := count(spans), uint64(0)
	if !again && s.ledger.next > s.number {
		i = min(s.ledger.next-s.number, n)
	}
	r.unit, r.shard = s.base.PlacementUnit, s.id
	err := r.read(ctx, dropFirst(slices.Clone(spans), i), func(l *Entry) error {
		i++
		if !fill(l) {
			return nil
		}
		return s.write(ctx, i-1, l)
	})
	s.number += n
	return err
}

// reportOnlyAtOldSite reports the messages that were stored after the fork point and still exist. A message that was prepared at the
// fork point is not new, although its position is.
func (s *shardReporter) reportOnlyAtOldSite(ctx context.Context) error {
	return s.writeEach(ctx, reader{at: s.Here}, s.New, len(s.Decided)+len(s.requeued) > 0, func(l *Entry) bool {
		if _, known := s.fork.PreparedMessage(l.ID); known {
			s.decided[l.ID] = api.OldSiteCommitted
			return false
		}
		l.Kind = api.OnlyAtOldSite
		return !s.followToOldSite(l) && !s.inSubscriptions.has(0, uint64(l.ID))
	})
}

// reportOvertakenDeadLetters reports, with their bodies, the dead letters that the new site may have lost on the way to their queue:
// see queue.Difference.
func (s *shardReporter) reportOvertakenDeadLetters(ctx context.Context) error {
	targets := []api.QueueID{s.fork.Attributes().DeadLetter.Queue}
	if now := s.last.Attributes().DeadLetter.Queue; now != 0 && now != targets[0] {
		targets = append(targets, now)
	}
	return s.writeEach(ctx, reader{at: s.Here}, s.Overtaken, false, func(l *Entry) bool {
		l.Kind, l.Targets = api.OnlyAtOldSite, targets
		return true
	})
}

// reportPrepared reports the messages that were prepared after the fork point and are not decided.
func (s *shardReporter) reportPrepared(ctx context.Context) error {
	spans := make([]api.Span, len(s.Prepared))
	for i, h := range s.Prepared {
		spans[i] = api.Span{Lane: queue.PreparedLane, Seq: uint64(h.ID), N: 1}
	}
	return s.writeEach(ctx, reader{at: s.Here}, spans, false, func(l *Entry) bool {
		l.Kind, l.ID = api.PreparedAtOldSite, api.MsgID(l.At.Seq)
		return true
	})
}

// reportChangedSinceFork reports what the old site did to messages that both sites had at the fork point.
func (s *shardReporter) reportChangedSinceFork(ctx context.Context) error {
	r := reader{at: s.base.at, other: s.base.other, brief: true}
	if err := s.writeEach(ctx, r, s.Left, false, s.describeLeft); err != nil {
		return err
	}
	if err := s.writeEach(ctx, r, s.Dying, false, withKind(api.GoneAtOldSite, api.OldSiteLeaving)); err != nil {
		return err
	}
	return s.writeEach(ctx, r, s.Delivered, false, withKind(api.DeliveredAtOldSite, api.OldSiteDelivered))
}

func withKind(kind api.DiscrepancyKind, state api.OldSiteState) func(*Entry) bool {
	return func(l *Entry) bool {
		l.Kind, l.OldSite = kind, state
		return true
	}
}

// reportDecided reports the messages that were prepared at the fork point and are no longer prepared at the old site.
func (s *shardReporter) reportDecided(ctx context.Context) error {
	for i, h := range s.Decided {
		l := &Entry{At: api.Position{Lane: queue.PreparedLane, Seq: uint64(h.ID)}}
		l.Kind, l.ID, l.Bytes, l.OldSite = api.DecidedAtOldSite, h.ID, int(h.Bytes), s.decided[h.ID]
		if l.OldSite == "" {
			l.Kind = api.GoneAtOldSite // its queue may have been cleared
		}
		if h.Sent != 0 {
			l.Sent = time.UnixMilli(h.Sent).UTC()
		}
		if err := s.write(ctx, uint64(i), l); err != nil {
			return err
		}
	}
	s.number += uint64(len(s.Decided))
	return nil
}

// reportDone reports the messages that were both stored and removed after the fork point. If the traces do not have all of them, a
// later attempt could not tell which ones are already in the ledger. In that case a single entry, numbered after the others, counts
// the messages that have no entry.
func (s *shardReporter) reportDone(ctx context.Context) (err error) {
	n := s.Placed - count(s.New)
	defer func() { s.number += n + 1 }()
	var unlisted uint64
	if s.done == n && !s.predatesLink {
		err = s.reportDoneByID(ctx, n)
	} else {
		stored := min(max(s.ledger.next, s.number)-s.number, n)
		unlisted = n - stored
	}
	if s.rewound || s.last.Attributes().Rewind > 0 { // traces can have gaps, and rewinding can have been disabled since
		unlisted += s.hidden
	}
	if err != nil || unlisted == 0 {
		return err
	}
	return s.write(ctx, n, &Entry{Kind: api.DoneAtOldSite, Count: unlisted})
}

// hiddenByRewind returns how many removed messages reportDone can miss if the queue was rewound. sinceLink is the number of messages
// that the queue had when the sites were linked, or has stored since.
//
// reportDone subtracts New from that number. But if the mirror was never seeded, New also has the messages that were deleted before the
// link and rewound after it. Each of them hides one removed message. The state does not show which they are, so this is an upper bound.
func (s *shardReporter) hiddenByRewind(sinceLink uint64) uint64 {
	if s.base.ForkPoint.Number > 0 {
		return 0
	}
	remaining, removed := count(s.New), sinceLink
	if !s.Advanced { // Placed has all messages that the queue has ever stored
		removed = min(removed, s.Placed-min(remaining, s.Placed))
	}
	counted := sinceLink - min(remaining, sinceLink)
	return removed - min(counted, removed)
}

// reportDoneByID writes one entry for each of these n messages, in the order in which they were stored.
func (s *shardReporter) reportDoneByID(ctx context.Context, n uint64) error {
	if n == 0 {
		return nil
	}
	i := uint64(0)
	err := s.events(ctx, func(e *event.Timed) error {
		return s.eachDone(e, func(seq uint64, id api.MsgID) error {
			i++
			if i > n {
				return errTracesChanged
			}
			if _, known := s.fork.PreparedMessage(id); known || s.listedElsewhere(id, e.Lane, seq) {
				return nil
			}
			l := &Entry{At: api.Position{Lane: e.Lane, Seq: seq}}
			l.Kind, l.ID, l.Sent = api.DoneAtOldSite, id, time.UnixMilli(e.Time).UTC()
			l.OldSite = s.oldSiteState(e.Lane, seq)
			if l.OldSite == "" && s.cleared {
				l.OldSite = api.OldSiteCleared
			}
			return s.write(ctx, i-1, l)
		})
	})
	if err == nil && i != n {
		return errTracesChanged
	}
	return err
}
