package broker

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// The code that removes messages does not count them. Every change of a shard runs inside touch, which compares the number of stored
// messages before and after. The operation only supplies the reason. So a new operation cannot remove messages silently: until
// removalBy knows it, they count as api.DiscardUnexplained, which raises an alarm.

// Removed says that N messages have left a shard that this set serves.
type Removed struct {
	Shard api.ShardID
	How   api.Removal
	N     int64

	Prepared int64 // how many of the N messages were not committed yet

	OfSubscription bool // the shard belongs to a subscription; it may be gone after the operation
}

// Counted says that something happened to N messages of a shard that this set serves.
type Counted struct {
	Shard api.ShardID
	N     int64
}

// isCounted reports whether the current operation on the shard appears in Output.Removed, Rewound and Filtered. The owner of a copy
// or mirror has already counted it.
func (b *Broker) isCounted(id api.ShardID) bool { return b.following == nil && !id.Internal() }

// account records the difference between the number of messages that a shard would have if none had left, and the number that it has.
// held is the number of its prepared messages before the operation.
func (b *Broker) account(id api.ShardID, s *shard, expected, held int64, out *Output) {
	prepared := max(held-s.PreparedCount(), 0)
	if _, decided := b.call.(*api.Decide); decided {
		prepared = 0
	}
	left := expected + prepared - s.Backlog()
	out.Shrunk = out.Shrunk || left > 0 && !id.Internal()
	switch {
	case left < 0 && b.isCounted(id):
		out.Rewound = append(out.Rewound, Counted{id, -left})
	case s.isHistory(id): // every message in it was also offered to the subscriptions, which count their own losses
	case left <= 0, id.Internal(), b.following != nil && b.level < featureLastingCounts:
	case b.evicts():
		b.recordEviction(id, s, out)
	default:
		b.recordRemoval(s, Removed{Shard: id, How: removalBy(b.call, b.caller, s), N: left, Prepared: prepared}, out)
	}
}

// arrivedIn counts the new messages that got positions in a shard.
func arrivedIn(id api.ShardID, placed []Placed) (n int64) {
	for i := range placed {
		if p := &placed[i]; p.Shard == id && p.Time == 0 { // messages with a Time are only folded or requeued
			n += int64(p.N)
		}
	}
	return n
}

// removalBy returns the way in which a call removes messages from the shard s.
func removalBy(call api.Call, by api.Caller, s *shard) api.Removal {
	if given, ok := by.Removal(); ok {
		return given
	}
	switch c := call.(type) {
	case *command.Fail:
		return c.Reason
	case *api.Delete:
		if by.Related() != 0 { // a resend
			return api.RemovalMoved
		}
		if s.sub == nil {
			return api.RemovalDeleted
		}
		if result, reported := by.PushResult(); reported && !result.Accepted {
			return api.DiscardUndeliverable
		}
		return api.RemovalPushed
	case *api.Forget, *api.Move:
		if s.forwards() {
			return api.RemovalForwarded
		}
		return api.RemovalDeadLettered
	case *command.Expire:
		return api.DiscardExpired
	case *api.Clear:
		return api.DiscardPurged
	case *command.Pick, *api.Discard, *api.ChangeDelay, *api.ChangeMessage, *api.ChangeFailed, *api.Replay:
		if by.Related() != 0 {
			return api.RemovalMoved
		}
		return api.DiscardRemoved
	}
	return api.DiscardUnexplained
}

func (b *Broker) recordRemoval(s *shard, r Removed, out *Output) {
	how, n := r.How, r.N
	if b.isCounted(r.Shard) {
		r.OfSubscription = s.sub != nil
		out.Removed = append(out.Removed, r)
	}
	if !how.IsDiscard() || b.level < featureDiscardCounts {
		return
	}
	d := new(discards)
	if s.discards != nil {
		*d = *s.discards
	}
	d.counts[how] += n
	if how.IsLoss() {
		d.recentlyLost, d.lastLoss = d.lostAt(b.time)+n, b.time
	}
	s.discards = d
}

