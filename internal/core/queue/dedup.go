package queue

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
)

// Stored identifies a message that a send or a publish has stored.
type Stored struct {
	ID   api.MsgID
	Seq  uint64 // its position in its lane, or the sequence number that a FIFO topic has given it
	Time int64  // at which it was stored
}

// dedupID returns the id under which the shard remembers a message with these keys, and whether it remembers such a message at all.
func (s *Shard) dedupID(keys api.KeyHashes) (id api.DedupHash, remembered bool) {
	p, id := s.attributes.Value().Dedup, keys.Dedup
	if p.PerGroup {
		id[0] ^= keys.Group.Hash()
	}
	return id, p.Window > 0 && keys.Dedup != api.DedupHash{}
}

// dedupHorizon returns the newest send time that is outside the deduplication window.
func (s *Shard) dedupHorizon() int64 {
	window := s.attributes.Value().Dedup.Window.Milliseconds()
	return s.now - window
}

// Original returns the message of which a message with these keys is a duplicate, if there is one.
func (s *Shard) Original(keys api.KeyHashes) (Stored, bool) {
	if id, remembered := s.dedupID(keys); remembered {
		if e := s.dedupIDs.find(id, s.dedupHorizon()); e != nil {
			return Stored{api.MsgID(e.value[0]), e.value[1], e.at}, true
		}
	}
	return Stored{}, false
}

// AdmitSend checks that the shard has room for all n messages of a send, except the duplicates of earlier sends. keys is empty, or
// has one item for each message. A full table of deduplication ids refuses the send, because forgetting an id early would store a
// duplicate.
func (s *Shard) AdmitSend(keys []api.KeyHashes, n int, delayed bool) *api.Error {
	ids := 0
	for _, k := range keys {
		if _, duplicate := s.Original(k); duplicate {
			n--
		} else if _, remembered := s.dedupID(k); remembered {
			ids++
		}
	}
	s.dedupIDs = s.dedupIDs.without(s.dedupHorizon(), ids)
	switch limit := cmp.Or(max(s.attributes.Value().Dedup.MaxIDs, 0), api.DefaultMaxDedupIDs); {
	case n == 0:
	case s.exceedsLimit(n):
		return api.ErrHeapFull
	case ids > 0 && s.dedupIDs.len()+ids > limit:
		return api.ErrDedupFull
	case delayed && s.groups != nil && s.groups.timers.delays >= maxGroupDelays:
		return api.ErrTooManyDelayed
	}
	return nil
}

// SendKeyed stores one message that AdmitSend has admitted and that is no duplicate. It remembers the message's deduplication id.
// due is the time at which the message's delay ends, or 0. For groupedDelay, see api.Send.
func (s *Shard) SendKeyed(now, wait int64, groupedDelay bool, keys api.KeyHashes, msg api.MsgID) (lane int64, seq uint64, due int64) {
	if wait > 0 {
		due = dueTime(now, wait)
	}
	if s.hasGroupLane(keys.Group, wait) {
		lane, seq = s.placeInGroup(keys.Group, now, wait, groupedDelay, 1)
	} else {
		lane, seq = due, s.appendToLane(due, 1)
		if groupedDelay && due != 0 {
			s.holdForGroup(due, keys.Group)
		}
	}
	s.rememberDedupID(now, keys, Stored{msg, seq, now})
	return lane, seq, due
}

func (s *Shard) rememberDedupID(now int64, keys api.KeyHashes, m Stored) {
	if id, remembered := s.dedupID(keys); remembered {
		s.dedupIDs = s.dedupIDs.with(recentID{id, now, [2]uint64{uint64(m.ID), m.Seq}})
	}
}

// RememberRestored remembers the deduplication id of a message that was restored after a forced failover, unless it is known.
func (s *Shard) RememberRestored(keys api.KeyHashes, m Stored) {
	if _, known := s.Original(keys); !known {
		s.rememberDedupID(s.now, keys, m)
	}
}

// RememberedAt returns when the message with this deduplication id was stored, if the shard still has the id.
func (s *Shard) RememberedAt(keys api.KeyHashes) (at int64, found bool) {
	if id, remembered := s.dedupID(keys); remembered {
		if e := s.dedupIDs.find(id, 0); e != nil {
			return e.at, true
		}
	}
	return 0, false
}

// Duplicates marks the messages that repeat a remembered deduplication id, or the id of an earlier message in keys. It returns nil if
// there is no such message.
func (s *Shard) Duplicates(keys []api.KeyHashes) (duplicate []bool) {
	earlier := make(map[api.DedupHash]bool)
	for i, k := range keys {
		id, remembered := s.dedupID(k)
		if _, known := s.Original(k); known || earlier[id] {
			if duplicate == nil {
				duplicate = make([]bool, len(keys))
			}
			duplicate[i] = true
		}
		earlier[id] = remembered
	}
	return duplicate
}

// RecordPublished remembers a message of a topic in the topic's deduplication shard. That shard delivers nothing, so
// its delivery counter holds the last sequence number. Snapshots and checksums cover that counter, and a forced
// failover advances it.
func (s *Shard) RecordPublished(keys api.KeyHashes, m Stored) {
	s.rememberDedupID(s.now, keys, m)
	s.counter = max(s.counter, min(m.Seq, counterEnd-1))
}

// LastSequence returns the last sequence number of a deduplication shard.
func (s *Shard) LastSequence() uint64 { return s.counter }
