package broker

import (
	"cmp"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/core/topic"
)

// A topic with a rewind window has a history shard. Every publish gives it references, as it does to a subscription, but
// nothing receives from it: its retention is the window. Without a window it is inactive, and empty.
//
// The operations of this file do not depend on the feature level in force, so a copy or mirror applies them as its owner did.

func historyShardOf(topic api.ShardID) api.ShardID { return api.TopicID(topic.Queue()).HistoryShard() }

// isHistory reports whether s, which has this id, is the history shard of a topic.
func (s *shard) isHistory(id api.ShardID) bool {
	return s.sub != nil && id == historyShardOf(s.sub.Topic)
}

// IsHistory reports whether the set has a shard with this id, and that shard is the history of a topic.
func (b *Broker) IsHistory(id api.ShardID) bool {
	if id != historyShardOf(id) { // this saves a lookup for almost all shards
		return false
	}
	s := b.shards[id]
	return s != nil && s.isHistory(id)
}

// keep adds a run of the current publish to the runs for the history.
func (b *Broker) keep(run share) {
	if last := len(b.kept) - 1; last >= 0 && b.kept[last].first+uint16(b.kept[last].n) == run.first {
		b.kept[last].n += run.n
		return
	}
	b.kept = append(b.kept, run)
}

// placeInHistory is place for the history, which ignores groups so that it has the order of the log.
func (b *Broker) placeInHistory(s share, out *Output) {
	b.touch(s.id, s.shard, out, func() {
		_, seq := s.shard.Arrive(0, s.n)
		b.put(event.Published, 0, Placed{Shard: s.id, Seq: seq, Slot: s.first, N: s.n}, out)
	})
}

// noHistory stands for a history shard that the set does not have.
var noHistory queue.Shard

// historyOf returns the history of the topic of the subscription s. The caller must not change it.
func (b *Broker) historyOf(s *shard) *queue.Shard {
	if history := b.shards[historyShardOf(s.sub.Topic)]; history != nil {
		return &history.Shard
	}
	return &noHistory
}

// replay applies a Replay.
func (b *Broker) replay(s *shard, id api.ShardID, c *api.Replay) *api.Error {
	if s.sub == nil || id.Ordinal() != 0 {
		return api.ErrParameters
	}
	running := s.Replay() != nil && s.Replay().State == api.ReplayRunning
	switch {
	case (c.Cancel || c.Skips()) && !running:
		return api.ErrNoReplay
	case c.Skips():
		return skipGroup(s, c.Skip)
	case c.Cancel:
		s.CancelReplay(b.progress(s))
	case running:
		return api.ErrReplayRunning
	case b.historyOf(s) == &noHistory:
		return api.ErrNoHistory
	default:
		b.startReplay(s, c.Start)
	}
	return nil
}

// skipGroup keeps the running replay from making further copies of a group. The copies that it has made stay.
func skipGroup(s *shard, group api.SkippedGroup) *api.Error {
	r := *s.Replay()
	if !r.Reads() {
		return nil
	}
	skipped, refusal := r.Skipped.With(group)
	if refusal != nil {
		return refusal
	}
	r.Skipped = skipped
	s.SetReplay(r)
	return nil
}

// startReplay starts a replay that ends with the last message that was published so far. The later ones reach the
// subscription as usual.
func (b *Broker) startReplay(s *shard, start api.ReplayStart) {
	low, tail := b.historyOf(s).Bounds()
	r := queue.Replay{
		Number: 1, State: api.ReplayRunning, Outbox: s.forwards(), From: start.From, Began: b.now(s, 0),
		Next: min(max(start.At, low), tail), End: tail, HistoryBegins: start.HistoryBegins,
	}
	if last := s.Replay(); last != nil {
		r.Number += last.Number
		r.MaxBlocked = last.MaxBlocked // its groups may still have state that only these rules maintain
	}
	if !r.Outbox {
		r.MaxBlocked = cmp.Or(start.MaxBlocked, r.MaxBlocked)
	}
	if s.sub.Inactive {
		r.End = api.OpenEnd
	}
	b.advanceReplay(s, r, r.Next)
}

