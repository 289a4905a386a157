package queue

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// Clear removes every message, including rewindable and prepared messages, and forgets the deduplication ids. With
// keepLeaving, the transfer list stays. Transfer numbers continue from where they were.
func (s *Shard) Clear(keepLeaving bool) {
	old, t := *s, s.main.tail
	s.main = lane{low: t, floor: t, age: t, cursor: t, tail: t}
	s.delayed, s.flights, s.returned, s.prepared = nil, nil, returned{}, nil
	s.groups, s.dedupIDs, s.attempts, s.failed = nil, nil, nil, nil
	if s.ages != nil {
		s.ages.restarts = nil
	}
	cleared := event.Event{Kind: event.Cleared}
	switch {
	case keepLeaving && s.transfers.total() > 0:
		cleared.Count = event.ExceptLeaving
		s.restoreLeaving(&old)
	case s.transfers != nil:
		s.transfers = &transferList{next: s.transfers.next}
	}
	s.events.Add(cleared)
}

// restoreLeaving gives the messages of the transfer list their lanes again. old is the shard before it was cleared. Settle
// then ends the wait of the dead letters, because their groups have no other message.
func (s *Shard) restoreLeaving(old *Shard) {
	for r := range s.transfers.all {
		l := s.lane(r.lane)
		if l == nil {
			l = s.restoreLane(old, r.lane)
		}
		was := old.lane(r.lane)
		l.low, l.age = was.low, was.age
		s.revive(r.run)
	}
}

// restoreLane adds a group or a delayed lane of old, with all its messages deleted for good.
func (s *Shard) restoreLane(old *Shard, id int64) *lane {
	t := old.lane(id).tail
	if !api.IsGroupLane(id) {
		l := &lane{id: id, floor: t, cursor: t, tail: t}
		sorted.AsMap(&s.makeDelayed().lanes).Set(id, l)
		return l
	}
	gs, was := s.makeGroups(), old.openedGroup(id)
	gs.sharedBits, gs.orderedDeadLetters = old.groups.sharedBits, old.groups.orderedDeadLetters
	gs.table.set(groupRecord{lane: id, key: was.key, since: was.since, floor: t, cursor: t, tail: t})
	return &s.openGroup(id).lane
}
