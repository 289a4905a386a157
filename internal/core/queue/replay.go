package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
)

// The replayed messages of a subscription are copies, in group lanes whose keys are api.GroupKey.Replayed. All other
// messages stay in their usual lanes, with their usual retention, but they are held until the replay lets them pass.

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
}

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
	s.replay = &r
	if r.Outbox && !r.Reads() {
		s.forwardPending(&s.main)
	}
}

// ArriveReplayed stores the copy of a message with this key. The copies share one lane, and so keep the order of the
// history, unless the subscription has rules for each group.
func (s *Shard) ArriveReplayed(key api.GroupKey) (lane int64, seq uint64) {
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
	seq = s.appendToGroup(g, 1)
	if s.replay.Outbox {
		s.forwardPending(&g.lane)
	}
	return g.id, seq
}

// CancelReplay stores r, which is the running replay, as cancelled, and deletes the copies that wait. It visits all groups.
func (s *Shard) CancelReplay(r Replay) {
	var copies []api.Span
	s.groupsFrom(0, func(g *group) bool {
		if g.key.Replayed() {
			copies = append(copies, api.Span{Lane: g.id, Seq: g.low, N: g.tail - g.low})
		}
		return true
	})
	skipped := min(s.DeleteWaiting(copies, r.Outbox), r.Accepted)
	r.State = api.ReplayCancelled
	r.Accepted -= skipped
	r.Read -= skipped
	r.Left += skipped
	s.SetReplay(r)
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

// ReplayBacklog counts the copies that wait for their first attempt or for their queue, and all that are not delivered yet.
func (s *Shard) ReplayBacklog() (waiting, undelivered uint64) {
	c := s.groups.totals().replay
	if s.replay.Outbox {
		return c.live, c.live
	}
	return c.pending, c.pending + c.live
}

// holdsForReplay reports whether only replayed messages may be delivered. Without an order to keep, the other messages
// need not wait for the retries of replayed ones.
func (s *Shard) holdsForReplay() bool {
	if !s.replay.runs() {
		return false
	}
	ordered := s.FIFO() || s.attributes.Value().MaxInFlight == 1
	return ordered || s.replay.Reads() || s.groups.totals().replay.pending > 0
}

// holdsForQueue reports whether the shard is an outbox whose new messages stay off the transfer list.
func (s *Shard) holdsForQueue() bool { return s.replay.Reads() && s.replay.Outbox }

// readyReplayed is ready while holdsForReplay is true. A group has two lanes then, so a FIFO subscription first lets its
// earlier attempts end.
func (s *Shard) readyReplayed() uint64 {
	c := s.groups.totals().replay
	if s.FIFO() && uint64(s.flights.len()) > c.inFlight {
		return 0
	}
	return c.available
}

// chooseReplayed is chooseGroup while holdsForReplay is true.
func (s *Shard) chooseReplayed() (g *group, found bool) {
	next, found := s.groupIndex().replayed.first(api.PriorityNormal)
	if !found {
		return nil, false
	}
	return s.openGroup(next.lane), true
}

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

// hasReplay is the flag in a snapshot's delivery counter that announces this section, which ends the shard's snapshot:
//
//	number, state, flags, from, began, reached, next, end - next, read, left, missed, accepted
//	history begins    only with the flag replayHistoryBegins
const hasReplay = 1 << 60

// The flags of that section.
const (
	replayOutbox        = 1 << iota
	replayHistoryBegins // from api.FeatureHistoryBegins on
	allReplayFlags      = 1<<iota - 1
)

// replayStates has the states by their numbers in a snapshot.
var replayStates = []api.ReplayState{api.ReplayRunning, api.ReplayFinished, api.ReplayCancelled}

// append appends the section of a snapshot. r may be nil.
func (r *Replay) append(b []byte) []byte {
	if r == nil {
		return b
	}
	b = appendNumbers(b, r.Number, uint64(slices.Index(replayStates, r.State)))
	var flags uint64
	if r.Outbox {
		flags |= replayOutbox
	}
	if r.HistoryBegins != 0 {
		flags |= replayHistoryBegins
	}
	b = appendNumbers(b, flags, uint64(r.From), uint64(r.Began), uint64(r.Reached), r.Next, r.End-r.Next)
	b = appendNumbers(b, r.Read, r.Left, r.Missed, r.Accepted)
	if r.HistoryBegins != 0 {
		b = appendNumbers(b, uint64(r.HistoryBegins))
	}
	return b
}

func readReplay(in *codec.Reader) *Replay {
	number := in.Uvarint()
	state := replayStates[in.UpTo(uint64(len(replayStates)-1))]
	flags := in.UpTo(allReplayFlags)
	r := &Replay{
		Number: number, State: state, Outbox: flags&replayOutbox != 0,
		From: in.Int(), Began: in.Int(), Reached: in.Int(), Next: in.Uvarint(), End: in.Uvarint(),
		Read: in.Uvarint(), Left: in.Uvarint(), Missed: in.Uvarint(), Accepted: in.Uvarint(),
	}
	if flags&replayHistoryBegins != 0 {
		r.HistoryBegins = in.Int()
	}
	r.End += r.Next
	if r.End < r.Next || r.Accepted > r.Read {
		in.Fail()
	}
	return r
}

// number summarizes the replay for Shard.Numbers. It is 0 for nil.
func (r *Replay) number() uint64 {
	if r == nil {
		return 0
	}
	return r.Number<<56 + r.Next<<2 + uint64(slices.Index(replayStates, r.State))
}