// closeReplay gives an open replay its end, if the subscription has been confirmed.
func (b *Broker) closeReplay(s *shard) {
	if r := s.Replay(); !r.Reads() || r.End != api.OpenEnd || s.sub.Inactive {
		return
	}
	r := b.progress(s)
	_, tail := b.historyOf(s).Bounds()
	r.End = max(tail, r.Next)
	b.advanceReplay(s, r, r.Next)
}

// advanceReplay stores r, with the position next.
func (b *Broker) advanceReplay(s *shard, r queue.Replay, next uint64) {
	r.Next = min(next, r.End)
	r.Left = b.historyOf(s).CountPending(r.Next, r.End)
	if r.Left == 0 && r.End != api.OpenEnd {
		r.Next = r.End
	}
	s.SetReplay(r)
}

// progress returns the replay of s, with Left and Missed as they are now. The history does not know its readers, so a
// replay finds out later what has expired or was deleted ahead of it. A shard from before level 10 counts deletions
// only together with an expiry.
func (b *Broker) progress(s *shard) queue.Replay {
	r, history := *s.Replay(), b.historyOf(s)
	if !r.Reads() {
		return r
	}
	left := history.CountPending(r.Next, r.End)
	if low, _ := history.Bounds(); s.RecordsAges() || low > r.Next || history == &noHistory {
		r.Missed += r.Left - min(left, r.Left)
	}
	r.Left = left
	return r
}

// applyReplayPage applies a ReplayPage. It skips the messages that have left the history since the leader read them.
func (b *Broker) applyReplayPage(s *shard, op *command.Op, c *api.ReplayPage, out *Output) *api.Error {
	if c.Resend {
		return b.resend(s, op, c, out)
	}
	if r := s.Replay(); !r.Reads() || r.Number != c.Number || r.Next != c.From || c.Next < c.From || c.Next > r.End {
		return api.ErrNoReplay
	}
	if c.Skips != s.Replay().Skipped.Changes() {
		return api.ErrNoReplay
	}
	r, history := b.progress(s), b.historyOf(s)
	if r.ByGroup() { // before the copies arrive
		s.MarkEarlier(&r, c)
	}
	var run Placed
	inHistory := history.CountPending(c.From, c.Next)
	if c.Lost {
		r.Missed += inHistory
	} else {
		r.Read += inHistory
	}
	for i, position := range c.Positions {
		// The second condition holds only for a malformed page, and keeps Accepted ≤ Read.
		if history.CountPending(position, position+1) == 0 || r.Accepted == r.Read {
			continue
		}
		r.Accepted++
		slot := op.First + uint16(i)
		lane, seq := s.ArriveReplayed(op.KeysAt(i).Group, c.SizeAt(i))
		if run.N > 0 && lane == run.Lane && slot == run.Slot+uint16(run.N) {
			run.N++
			continue
		}
		b.put(event.Arrived, historyShardOf(s.sub.Topic), run, out)
		run = Placed{Shard: op.Shard, Lane: lane, Seq: seq, Slot: slot, N: 1}
		s.adopts = true
	}
	b.put(event.Arrived, historyShardOf(s.sub.Topic), run, out)
	r.Reached = max(r.Reached, c.Reached)
	b.advanceReplay(s, r, c.Next)
	return nil
}

// resend applies a ReplayPage with Resend.
func (b *Broker) resend(s *shard, op *command.Op, c *api.ReplayPage, out *Output) *api.Error {
	if s.sub == nil || op.Shard.Ordinal() != 0 || len(c.Positions) != 1 {
		return api.ErrParameters
	}
	if position := c.Positions[0]; b.historyOf(s).CountPending(position, position+1) == 0 {
		return api.ErrNotInHistory
	}
	placed := Placed{Shard: op.Shard, Slot: op.First, N: 1}
	placed.Lane, placed.Seq = s.ArriveResent(s.forwards())
	s.adopts = true
	b.put(event.Arrived, historyShardOf(s.sub.Topic), placed, out)
	return nil
}

// ReplayPlan is what the leader must read to continue a replay.
type ReplayPlan struct {
	Page      api.ReplayPage    // with Number, From and Skips
	Positions []command.LaneSeq // of the history; none if all that was left has expired or was deleted
	End       uint64
	MaxCopies uint64              // the page ends when the filters have accepted so many messages
	Version   uint64              // of the subscription's filters
	Skipped   queue.SkippedGroups // the page must have none of their messages
}

