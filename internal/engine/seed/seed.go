// Package seed reads the full copy of a placement unit that starts a relocation, or that brings a mirror up to date when the changes
// that it misses are no longer buffered. A Seed is the unit's frozen state, Holdings are the messages that the receiver already has,
// and a Reader turns the difference into changes, one Buffer at a time.
//
// The package sends nothing and does not know the protocol of the receiver. Its callers are the feeds of package engine and the
// streams of package mirroring.
package seed

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Seed is the state of a placement unit at one moment, on its way to a copy on another set or to a mirror. It consists of the
// messages that the receiver is missing, followed by the encoded state. The state comes last, so the receiver never has a state that
// refers to a message it does not have. A seed is read off the loop.
type Seed struct {
	state *broker.UnitSnapshot
	unit  api.ShardID
	level api.SetLevel

	WithCounts bool // the state's parts bring the counts of discarded and filtered messages
	MayJoin    bool // the unit is a queue, and its messages are read with those of other queues; see ReadsJointly

	planned bool       // missing has been computed
	missing []posRange // messages still to send, in order, except those that merge has
	merge   laneMerge  // the lanes with messages still to send, if these may share bodies
	unread  uint64     // positions in merge, if MayJoin is set
	encoded []byte     // the encoded state
	offset  int        // start of the part of encoded that is not sent yet
	large   bool       // the receiver should decode the state off its loop

	// The outcome of the last Reader.ReadPart.
	Done         bool        // nothing is left to read
	Announced    bool        // only the last part is left; it should wait until the receiver has answered this one
	Failed       *Unreadable // the seed cannot continue
	NeedsReplace bool        // the mirror would need messages below its floor, so it must drop its data and be copied whole
}

// Freeze begins a seed with the current state of a unit. It must be called on the loop.
func Freeze(b *broker.Broker, unit api.ShardID, now int64) *Seed {
	return &Seed{state: b.Freeze(unit, now), unit: unit, level: b.Level()}
}

// posRange is the positions [lo, hi) of a lane, or one prepared message.
type posRange struct {
	key      msgindex.Key
	lo, hi   uint64
	prepared *broker.PreparedMessage
}

// Unreadable is a message that could not be read for a seed.
type Unreadable struct {
	at  posRange
	ref *store.Ref // nil: the message's reference could not be read
	err error
}

// Repeats reports whether u is the same message as the earlier failure, which may be nil.
func (u *Unreadable) Repeats(before *Unreadable) bool {
	return before != nil && before.at.key == u.at.key && before.at.lo == u.at.lo
}

// plan lists the messages that the state needs and the receiver is missing.
func (s *Seed) plan(has *Holdings) {
	s.planned = true
	if has.ends == nil {
		has.parse()
	}
	for id, shard := range s.state.Shards {
		// The mirror has advanced to a failover epoch's base and this state has not. Future messages would get positions below those
		// that the mirror has used.
		s.NeedsReplace = s.NeedsReplace || shard.Placed() < has.floor[uint64(id)]
		shard.Live(func(lane int64, lo, hi uint64) bool {
			s.missing = has.appendMissing(s.missing, posRange{key: msgindex.Key{Shard: uint64(id), Lane: lane}, lo: lo, hi: hi})
			return true
		})
		for h := range shard.EachPrepared {
			if !has.prepared[h.ID] {
				s.missing = append(s.missing, posRange{msgindex.Key{Shard: uint64(id), Lane: broker.PreparedLane}, uint64(h.ID), uint64(h.ID) + 1, &h})
			}
		}
	}
	s.NeedsReplace = s.NeedsReplace || slices.ContainsFunc(s.missing, func(at posRange) bool { return at.prepared == nil && at.lo < has.floor[at.key.Shard] })
}

// mayShareBodies reports whether the missing messages can be sent with command.StageShared, and are of several shards.
func (s *Seed) mayShareBodies() bool {
	if len(s.missing) == 0 || s.missing[0].key.Shard == s.missing[len(s.missing)-1].key.Shard {
		return false
	}
	return !slices.ContainsFunc(s.missing, func(at posRange) bool { return at.prepared != nil })
}

// hasMessagesLeft reports whether messages remain to be sent.
func (s *Seed) hasMessagesLeft() bool { return len(s.missing) > 0 || len(s.merge.lanes) > 0 }

// maxInlineState is the size in bytes of the largest state that a receiver decodes on its loop.
const maxInlineState = 16 << 10

// install adds the next part of the encoded state to the buffer, if there is room. The bytes of a large state are
// followed by two empty parts, in different buffers: the receiver decodes the state after the first, and installs it
// with the second.
func (s *Seed) install(buf *Buffer) {
	if s.encoded == nil {
		s.encoded = s.state.Encode()
		s.large = len(s.encoded) > min(maxInlineState, buf.Limit)
	}
	end := min(s.offset+buf.Limit, len(s.encoded))
	announces := s.large && s.offset == len(s.encoded) && !s.Announced
	last := s.Announced || (!s.large && end == len(s.encoded))
	b := NewChangeBuilder(s.level)
	if s.WithCounts && (announces || (last && !s.large)) { // later counts would make the receiver decode again
		s.state.AddCounts(b)
	}
	b.Add(command.Op{Call: &command.Install{Offset: uint64(s.offset), Last: last, Bytes: s.encoded[s.offset:end]}})
	if buf.TryAdd(broker.Change{Data: b.Finish(0)}) {
		s.offset = end
		s.Announced = announces
		s.Done = last
	}
}
