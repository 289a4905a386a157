package queue

import (
	"slices"
	"strconv"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// The replayed messages of a subscription are copies, in group lanes whose keys are api.GroupKey.Replayed. All other
// messages stay in their usual lanes, with their usual retention, but they are held until the replay lets them pass.
// replay_order.go decides that for the shard, and replay_link.go for each group.

// Replay is the progress of a subscription through its topic's history. A stored value is never modified, so snapshots
// may share it.
//
// Invariant: Next ≤ End.
type Replay struct {
	Number uint64 // counts the subscription's replays from 1
	State  api.ReplayState
	Outbox bool // the subscription forwards to a queue

	From    int64 // api.ReplayStart.From
	Began   int64 // on the shard's clock
	Reached int64 // api.ReplayPage.Reached of the last page that had a message

	HistoryBegins int64 // api.ReplayStart.HistoryBegins

	Next, End uint64 // the positions of the history that are still to be read

	// These count messages of the history. Left was counted when Next last changed.
	Read, Left, Missed uint64
	Accepted           uint64 // the part of Read that was copied

	MaxBlocked api.CopyCount // api.ReplayStart.MaxBlocked; if it is zero, so are the next two
	First      int64         // api.ReplayPage.First; 0: there was no copy yet
	EarlierEnd uint64        // the messages of the main lane below this position were published before First

	Skipped SkippedGroups
}

// ByGroup reports whether the replay goes by group, as all do that began at level 9 or later.
// It is false for nil.
func (r *Replay) ByGroup() bool { return r != nil && r.MaxBlocked != api.CopyCount{} }

// Reads reports whether the replay has yet to read a part of the history.
func (r *Replay) Reads() bool { return r.runs() && r.Next < r.End }

// runs is false for nil.
func (r *Replay) runs() bool { return r != nil && r.State == api.ReplayRunning }

// replayCounts counts the messages of replay lanes.
type replayCounts struct {
	pending, live, inFlight uint64
	available               uint64 // as in groupCounts
}

func (c *replayCounts) replace(old, now replayCounts) {
	c.pending += now.pending - old.pending
	c.live += now.live - old.live
	c.inFlight += now.inFlight - old.inFlight
	c.available += now.available - old.available
}

// Replay returns the latest replay, or nil. The caller must not modify it.
func (s *Shard) Replay() *Replay { return s.replay }

// SetReplay starts or advances a replay. An outbox forwards the messages that it has held as soon as the last page is on
// its transfer list, which keeps the order.
func (s *Shard) SetReplay(r Replay) {
	if s.replay != nil && s.replay.Number != r.Number {
		s.forgetSharedEarlier()
	}
	s.replay = &r
	if r.Outbox && !r.Reads() {
		s.forwardPending(&s.main)
	}
}

// ArriveReplayed stores the copy of a message with this key and size. The copies share one lane, and so keep the order
// of the history, unless the subscription has rules for each group.
func (s *Shard) ArriveReplayed(key api.GroupKey, bytes uint64) (lane int64, seq uint64) {
	if s.attributes.Value().Groups == (api.GroupPolicy{}) {
		key = 0
	}
	key = key.ForReplay()
	s.makeGroups()
	var g *group
	if lane, found := s.groupIndex().lanes[key]; found {
		g = s.openGroup(lane)
	} else {
		g = s.addGroup(key, s.now)
	}
	if s.epochBase != 0 {
		s.skipToEpochBase(g.id)
	}
	if s.replay.ByGroup() {
		g.addCopyBytes(bytes)
	}
	seq = s.appendToGroup(g, 1)
	if s.replay.Outbox {
		s.forwardPending(&g.lane)
	}
	return g.id, seq
}

// ArriveResent stores the copy of a single message of the history. It forms a group of its own, so it holds back no
// other message, and does not wait for the backlog.
func (s *Shard) ArriveResent(outbox bool) (lane int64, seq uint64) {
	key := api.NewGroupKey("\x00resent "+strconv.FormatUint(s.sent, 10), api.PriorityNormal) // no valid group id
	lane, seq = s.placeInGroup(key, s.now, 0, false, 1)
	if outbox {
		s.forwardPending(s.lane(lane))
	}
	return lane, seq
}

// CancelReplay stores r, which is the running replay, as cancelled, and deletes its undelivered copies. It visits all
// groups and flights. A copy whose push is under way gets no retry, but it was not skipped: the endpoint may accept it.
// A shard from before level 10 counts it as skipped.
func (s *Shard) CancelReplay(r Replay) {
	var copies []api.Span
	s.groupsFrom(0, func(g *group) bool {
		if g.key.Replayed() {
			copies = append(copies, api.Span{Lane: g.id, Seq: g.low, N: g.tail - g.low})
		}
		return true
	})
	var underWay uint64
	if s.RecordsAges() {
		underWay = s.countHeldCopies()
	}
	deleted := s.DeleteWaiting(copies, r.Outbox)
	skipped := min(deleted-min(underWay, deleted), r.Accepted)
	r.State = api.ReplayCancelled
	r.Accepted -= skipped
	r.Read -= skipped
	r.Left += skipped
	s.SetReplay(r)
}

// countHeldCopies counts the copies that an attempt to push has now.
func (s *Shard) countHeldCopies() (n uint64) {
	s.flights.each(func(f *flight) {
		if g := s.openedGroup(f.lane); g != nil && g.key.Replayed() && f.isHeld(s.now) {
			n++
		}
	})
	return n
}

// countExpiredCopies counts n undelivered messages that have expired in a lane as missed, if they are copies.
func (s *Shard) countExpiredCopies(lane int64, n uint64) {
	if n == 0 || !s.replay.runs() {
		return
	}
	if g := s.openedGroup(lane); g != nil && g.key.Replayed() {
		r := *s.replay
		n = min(n, r.Accepted)
		r.Accepted -= n
		r.Read -= n
		r.Missed += n
		s.replay = &r
	}
}

// mayWaitBehindCopies reports whether the lane's dead letters may be behind younger copies on the transfer list, whose head
// alone can leave. They must not expire there. That stays so after the replay, because the mover has yet to reach them.
func (s *Shard) mayWaitBehindCopies(l *lane) bool {
	return s.replay != nil && s.replay.Outbox && l == &s.main
}

// ReplayBacklog counts the copies that wait for their first attempt or for their queue, except the blocked ones, and
// all that are not delivered yet.
func (s *Shard) ReplayBacklog() (waiting, undelivered uint64) {
	c := s.groups.totals().replay
	if s.replay.Outbox {
		return c.live, c.live
	}
	return c.pending - s.blockedCopies().Messages, c.pending + c.live
}

// holdsForQueue reports whether the shard is an outbox whose new messages stay off the transfer list.
func (s *Shard) holdsForQueue() bool { return s.replay.Reads() && s.replay.Outbox }

// settleReplay finishes a replay that has nothing left. The groups must be settled.
func (s *Shard) settleReplay() {
	if !s.replay.runs() || s.replay.Reads() {
		return
	}
	if _, undelivered := s.ReplayBacklog(); undelivered == 0 {
		s.replay = new(*s.replay)
		s.replay.State = api.ReplayFinished
	}
}

// The next three methods are for a history, whose messages are all pending in the main lane.

// CountPending counts the messages at the positions [from, end).
func (s *Shard) CountPending(from, end uint64) uint64 {
	end = min(end, s.main.tail)
	return s.main.pendingFrom(min(from, end)) - s.main.pendingFrom(end)
}

// NextPending returns the first messages at the positions [from, end), at most limit.
func (s *Shard) NextPending(from, end uint64, limit int) (list []command.LaneSeq) {
	l := &s.main
	for seq := max(from, l.cursor); seq < min(end, l.tail) && len(list) < limit; {
		if l.skip().has(seq) {
			seq = l.skip().firstFrom(seq).hi
			continue
		}
		list = append(list, command.LaneSeq{Seq: seq})
		seq++
	}
	return list
}

// Bounds returns the position below which all messages have expired, and that of the next message.
func (s *Shard) Bounds() (low, tail uint64) { return s.main.low, s.main.tail }

// number summarizes the replay for Shard.Numbers. It is 0 for nil.
func (r *Replay) number() uint64 {
	if r == nil {
		return 0
	}
	return r.Number<<56 + r.Next<<2 + uint64(slices.Index(replayStates, r.State))
}
