package broker

import (
	"maps"

	"github.com/google/go-cmp/cmp"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// meter adds an operation's messages and requests to the totals, which include shards that no longer exist.
func (m *model) meter(call api.Call, r *Result, placed []Placed) {
	if m.level < featureUsageMetering {
		return
	}
	add := func(id api.ShardID, more api.Counts) {
		c := m.meters[id]
		c.Add(&more)
		m.meters[id] = c
	}
	for _, p := range placed {
		if p.Time == 0 {
			add(p.Shard, api.Counts{In: uint64(p.N)})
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
	maxCount := uint64(1) // requests
	if api.IsJoined(call) {
		maxCount = api.MaxSlots
	}
	switch call.(type) {
	case *api.Send, *api.Prepare:
		add(r.Shard, api.Counts{Requests: min(maxCount, max(1, uint64(r.N)))})
	case *api.Publish:
		add(r.Shard, api.Counts{Requests: 1, In: uint64(r.N)})
	case *api.Receive:
		add(r.Shard, api.Counts{Requests: min(maxCount, uint64(len(r.Deliveries))), Out: uint64(len(r.Deliveries))})
	case *api.ChangeVisibility, *api.DeadLetterNow, *api.Decide, *command.Fail:
		add(r.Shard, api.Counts{Requests: min(1, done)})
	case *api.Delete:
		add(r.Shard, api.Counts{Requests: min(maxCount, done), Deleted: done})
	}
}

// compareMeters compares the totals of all hours. The test never removes records, so they are complete.
func (h *history) compareMeters() {
	_, list := h.a.Meters(h.now)
	got := map[api.ShardID]api.Counts{}
	api.ReadMetered(list, func(one *api.Metered) {
		c := got[one.Shard]
		c.Add(&one.Counts)
		c.InBytes, c.OutBytes, c.ByteSeconds = 0, 0, 0 // the model's messages have no length
		got[one.Shard] = c
	})
	none := func(_ api.ShardID, c api.Counts) bool { return c == api.Counts{} }
	maps.DeleteFunc(got, none)
	maps.DeleteFunc(h.m.meters, none)
	if diff := cmp.Diff(h.m.meters, got); diff != "" {
		h.Fatalf("meters (-model +broker):\n%s", diff)
	}
}