// discardAll accounts for the messages of a shard that is being deleted.
func (b *Broker) discardAll(id api.ShardID, s *shard, out *Output) {
	n := s.Backlog() + s.PreparedCount()
	if n == 0 || !s.ownership.serves() || !b.isCounted(id) || s.isHistory(id) {
		return
	}
	out.Removed = append(out.Removed, Removed{
		Shard: id, How: api.DiscardOwnerDeleted, N: n, Prepared: s.PreparedCount(), OfSubscription: s.sub != nil,
	})
	events := b.eventsOf(id, b.caller.WithRemoval(api.DiscardOwnerDeleted), out)
	if events != nil && b.level >= featureDiscardCounts {
		events.Epoch = s.ownership.eventEpoch() // the broker may have forgotten the ownership already
		events.Add(event.Event{Kind: event.Cleared})
	}
}

// discards counts the messages that a shard has discarded. A value is never modified, so snapshots may share it.
type discards struct {
	counts       api.RemovalCounts
	recentlyLost int64 // messages lost since the last api.LossMemory without a loss, as of lastLoss
	lastLoss     int64 // the set's cluster time; 0: none
}

// lostAt returns the value of api.MetricLost at now.
func (d *discards) lostAt(now int64) int64 {
	if now-d.lastLoss >= api.LossMemory.Milliseconds() {
		return 0
	}
	return d.recentlyLost
}

// addCounts adds a SetDiscards for each of a unit's shards that has counts. now is the set's time.
func addCounts(change *command.Builder, members subscriptions, now int64) {
	for _, m := range members {
		call := command.SetDiscards{Filtered: m.shard.filtered()}
		if d := m.shard.discards; d != nil {
			call.Counts, call.RecentlyLost, call.SinceLoss = d.counts, d.recentlyLost, now-d.lastLoss
		}
		if call != (command.SetDiscards{}) {
			change.Add(command.Op{Shard: m.id, Call: &call})
		}
	}
}

// setDiscards applies a SetDiscards to the shard s of the copy or mirror t, and reports whether it is valid. If this set
// has not been raised to the level of the counts yet, it drops them, because its snapshots would not have them.
func (b *Broker) setDiscards(t *ownership, id api.ShardID, s *shard, c *command.SetDiscards) bool {
	if s == nil || s.ownership != t {
		return false
	}
	if b.level < featureDiscardCounts {
		return true
	}
	b.saveForSnapshot(id, s)
	if b.level >= featureFilteredCounts {
		s.setFiltered(c.Filtered)
	}
	d := &discards{counts: c.Counts, recentlyLost: c.RecentlyLost}
	if c.RecentlyLost > 0 {
		d.lastLoss = max(b.time-c.SinceLoss, 1)
	}
	s.discards = d
	return true
}

// fieldsOfDiscards encodes or decodes a shard's discards for a snapshot:
//
//	present, recently lost, time of the last loss, a count for each api.Removal from DiscardExpired to DiscardOwnerDeleted
func fieldsOfDiscards(f *codec.Form, d **discards) {
	if !codec.Optional(f, d) {
		return
	}
	codec.Int(f, &(*d).recentlyLost)
	codec.Int(f, &(*d).lastLoss)
	for r := api.FirstDiscard; r <= api.DiscardOwnerDeleted; r++ {
		codec.Int(f, &(*d).counts[r])
	}
}

func fieldsOfRetiredDiscards(f *codec.Form, all *ownerships) {
	sorted.AsMap(all).Scan(func(_ api.ShardID, t *ownership) bool {
		if t.role == Gone {
			fieldsOfDiscards(f, &t.discards)
		}
		return true
	})
}

// Discards returns the messages that a shard, which may be retired, has discarded, and the value of api.MetricLost at now.
func (b *Broker) Discards(id api.ShardID, now int64) (all api.Discards, recentlyLost int64) {
	var d *discards
	if s := b.shards[id]; s != nil {
		d = s.discards
	} else if t := b.ownershipOf(id); t != nil {
		d = t.discards
	}
	if d == nil {
		return all, 0
	}
	all.Counts = d.counts
	if d.lastLoss != 0 {
		all.LastLoss = time.UnixMilli(b.display.At(d.lastLoss))
	}
	return all, d.lostAt(b.at(now))
}
