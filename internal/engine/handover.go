package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/engine/incoming"
	"github.com/opencmq/cmq/internal/raft/set"
)

// misdirected returns the refusal for a request that belongs to another set or shard, or nil. This early check only saves a log
// entry. Safety does not depend on it, because the broker checks ownership again when it applies the entry.
func (m *Machine) misdirected(req api.Request) *api.Error {
	switch req.Call.(type) {
	case *api.Handover, *api.Export, *api.Follow, *api.MirrorControl, *api.Replicate, *api.DropShard, *api.ReadForReport, *api.ReadTrace:
		return nil
	case *api.Receive, *api.Watch: // may still take the messages that are here, even with an outdated layout
	default:
		if m.b.Outdated(req.Shard, req.Epoch) {
			return api.ErrSealed
		}
	}
	return m.b.Refuses(req.Shard, req.Call)
}

// refuseIfSealed refuses a client's messages if their shard was sealed while they waited for an entry, and reports
// whether it did. Apply would refuse them too, but replicating them delays the next step of the relocation.
func (m *Machine) refuseIfSealed(c *Call, s *shard) bool {
	if kind := c.req.Call.Kind(); !m.b.HasOwnerships() || (kind != api.KindSend && kind != api.KindPrepare) {
		return false
	}
	refusal := m.b.Refuses(s.id, c.req.Call)
	if refusal == nil || !refusal.Is(api.ErrSealed) {
		return false
	}
	s.sends -= int64(c.expected)
	c.refuse(refusal)
	return true
}

// handover handles a step of a relocation. A set that is short of disk space accepts no new unit, but continues relocations that
// have already begun here.
func (m *Machine) handover(c *Call, call *api.Handover) {
	arrives := call.Step == api.StepOpen || call.Step == api.StepPrepareCopy
	switch {
	case call.Step == 0 || call.Step >= api.StepEnd:
		c.refuse(api.ErrParameters)
	case call.Step == api.StepCleanUp && m.mirrors.StillReplies(c.req.Shard):
		c.finish(nil, api.ErrBusy)
	case arrives && m.space >= set.SpaceSoft && !m.b.Begun(c.req.Shard, call.Epoch) && !m.b.Serves(c.req.Shard):
		m.refuseFull(c)
	default:
		m.enqueue(c)
	}
}

// completeHandover answers a relocation step with the data that the next step needs. For example, sealing returns the deduplication
// state for the child shards, and preparing a copy returns the lane ends that the copy already has.
func (m *Machine) completeHandover(c *Call, call *api.Handover, r *broker.Result) {
	id, reply := c.req.Shard, api.Reply{Err: r.Err, Progress: api.Progress(r.Number)}
	if r.Err == nil && reply.Progress != api.ProgressObsolete {
		switch call.Step {
		case api.StepSeal:
			reply.Payload = m.b.DedupState(id)
		case api.StepRetire:
			reply.Floor = m.b.Floor(id)
			if discards, _ := m.b.Discards(id, m.now); discards.Total() > 0 {
				reply.Payload = api.Payload(discards)
			}
		case api.StepPrepareCopy:
			reply.Copy = m.b.Since(id)
			if !m.b.Serves(id) {
				reply.LaneEnds = m.b.LaneEnds(id, call.FromShard, call.FromLane, m.cfg.pageRanges())
			}
		}
	}
	m.forgetView(id)
	c.finish(&Result{Reply: reply}, nil)
}

// forgetView drops the leader's view of a shard that is not served here. Any request for a shard creates such a view.
func (m *Machine) forgetView(id api.ShardID) {
	if !m.b.Serves(id) {
		m.dropView(id, api.ErrMoved)
	}
}

// redirectError returns the error for calls that were waiting at a shard when its ownership changed. It tells the router whether to
// look at the other site or on another set.
func (m *Machine) redirectError(id api.ShardID) *api.Error {
	if why := m.b.WhyNotServed(id); why != nil && why.Is(api.ErrOtherSite) {
		return api.ErrOtherSite
	}
	return api.ErrMoved
}

// afterRelocation ends the calls that wait at shards which the last entry has handed over or sealed, and starts serving the shards
// that have arrived.
func (m *Machine) afterRelocation() {
	for _, id := range m.out.Departed {
		m.polls.release(func(h heldReply) bool { return h.call.req.Shard == id }) // while their messages can be read
		m.dropView(id, m.redirectError(id))
	}
	for _, id := range m.out.Arrived {
		m.dropView(id, m.redirectError(id))
		if m.b.Serves(id) {
			m.serviceShard(id)
		}
	}
	for _, id := range m.out.Sealed {
		if s := m.views.byID[id]; s != nil {
			m.polls.endOutdated(s)
		}
	}
	for _, id := range m.out.Diverged {
		m.cfg.Logger.Error("the copy of a queue or topic differs from its source; copying it again", "set", m.cfg.Set, "shard", id)
	}
}

// follow handles changes for the copy of a unit.
func (m *Machine) follow(c *Call, call *api.Follow) {
	f, ok := incoming.ParseFeedBatch(c.req.Shard, call.Changes)
	switch {
	case !ok:
		c.refuse(api.ErrParameters)
	case m.diskRefusesCopy(f.Final):
		m.refuseFull(c)
	case f.Empty():
		c.finish(&Result{Reply: api.Reply{Progress: api.ProgressReversible}}, nil)
	default:
		c.follow = f
		m.enqueue(c)
	}
}

// completeFollow reports the progress of the relocation. It refuses the call if the copy did not apply all of its changes.
func (m *Machine) completeFollow(c *Call) {
	progress, applied := c.follow.Progress(m.b)
	if !applied {
		c.refuse(api.ErrParameters)
		return
	}
	m.decodings.answer(c, &Result{Reply: api.Reply{Progress: progress}}, m.decodings.started)
}
