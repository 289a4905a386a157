package trace

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// Findings holds one set's raw events for a message. They are not yet a trace, because an event's meaning depends on earlier events,
// and those are in another set if the shard was relocated.
type Findings struct {
	Events []MessageEvent `json:"Facts"` // in log order
	Now    int64          // see Query

	Incomplete, Unrecorded bool // see api.Trace
}

// MessageEvent is an event of one message.
type MessageEvent struct {
	event.Event
	Time  int64
	Nodes []api.NodeID `json:",omitempty"` // nodes that have its entry; set if the event gives the message a position

	OtherSite bool `json:"-"` // set by Interleave
}

func (f *MessageEvent) position() position { return position{f.Shard, f.Lane, f.Seq} }

// Build builds a message's trace from the findings of all sets. The steps are grouped by shard, and in order within each shard.
func Build(sets ...Findings) api.Trace { return BuildCopy(nil, sets...) }

// BuildCopy is Build for one copy of a published message; see eventsOfCopy. If isOrigin is nil, the trace has all copies.
func BuildCopy(isOrigin func(api.ShardID) bool, sets ...Findings) api.Trace {
	var all []datedEvent
	s := newBuilder()
	for _, set := range sets {
		for i := range set.Events {
			all = append(all, datedEvent{&set.Events[i], set.Now})
		}
		s.incomplete, s.unrecorded = s.incomplete || set.Incomplete, s.unrecorded || set.Unrecorded
	}
	slices.SortStableFunc(all, func(a, b datedEvent) int { return compareEvents(a.MessageEvent, b.MessageEvent) })
	if isOrigin != nil {
		all = eventsOfCopy(all, isOrigin)
	}
	for _, f := range all {
		s.add(f.MessageEvent, f.now)
	}
	return s.finish()
}

// filter selects the events of one message from all events of a set.
type filter struct {
	*Query
	found  Findings
	shards map[api.ShardID]*shardPositions
	keys   []key // the keys under which the message's events are listed
	limit  int   // number of events at which thinOut runs
}

// shardPositions holds the positions that the message has had in one shard.
type shardPositions struct {
	list    []position
	stored  []api.MsgID // the entries and slots that store it, if its id does not name them; see event.Event.SetSlot
	cleared bool        // the message's latest event in this shard is that the shard was cleared
}

func newFilter(q *Query) *filter {
	return &filter{Query: q, found: Findings{Now: q.Now}, shards: make(map[api.ShardID]*shardPositions), keys: []key{idKey(q.ID)}, limit: maxSteps}
}

// add examines the next event, which may be about any messages.
func (s *filter) add(r *record) {
	switch in := s.shards[r.Shard]; {
	case r.Kind.Places():
		if i := uint64(s.ID - r.ID); i < r.N {
			s.place(r, position{r.Shard, r.Lane, r.Seq + i})
		}
		if r.Kind == event.Folded && in != nil {
			for _, id := range in.stored {
				if i := uint64(id - r.ID); i < r.N {
					s.place(r, position{r.Shard, r.Lane, r.Seq + i})
				}
			}
		}
	case in == nil:
	case r.Kind != event.Cleared:
		for _, p := range in.list {
			if p.lane == r.Lane && p.seq-r.Seq < r.N {
				s.appendEvent(r, p.seq)
			}
		}
	case !in.cleared:
		s.appendEvent(r, 0)
	}
}

// place starts tracking a further position of the message.
func (s *filter) place(r *record, p position) {
	if s.shards[p.shard] == nil {
		s.shards[p.shard] = new(shardPositions)
	}
	in := s.shards[p.shard]
	in.cleared = false
	if !slices.Contains(in.list, p) { // a shard that returns to this set keeps its positions
		in.list, s.keys = append(in.list, p), p.appendKeys(s.keys)
	}
	if slot, ok := r.Slot(); ok {
		id := api.NewMsgID(s.Set, r.index, slot)
		in.stored, s.keys = append(in.stored, id), append(s.keys, idKey(id))
	}
	if r.Kind != event.Relocated { // a relocation does not change the message, and the copy may never take over
		s.appendEvent(r, p.seq)
	}
}

func (s *filter) appendEvent(r *record, seq uint64) {
	f := MessageEvent{Event: r.Event, Time: r.time}
	f.Seq, f.N = seq, 1
	if r.Kind.Places() {
		f.ID, f.Nodes, f.Count = s.ID, s.Nodes(r.index), 0
	}
	if len(s.found.Events) == s.limit {
		s.thinOut()
	}
	s.found.Events, s.shards[r.Shard].cleared = append(s.found.Events, f), r.Kind == event.Cleared
}

// thinOut drops events from the middle of the list. It keeps those that determine the message's positions and its state in each.
func (s *filter) thinOut() {
	events, last := s.found.Events, make(map[position]int)
	for i := range events {
		if events[i].Kind != event.Cleared && events[i].Kind != event.HandlerFailed {
			last[events[i].position()] = i
		}
	}
	kept := events[:maxSteps/2]
	for i := len(kept); i < len(events); i++ {
		if f := &events[i]; i >= len(events)-maxSteps/4 || f.Kind.Places() || f.Kind == event.Cleared || last[f.position()] == i {
			kept = append(kept, *f)
		}
	}
	s.found.Events, s.found.Incomplete, s.limit = kept, true, len(kept)+maxSteps/4
}
