package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// workCounter counts the work that clients have requested since the last TakeWork.
type workCounter struct {
	byShard   map[api.ShardID]api.Work
	forwarded map[api.Forwarding]api.Work // since the last TakeForwarded
}

// count adds a request to the work counters of its shard, see TakeWork.
func (wc *workCounter) count(c *Call) {
	wc.countForwarded(c)
	if spread, ok := c.req.Call.(*api.Spread); ok {
		for i := range spread.Shares {
			share := &spread.Shares[i]
			wc.add(share.Shard, api.Work{Requests: 1, Stored: int64(len(share.Indexes)), Bytes: int64(c.size / len(spread.Shares))})
		}
		return
	}
	w := api.Work{Requests: 1, Stored: int64(len(api.BodiesIn(c.req.Call))), Bytes: int64(c.size)}
	if handles := api.HandlesIn(c.req.Call); handles != nil {
		w.Handles = int64(len(*handles))
	}
	if publish, ok := c.req.Call.(*api.Publish); ok {
		w.Unchanged = countUnchanged(publish)
	}
	wc.add(c.req.Shard, w)
}

// countUnchanged returns api.Work.Unchanged. Package destination converts a message for a raw subscription if it has a
// text for each protocol, if it lacks api.SharedCopy, or if it must lose its keys.
func countUnchanged(publish *api.Publish) (n int64) {
	if publish.Deduplicates() {
		return 0
	}
	for _, attributes := range publish.Attributes {
		if _, structured, isCopy := attributes.Scan(); isCopy && !structured {
			n++
		}
	}
	return n
}

func (wc *workCounter) add(id api.ShardID, w api.Work) {
	if wc.byShard == nil {
		wc.byShard = map[api.ShardID]api.Work{}
	}
	wc.byShard[id] = wc.byShard[id].Plus(w)
}

// countForwarded counts the messages that subscriptions deliver to queues. It omits those that a queue would have to
// copy even on the set of the topic, because they have a delay or a group.
func (wc *workCounter) countForwarded(c *Call) {
	switch call := c.req.Call.(type) {
	case *api.Move:
		w := api.Work{Stored: int64(len(call.IDs))}
		for _, size := range call.Sizes {
			w.Bytes += int64(size)
		}
		wc.addForwarded(api.Forwarding{From: call.From, To: c.req.Shard}, w)
	case *api.Spread:
		grouped := func(a api.PackedAttributes) bool { return a.Hashes().Group != 0 }
		if call.Delay != 0 || len(call.Bodies) == 0 || slices.ContainsFunc(call.Attributes, grouped) {
			return
		}
		all := deliveryOf(call.Bodies)
		for i := range call.Shares {
			share := &call.Shares[i]
			n := int64(len(share.Indexes))
			w := api.Work{Stored: n, Bytes: all.bytes * n / all.messages}
			wc.addForwarded(api.Forwarding{From: share.From, To: share.Shard}, w)
		}
	}
}

func (wc *workCounter) addForwarded(f api.Forwarding, w api.Work) {
	if wc.forwarded == nil {
		wc.forwarded = map[api.Forwarding]api.Work{}
	}
	wc.forwarded[f] = wc.forwarded[f].Plus(w)
}

// TakeForwarded returns the messages and bytes that subscriptions have delivered to this leader's queues since the last
// call; see countForwarded. The caller owns the map.
func (m *Machine) TakeForwarded() map[api.Forwarding]api.Work {
	forwarded := m.work.forwarded
	m.work.forwarded = nil
	return forwarded
}

// TakeWork returns the work requested from this replica as leader since the last call, by shard. The caller owns the map.
func (m *Machine) TakeWork() map[api.ShardID]api.Work {
	work := m.work.byShard
	m.work.byShard = make(map[api.ShardID]api.Work, len(work))
	return work
}

// MessageCount returns how many messages of a shard are ready, locked or delayed.
func (m *Machine) MessageCount(id api.ShardID) int64 {
	st, _ := m.b.Status(id, max(m.now, m.b.Time()))
	return st.Active + st.Inactive + st.Delayed
}

// HeldBytes estimates the size of a shard's messages in any state.
func (m *Machine) HeldBytes(id api.ShardID) int64 {
	return m.b.Holding(id, max(m.now, m.b.Time())).Bytes
}
