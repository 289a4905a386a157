package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// purgeLanes is the number of lanes that one attempt at a deferred purge empties or reads. It bounds the entry's size.
const purgeLanes = 16384

// addDeferredPurge adds to the entry the purge that new attributes announce; see api.ShardAttributes.PurgedBefore. It
// goes by send times instead of clearing the shard, because a set that was only cut off may have acknowledged
// messages since the purge.
//
// The shard gets the attributes only with the last part of the purge, so the call is repeated until that is done. later
// means that the call now waits for references.
func (m *Machine) addDeferredPurge(c *Call, call *api.SetShard, s *shard) (refusal *api.Error, later bool) {
	a, version, _ := m.b.Attributes(s.id)
	if !m.b.Serves(s.id) || call.Version <= version || call.Attributes.PurgedBefore <= a.PurgedBefore {
		return nil, false
	}
	before, l := m.b.DisplayClockOf(s.id).Since(call.Attributes.PurgedBefore), m.refs.lookup()
	var marks []command.LaneWatermarks
	m.b.LanesFrom(s.id, 0, func(lane broker.LaneInfo) bool {
		if lane.Low >= lane.Tail {
			return true
		}
		low := min(l.seqAt(msgindex.Key{Shard: uint64(s.id), Lane: lane.Lane}, before, lane.Tail), lane.Tail)
		if low > lane.Low {
			marks = append(marks, command.LaneWatermarks{Lane: lane.Lane, Low: low, Floor: lane.Floor, Age: lane.Age})
		}
		return len(marks) < purgeLanes
	})
	if len(marks) > 0 {
		by := api.Caller("").WithRemoval(api.DiscardPurged)
		m.expiry.builder.Add(command.Op{Shard: s.id, Call: &command.Expire{Watermarks: marks}, By: by})
	}
	switch {
	case !l.exact && m.mayWaitForRefs(c):
		m.await(c, s, l)
		return nil, true
	case !l.exact || len(marks) == purgeLanes:
		return api.ErrThrottled, false
	}
	return nil, false
}
