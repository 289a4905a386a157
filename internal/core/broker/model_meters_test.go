package broker

import (
	"maps"

	"github.com/google/go-cmp/cmp"

	"github.com/opencmq/cmq/internal/cmq"
)

// meter counts what an operation did, in messages and requests, since there were shards and whatever became of them.
func (m *model) meter(call cmq.Call, r *Result, placed []Placed) {
	if m.level < cmq.CountsUse {
		return
	}
	add := func(id cmq.ShardID, more cmq.Counts) {
		c := m.meters[id]
		c.Add(&more)
		m.meters[id] = c
	}
	for _, p := range placed {
		if p.Time == 0 {
			add(p.Shard, cmq.Counts{In: uint64(p.N)})
		}
	}
	done := uint64(0)
	for _, err := range r.Errors {
		if err == nil {
			done++
		}
	}
	if r.Err != nil || r.Index != 0 {
		return
	}
	most := uint64(1) // requests
	if cmq.IsJoined(call) {
		most = cmq.MaxSlots
	}
	switch call.(type) {
	case *cmq.Send, *cmq.Prepare:
		add(r.Shard, cmq.Counts{Requests: min(most, max(1, uint64(r.N)))})
	case *cmq.Publish:
		add(r.Shard, cmq.Counts{Requests: 1, In: uint64(r.N)})
	case *cmq.Receive:
		add(r.Shard, cmq.Counts{Requests: min(most, uint64(len(r.Deliveries))), Out: uint64(len(r.Deliveries))})
	case *cmq.ChangeVisibility, *cmq.GiveUp, *cmq.Decide:
		add(r.Shard, cmq.Counts{Requests: min(1, done)})
	case *cmq.Delete:
		add(r.Shard, cmq.Counts{Requests: min(most, done), Deleted: done})
	}
}

// compareMeters compares the sums of all hours. Records are not taken away, so they have everything.
func (h *history) compareMeters() {
	_, list := h.a.Meters(h.now)
	got := map[cmq.ShardID]cmq.Counts{}
	cmq.ReadMetered(list, func(one *cmq.Metered) {
		c := got[one.Shard]
		c.Add(&one.Counts)
		c.InBytes, c.OutBytes, c.Held = 0, 0, 0 // the model's messages have no length
		got[one.Shard] = c
	})
	none := func(_ cmq.ShardID, c cmq.Counts) bool { return c == cmq.Counts{} }
	maps.DeleteFunc(got, none)
	maps.DeleteFunc(h.m.meters, none)
	if diff := cmp.Diff(h.m.meters, got); diff != "" {
		h.Fatalf("meters (-model +broker):\n%s", diff)
	}
}
