package broker

import (
	"maps"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// location identifies a message by its shard and position.
type location struct {
	shard api.ShardID
	lane  int64
	seq   uint64
}

// condition is the state that the events must imply for a message that is neither deleted nor gone.
type condition struct {
	state    state // fresh also stands for returned
	deadline int64
}

func (m *model) conditions() map[location]condition {
	all := make(map[location]condition)
	for id, s := range m.shards {
		for _, msg := range s.messages {
			switch at := (location{id, msg.lane, msg.seq}); msg.state {
			case fresh, returned:
				all[at] = condition{state: fresh}
			case locked:
				all[at] = condition{locked, msg.deadline}
			case dead, failed:
				all[at] = condition{state: msg.state}
			}
		}
		for _, half := range s.prepared {
			all[location{id, PreparedLane, uint64(half.id)}] = condition{state: fresh}
		}
	}
	return all
}

// compareEvents checks that a batch's events lead from the state of the model's messages before the batch to their state now.
func (h *history) compareEvents(all map[location]condition) {
	for _, e := range h.out.Events() {
		if e.Kind.OfTopic() {
			continue
		}
		if e.Kind == event.Cleared {
			maps.DeleteFunc(all, func(at location, c condition) bool {
				return at.shard == e.Shard && (c.state != dead || e.Count != event.ExceptLeaving)
			})
		}
		for i := range e.N {
			at := location{e.Shard, e.Lane, e.Seq + i}
			if _, there := all[at]; there == e.Kind.Places() && e.Kind != event.Rewound {
				h.Fatalf("%+v, and whether there is a message is %t", e, there)
			}
			switch e.Kind {
			case event.HandlerFailed:
			case event.Received, event.LockChanged:
				all[at] = condition{locked, e.Until}
			case event.Forwarded, event.Exhausted, event.Outdated, event.GivenUp, event.Picked:
				all[at] = condition{state: dead}
			case event.Failed:
				all[at] = condition{state: failed}
			case event.Deleted, event.Discarded, event.Folded, event.RolledBack, event.Left, event.Expired:
				delete(all, at)
			default:
				all[at] = condition{state: fresh}
			}
		}
	}
	want := h.m.conditions()
	// Histories also send directly to outboxes, which no node does. The next publish forwards those messages without an event.
	for _, of := range []map[location]condition{all, want} {
		for at, stands := range of {
			if s := h.m.shards[at.shard]; s == nil {
				delete(of, at)
			} else if s.sub != nil && s.sub.Forward && stands.state == fresh {
				of[at] = condition{state: dead}
			}
		}
	}
	if !maps.Equal(want, all) {
		h.Fatalf("the model has\n%v\nand the events lead to\n%v\n%+v", want, all, h.out.Events())
	}
}

// compareRemovals checks Output.Removed and Rewound against the model: they must explain how the number of each shard's messages has
// changed from before. Every removed message must also have an event, and a reason.
func (h *history) compareRemovals(before map[location]condition) {
	unexplained, untraced := make(map[api.ShardID]int64), make(map[api.ShardID]int64)
	for sign, all := range map[int64]map[location]condition{1: before, -1: h.m.conditions()} {
		for at := range all {
			if at.lane != PreparedLane {
				unexplained[at.shard] += sign
			}
		}
	}
	for _, id := range h.out.Touched {
		unexplained[id] += arrivedIn(id, h.out.Placed)
	}
	for _, c := range h.out.Rewound {
		unexplained[c.Shard] += c.N
	}
	for _, r := range h.out.Removed {
		unexplained[r.Shard] -= r.N - r.Prepared
		if r.How == api.DiscardUnexplained {
			h.Fatalf("%+v has no reason", r)
		}
		if r.How != api.DiscardPurged && r.How != api.DiscardOwnerDeleted { // their event has no positions
			untraced[r.Shard] += r.N - r.Prepared
		}
	}
	for _, e := range h.out.Events() {
		if slices.Contains([]event.Kind{event.Deleted, event.Discarded, event.Left, event.Expired}, e.Kind) && e.Lane != PreparedLane {
			untraced[e.Shard] -= int64(e.N)
		}
	}
	for id, n := range unexplained {
		if !id.Internal() && (n != 0 || untraced[id] != 0) {
			h.Fatalf("shard %d: %d messages left without being counted, and %d without an event: %+v", id, n, untraced[id], h.out.Removed)
		}
	}
}