// PlanReplay returns the next page of a subscription's replay, with up to limit messages. ok is false if there is none,
// if as many as ahead copies wait that are not blocked, or if the blocked ones have reached their limit.
func (b *Broker) PlanReplay(id api.ShardID, limit int, ahead uint64) (plan ReplayPlan, ok bool) {
	s := b.shards[id]
	if s == nil || !s.Replay().Reads() || s.sub.Inactive {
		return plan, false
	}
	if waiting, _ := s.ReplayBacklog(); waiting >= ahead {
		return plan, false
	}
	r := s.Replay()
	if s.BlockedAtLimit() && b.historyOf(s).CountPending(r.Next, r.End) > 0 { // an empty page ends the reading
		return plan, false
	}
	return ReplayPlan{
		Page:      api.ReplayPage{Number: r.Number, From: r.Next, Skips: r.Skipped.Changes()},
		Positions: b.historyOf(s).NextPending(r.Next, r.End, limit),
		End:       r.End, MaxCopies: ahead, Version: s.version, Skipped: r.Skipped,
	}, true
}

// DescribeCopies sets Sizes and First of a page with copies, if the subscription's replay needs them. It returns the
// lanes for which the leader must look up Earlier, each with its tail, and First on the shard's clock.
func (b *Broker) DescribeCopies(id api.ShardID, page *api.ReplayPage) (lanes []api.ShardPosition, first int64) {
	s := b.shards[id]
	if s == nil || !s.Replay().ByGroup() || len(page.Bodies) == 0 {
		return nil, 0
	}
	page.Sizes = make([]uint64, len(page.Bodies))
	for i, body := range page.Bodies {
		page.Sizes[i] = uint64(len(body) + page.Attributes[i].Len())
	}
	page.First = cmp.Or(s.Replay().First, page.Published[0])
	first = b.DisplayClockOf(id).Since(page.First)
	return s.MayHaveEarlier(page.Attributes, first), first
}

// TakenCopies counts the copies of a subscription's replay that no longer wait, or are blocked. The shard must have a
// replay.
func (b *Broker) TakenCopies(id api.ShardID) uint64 {
	s := b.shards[id]
	waiting, _ := s.ReplayBacklog()
	return s.Replay().Accepted - min(waiting, s.Replay().Accepted)
}

// Filter is the compiled filter of a subscription.
type Filter = topic.Filter

// CopyFilter returns the filter of a subscription, for another goroutine.
func (b *Broker) CopyFilter(id api.ShardID) *Filter { return topic.NewFilter(b.Subscriber(id)) }

// ReadsHistory reports whether a shard has a replay that has yet to read a part of the history.
func (b *Broker) ReadsHistory(id api.ShardID) bool {
	s := b.shards[id]
	return s != nil && s.Replay().Reads()
}

// HasReplayed reports whether a shard has ever had a replay.
func (b *Broker) HasReplayed(id api.ShardID) bool {
	s := b.shards[id]
	return s != nil && s.Replay() != nil
}

// ReplayStatus describes a subscription's latest replay, or returns nil if it has had none.
func (b *Broker) ReplayStatus(id api.ShardID) *api.ReplayStatus {
	s := b.shards[id]
	if s == nil || s.Replay() == nil {
		return nil
	}
	r := b.progress(s)
	status := &api.ReplayStatus{
		State: r.State, From: time.UnixMilli(r.From), Began: time.UnixMilli(b.DisplayClockOf(id).At(r.Began)),
		Total: int64(r.Read + r.Left + r.Missed), Remaining: int64(r.Left), Accepted: int64(r.Accepted), Missed: int64(r.Missed),
		SkippedGroups: int64(r.Skipped.Len()), SkippedGroupIDs: r.Skipped.FirstIDs(api.MaxNamedSkippedGroups),
	}
	if r.HistoryBegins != 0 {
		status.HistoryBegins = time.UnixMilli(r.HistoryBegins + 999).Truncate(time.Second)
	}
	if r.Reached != 0 {
		status.Position = time.UnixMilli(r.Reached)
	}
	if r.State == api.ReplayRunning {
		_, undelivered := s.ReplayBacklog()
		status.Remaining += int64(undelivered)
		status.WaitsFor = s.ReplayWaitsFor()
	}
	if r.Reads() && s.sub.Inactive {
		status.WaitsFor = api.ReplayAwaitsConfirmation
	}
	return status
}
