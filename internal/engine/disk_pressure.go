package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// SetSpace implements set.Machine.
func (m *Machine) SetSpace(level set.Space) {
	if level == m.space {
		return
	}
	m.cfg.Logger.Warn("the replica set's free disk space has crossed a threshold; the fields sends and receives say whether the set now accepts those requests", "set", m.cfg.Set, "sends", level < set.SpaceSoft, "receives", level < set.SpaceReserve)
	m.space = level
	if level == set.SpaceOK {
		m.refusedDeliveries = nil
	}
	m.cancelReplicationIfFull()
	m.scheduleForkRelease()
	for _, id := range sortedShards(m.views.byID) {
		if !m.b.Serves(id) { // at most a watch waits there, for the shard to arrive
			continue
		}
		s := m.views.byID[id]
		if !m.diskTooFullFor(api.KindReceive) {
			m.polls.wake(s)
			m.queries.schedule(s)
			continue
		}
		for s.parkedCount() > 0 {
			m.refuseFull(s.waitState.unpark())
		}
	}
}

// diskRefuses reports whether the disks are too full for a request. Whatever adds bodies stops where sends stop, except
// for moved messages, small deliveries, and what is needed to empty the disks. For the shares of a Spread, see
// dropLargeShares.
func (m *Machine) diskRefuses(req api.Request) bool {
	if m.space == set.SpaceOK {
		return false
	}
	switch call := req.Call.(type) {
	case *api.Send:
		if call.RepeatOnly { // a session continues on the set with room; the bodies enter the log all the same
			return m.space >= set.SpaceHard
		}
	case *api.Transfer:
		switch {
		case len(call.Bodies) == 0: // a shard must still say what it has stored, or its sources could not continue
			return false
		case req.Shard.Queue() == api.ReportLedger && !m.fewEntriesAreOpen(req.Shard): // see report_room.go
			return true
		case req.Shard.Queue() == api.SettledLedger: // these records have no bodies, and replace entries that may have one
			return m.space >= set.SpaceReserve
		case req.Shard.Internal(): // records that wait enlarge the snapshots of their source
			return m.space >= set.SpaceHard
		case m.space == set.SpaceSoft:
			// Dead letters and a job's messages leave their source, where they could expire. They may use the space
			// down to the hard threshold.
			return false
		}
		return !m.admitsDelivery(req.Shard, delivery{}, deliveryOf(call.Bodies))
	case *api.ReplayPage:
		if len(call.Bodies) == 0 { // it may end the replay, and so release the messages that fill the disk
			return false
		}
	case *api.ChangeDelay:
		switch {
		case call.Cancel:
			return false
		case len(call.Bodies) > 0: // due messages are released in place instead; see regrouping
			return true
		}
	}
	return m.diskTooFullFor(req.Call.Kind())
}

// diskRefusesCopy reports whether the disks are too full for the changes of a relocation. Final changes, which are
// exported after the handover, go on to the hard threshold, because the unit is unavailable until they are applied.
func (m *Machine) diskRefusesCopy(final bool) bool {
	return m.space >= set.SpaceHard || (m.space == set.SpaceSoft && !final)
}

// lacksRoomForSends reports whether a shard refuses sends because of full disks, here or at its synchronous mirror.
func (m *Machine) lacksRoomForSends(id api.ShardID) bool {
	if m.diskTooFullFor(api.KindSend) {
		return true
	}
	t, mirrored := m.b.Mirror(id)
	return mirrored && m.mirrors.MirrorFull(t.Unit) && m.mirrors.Stalled(t.Unit)
}

// refuseIfFull refuses a call's messages if the disks have filled since the call arrived, and reports whether it did.
// Together, the waiting calls can exceed the reserve, and an entry that a majority cannot store blocks all later deletes.
func (m *Machine) refuseIfFull(c *Call, s *shard) (refused bool) {
	if m.space == set.SpaceOK {
		return false
	}
	switch call := c.req.Call.(type) {
	case *api.Send, *api.Prepare, *api.Publish, *api.Transfer, *api.ReplayPage, *api.ChangeDelay:
		refused = m.diskRefuses(c.req)
	case *api.Spread: // its source repeats it, and dropLargeShares then admits the shares that fit
		_, kept := m.judgeShares(call)
		refused = len(kept) < len(call.Shares)
	}
	if refused {
		s.sends -= int64(c.expected)
		m.refuseFull(c)
		m.dropUnusedView(s)
	}
	return refused
}

// cancelReplicationIfFull is refuseIfFull for the replication requests that wait for an entry. The other site repeats them.
func (m *Machine) cancelReplicationIfFull() {
	for _, c := range slices.Concat(m.queue.priority.calls, m.queue.regular.calls) {
		if c.replicate != nil && c.replicate.HasMessages(m.mirrorIsFull) {
			c.cancelled = true
		}
	}
}

func (m *Machine) refuseFull(c *Call) {
	m.stats.Full.Add(1)
	c.refuse(api.ErrDiskFull)
}
