package queue

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// The copy of a shard receives its messages first, and then the state that describes them. Until the state arrives, the copy treats
// all positions that it was given as pending, including gaps. The code that asks which messages are still needed therefore keeps
// them all.

// Stage records that the n messages from seq on are stored here, and returns how many of the first of them the shard already had.
// The positions of a lane must arrive in ascending order.
func (s *Shard) Stage(lane int64, seq, n uint64) (had uint64) {
	end := seq + n
	l, known := s.Lane(lane)
	switch {
	case end > maxPosition || n == 0 && api.IsGroupLane(lane) || known && l.Tail >= end:
		return n
	case api.IsGroupLane(lane):
		s.stageInGroup(lane, seq, end)
		if known {
			had = max(l.Tail, seq) - seq
		}
	case !known:
		s.makeDelayed().Add(lane, seq, n)
	default:
		if own := s.writableLane(lane); own != nil {
			own.tail = end
		}
		if lane != 0 {
			s.delayed.Add(lane, 0, end-l.Tail)
		}
		had = max(l.Tail, seq) - seq
	}
	s.sent = max(s.sent, end)
	return had
}

// StagePrepared records that a prepared message is stored here, and reports whether it is new.
func (s *Shard) StagePrepared(h PreparedMessage) bool {
	if _, had := s.findPrepared(h.ID); had {
		return false
	}
	s.makePrepared().put(preparedEntry{id: h.ID, phase: undecided})
	s.SetLocation(h)
	return true
}

// SetLocation records where this set stores its copy of a prepared message.
func (s *Shard) SetLocation(at PreparedMessage) {
	if h, ok := s.findPrepared(at.ID); ok {
		h.bytes, h.copied = at.Bytes, &copied{at.Index, at.Slot, at.Sent}
		sorted.AsTree(s.prepared.all).Set(h)
	}
}

// AdoptStaged adapts a state that came from the set from to this set: it takes the locations of the prepared messages from staged,
// the shard that received them. It reports whether staged has all of them.
func (s *Shard) AdoptStaged(staged *Shard, from api.SetID) (whole bool) {
	s.sessions.setOrigin(from)
	s.timed.setOrigin(from)
	var ids []api.MsgID
	s.EachPrepared(func(h PreparedMessage) bool {
		ids = append(ids, h.ID)
		return true
	})
	for _, id := range ids {
		h, ok := staged.locationOf(id)
		if !ok {
			return false
		}
		s.SetLocation(h)
	}
	return true
}

// AppendCopied appends the snapshot section, written from level 2 on, for prepared messages that are not stored where
// their ids say:
//
//	n, n × (id, index, slot, sent)
func (s *Shard) AppendCopied(b []byte) []byte {
	var list []PreparedMessage
	s.EachPrepared(func(h PreparedMessage) bool {
		if h.Sent != 0 {
			list = append(list, h)
		}
		return true
	})
	b = appendNumbers(b, uint64(len(list)))
	for _, h := range list {
		b = appendNumbers(b, uint64(h.ID), h.Index, uint64(h.Slot), uint64(h.Sent))
	}
	return b
}

// ReadCopied reads what AppendCopied wrote.
func (s *Shard) ReadCopied(r *codec.Reader) {
	last := api.MsgID(0)
	for n := r.Count(4); n > 0; n-- {
		at := PreparedMessage{ID: api.MsgID(r.Uvarint()), Index: r.Uvarint(), Slot: readUint16(r), Sent: r.Int()}
		h, ok := s.findPrepared(at.ID)
		if !ok || at.ID <= last || at.Sent == 0 {
			r.Fail()
			return
		}
		last, at.Bytes = at.ID, h.bytes
		s.SetLocation(at)
	}
}
