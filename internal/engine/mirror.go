package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/engine/incoming"
	"github.com/opencmq/cmq/internal/engine/mirroring"
	"github.com/opencmq/cmq/internal/raft/set"
)

// Limits of one reply.
const (
	maxListedMirrors = 2048    // placement units
	stateBytes       = 2 << 20 // bytes of one unit's encoded state
)

// Link is the connection to the other site.
type Link = mirroring.Link

// ReplicationStats sums up the streams of a set's leader.
type ReplicationStats = mirroring.Stats

// ReplicationStats sums up the streams of this replica. The result is zero unless the replica leads.
func (m *Machine) ReplicationStats() ReplicationStats { return m.mirrors.Stats() }

// ReplicationProgress is the part of ReplicationStats that is cheap to compute.
type ReplicationProgress = mirroring.Progress

// ReplicationProgress is like ReplicationStats.
func (m *Machine) ReplicationProgress() ReplicationProgress { return m.mirrors.Progress() }

// proposeMirrorStep queues a step of a mirrored unit for the log, on behalf of mirroring.Sender.
func (m *Machine) proposeMirrorStep(unit api.ShardID, step *api.MirrorControl, done func(refusal *api.Error, err error)) {
	m.enqueue(newCall(api.Request{Shard: unit, Call: step}, resultHandlerFunc(func(r *Result, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(r.Reply.Err, nil)
	})))
}

// mirror handles a step of a switchover or failover, or a query about mirrors.
func (m *Machine) mirror(c *Call, call *api.MirrorControl) {
	switch {
	case call.Step == 0 || call.Step >= api.MirrorStepEnd:
		c.refuse(api.ErrParameters)
	case call.Step == api.MirrorHandOver && m.mirrors.RefusesHandover(c.req.Shard, call.SwitchID):
		c.refuse(api.ErrSiteBehind)
	case call.Step == api.MirrorDegrade && m.mirrors.RefusesDegrade(c.req.Shard):
		c.refuse(api.ErrSiteDown)
	case call.Step.Logged():
		m.enqueue(c)
	case call.Step == api.MirrorAckFailover:
		m.mirrors.AckFailover(func(refusal *api.Error, err error) {
			if err != nil {
				c.finish(nil, err)
				return
			}
			c.refuse(refusal)
		})
	default:
		m.cfg.Read(c.unlessFailed(func() { m.answerMirror(c, call, nil) }))
	}
}

func (m *Machine) answerMirror(c *Call, call *api.MirrorControl, refusal *api.Error) {
	unit, reply := c.req.Shard, api.Reply{Err: refusal}
	switch {
	case refusal != nil:
	case call.Step == api.MirrorList:
		reply.Payload, reply.NextUnit = m.listMirrors(unit)
	case call.Step == api.MirrorReadForkSnapshot:
		reply.Payload, reply.StateSize = partOf(m.b.ForkSnapshot(unit), call.Offset)
	case call.Step == api.MirrorReadDemotedState && m.b.Role(unit) != broker.Demoted:
		reply.Err = api.ErrParameters
	case call.Step == api.MirrorReadDemotedState:
		reply.Payload, reply.StateSize = partOf(m.b.Freeze(unit, m.now).Encode(), call.Offset)
	default:
		reply.Payload = api.Payload(m.mirrors.Status(unit))
	}
	c.finish(&Result{Reply: reply}, nil)
}

// partOf returns up to stateBytes of state from offset on, and the total size.
func partOf(state []byte, offset uint64) (part []byte, size uint64) {
	size = uint64(len(state))
	offset = min(offset, size)
	return state[offset:min(offset+stateBytes, size)], size
}

// listMirrors lists the status of the mirrored units with ids of at least from. next is the id at which to continue, or 0 at the
// end.
func (m *Machine) listMirrors(from api.ShardID) (payload []byte, next api.ShardID) {
	list := []api.MirrorStatus{}
	m.b.Mirrors(from, func(unit api.ShardID) bool {
		if len(list) == maxListedMirrors {
			next = unit
			return false
		}
		list = append(list, m.mirrors.Status(unit))
		return true
	})
	return api.Payload(list), next
}

// replicate handles a replication request for the mirrors on this set. The acks are sent only after the changes are committed and
// applied here, so an ack means that a majority of this set has them on disk. A request that only reads needs no log entry
// and is answered after a linearizable read.
func (m *Machine) replicate(c *Call, call *api.Replicate) {
	req, ok := incoming.ParseMirrorRequest(call.Batches)
	// The site's metadata gets a new level a moment before its sets. The sender repeats a request that is refused.
	ok = ok && (!req.SharesMessages() || m.b.Level() >= api.FeatureSharedBodiesInSet)
	if ok && req.HasMessages(m.mirrorIsFull) {
		m.stats.Full.Add(1)
		req.RefuseMessages(m.mirrorIsFull)
	}
	switch {
	case !ok:
		c.refuse(api.ErrParameters)
	case !req.OnlyReads():
		c.replicate = req
		m.enqueue(c)
	default:
		m.cfg.Read(c.unlessFailed(func() { m.completeReplicate(c, req) }))
	}
}

// mirrorIsFull reports whether the disks are too full for the messages of a unit's mirror. The soft threshold does not
// count, because the deletes that free space arrive after these messages.
func (m *Machine) mirrorIsFull(unit api.ShardID) bool {
	if m.space == set.SpaceHard {
		return !m.mirrors.AwaitsEndOfWait(unit)
	}
	return m.space > set.SpaceHard
}

// completeReplicate answers a replication request with the acks of its mirrors.
func (m *Machine) completeReplicate(c *Call, req *incoming.MirrorRequest) {
	acks := req.Acks(m.b, m.out.Results, m.narrowLimit())
	decodes := m.decodings.started && c.replicate != nil // otherwise the request had no entry
	m.listings.addRanges(req, acks, func() {
		m.decodings.answer(c, &Result{Reply: api.Reply{Payload: acks.Encode()}}, decodes)
	})
}
