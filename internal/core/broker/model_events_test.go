package broker

import (
	"maps"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/event"
)

// spot is where a message is.
type spot struct {
	shard cmq.ShardID
	lane  int64
	seq   uint64
}

// standing is what its events must tell of a message that is neither deleted nor gone.
type standing struct {
	state    state // fresh stands for returned, too
	deadline int64
}

func (m *model) standings() map[spot]standing {
	all := make(map[spot]standing)
	for id, s := range m.shards {
		for _, msg := range s.messages {
			switch at := (spot{id, msg.lane, msg.seq}); msg.state {
			case fresh, returned:
				all[at] = standing{state: fresh}
			case locked:
				all[at] = standing{locked, msg.deadline}
			case dead:
				all[at] = standing{state: dead}
			}
		}
		for _, half := range s.prepared {
			all[spot{id, PreparedLane, uint64(half.id)}] = standing{state: fresh}
		}
	}
	return all
}

// compareEvents: the events of a batch lead from how the model's messages stood before it to how they stand now.
func (h *history) compareEvents(all map[spot]standing) {
	for _, e := range h.out.Events() {
		if e.Kind == event.Cleared {
			maps.DeleteFunc(all, func(at spot, _ standing) bool { return at.shard == e.Shard })
		}
		for i := range e.N {
			at := spot{e.Shard, e.Lane, e.Seq + i}
			if _, there := all[at]; there == e.Kind.Places() && e.Kind != event.Rewound {
				h.Fatalf("%+v, and whether there is a message is %t", e, there)
			}
			switch e.Kind {
			case event.Received, event.LockChanged:
				all[at] = standing{locked, e.Until}
			case event.Forwarded, event.Exhausted, event.Outdated, event.GivenUp, event.Picked:
				all[at] = standing{state: dead}
			case event.Deleted, event.Discarded, event.Folded, event.RolledBack, event.Left, event.Expired:
				delete(all, at)
			default:
				all[at] = standing{state: fresh}
			}
		}
	}
	want := h.m.standings()
	// Histories also send to subscriptions that forward, as no node does; the next publication takes these messages along, unreported.
	for _, of := range []map[spot]standing{all, want} {
		for at, stands := range of {
			if s := h.m.shards[at.shard]; s == nil {
				delete(of, at)
			} else if s.sub != nil && s.sub.Forward && stands.state == fresh {
				of[at] = standing{state: dead}
			}
		}
	}
	if !maps.Equal(want, all) {
		h.Fatalf("the model has\n%v\nand the events lead to\n%v\n%+v", want, all, h.out.Events())
	}
}
