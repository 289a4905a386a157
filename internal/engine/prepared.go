package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// maxListed limits the prepared messages in one reply, because each one's record has to be read.
const maxListed = 64

// listPrepared answers a request to list the prepared messages of a shard.
func (m *Machine) listPrepared(c *Call, ask *api.ListPrepared) {
	m.cfg.Read(func(err error) {
		switch {
		case err != nil:
			c.finish(nil, err)
		case !m.b.Serves(c.req.Shard):
			c.refuse(m.b.WhyNotServed(c.req.Shard))
		default:
			list := m.b.ListPrepared(c.req.Shard, m.now, ask.After, ask.Undecided, min(ask.Max, maxListed))
			if m.sharedLevel() < api.FeatureTransactionOutcomes { // another node or site could not read the reply
				for i := range list {
					list[i].Unasked = false
				}
			}
			c.finish(&Result{Reply: api.Reply{Prepared: list}, hasPrepared: len(list) > 0, displayClock: m.displayClockOf(c.req.Shard)}, nil)
		}
	})
}

// Undecided is the number of a shard's undecided messages; see api.Prepared.Undecided.
type Undecided struct {
	Shard    api.ShardID
	Messages int64
}

// Undecided lists up to max shards that have undecided messages, with the highest counts first. Only the leader has this
// information.
func (m *Machine) Undecided(max int) (list []Undecided) {
	for _, id := range sortedShards(m.views.byID) {
		if n := m.views.byID[id].undecided(); n > 0 {
			list = append(list, Undecided{id, n})
		}
	}
	slices.SortStableFunc(list, func(a, b Undecided) int { return int(b.Messages - a.Messages) })
	return list[:min(max, len(list))]
}
