package hosting

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/segment"
)

// membershipPollInterval is how often a leader checks the progress of a membership change.
const membershipPollInterval = 100 * time.Millisecond

// reconcileMembers runs for each local replica. While the replica leads, it changes the set's members to those that the controller
// wants. When the set no longer includes this node, it removes the replica.
func (m *Manager) reconcileMembers(h *Replica) {
	recoveryChecked := false
	for h.ctx.Err() == nil {
		news, led, wait := m.cfg.Meta.Changed(), h.Host.Changed(), time.Hour
		switch s := m.cfg.Meta.Table().Set(h.ID); {
		case s != nil && s.Wanted != nil && h.Host.Status().Leading:
			wait = membershipPollInterval
			if err := m.changeMembers(h); err != nil {
				m.cfg.Logger.Debug("the members of a set could not be changed yet", "set", h.ID, "err", err)
			}
		case s != nil && len(s.Replicas) > 1 && len(h.replicas) == 1 && h.Host.Status().Leading && !recoveryChecked:
			err := m.reportRecovery(h)
			wait, recoveryChecked = controller.MaxBackoff, err == nil
		case m.cfg.Meta.Table().ReplicaRemoved(h.ID, m.cfg.Self):
			wait = controller.MaxBackoff
			if m.dropReplica(h) {
				return
			}
		}
		timer := m.cfg.Clock.NewTimer(wait)
		select {
		case <-h.ctx.Done():
		case <-news:
		case <-led:
		case <-timer.C():
		}
		timer.Stop()
	}
}

// changeMembers passes the wanted members to the leading replica, and reports to the controller once the set has them. It
// synchronizes the metadata on every call, because an outdated list of wanted members would undo later changes.
func (m *Manager) changeMembers(h *Replica) error {
	ctx, cancel := clock.WithTimeout(h.ctx, m.cfg.Clock, controller.CallTimeout)
	defer cancel()
	if err := m.cfg.Meta.Sync(ctx); err != nil {
		return err
	}
	s := m.cfg.Meta.Table().Set(h.ID)
	if s == nil || s.Wanted == nil {
		return nil
	}
	forced := slices.DeleteFunc(slices.Clone(s.Replicas), func(id api.NodeID) bool {
		state := m.cfg.Meta.Table().StateOf(id)
		return !state.Draining || !state.Force
	})
	members, err := h.readMembers(ctx, func() {
		h.Raft.SetTargetMembers(s.Wanted)
		h.Raft.SetExpendable(forced)
	})
	if err != nil || members.Changing || !slices.Equal(members.Voters, slices.Sorted(slices.Values(s.Wanted))) {
		return err
	}
	m.cfg.Logger.Info("the membership change of a set is complete", "set", h.ID, "nodes", members.Voters)
	err = m.cfg.Meta.Change(ctx, &meta.ReportVoters{Set: h.ID, Index: members.Index, Voters: members.Voters})
	if err == nil {
		m.maybeTransferLeadership(h)
	}
	return err
}

// reportRecovery tells the controller if cmq recover has made this replica the only voter, so that the set gets new
// replicas. The command cannot write that into a set 0 that has kept its majority.
func (m *Manager) reportRecovery(h *Replica) error {
	ctx, cancel := clock.WithTimeout(h.ctx, m.cfg.Clock, controller.CallTimeout)
	defer cancel()
	listed := m.cfg.Meta.Table().Set(h.ID).Replicas // read first, so that the voters are at least as new
	members, err := h.readMembers(ctx, func() {})
	if err != nil || len(members.Voters) > 1 || len(listed) == 1 {
		return err
	}
	return m.cfg.Meta.Change(ctx, &meta.SetReplicas{Set: h.ID, Expected: listed, Wanted: members.Voters})
}

// readMembers calls first on the loop of a leading replica, and then reads the membership linearizably.
func (h *Replica) readMembers(ctx context.Context, first func()) (set.Members, error) {
	type answer struct {
		set.Members
		err error
	}
	answers := make(chan answer, 1)
	running := h.Host.Exec(func(set.Now) {
		first()
		h.Raft.Members(func(members set.Members, err error) { answers <- answer{members, err} })
	})
	if !running {
		return set.Members{}, api.ErrStopping
	}
	select {
	case a := <-answers:
		return a.Members, a.err
	case <-ctx.Done():
		return set.Members{}, ctx.Err()
	}
}

// dropReplica removes the replica if the current metadata confirms that the set no longer includes this node. It reports whether it
// removed the replica.
func (m *Manager) dropReplica(h *Replica) bool {
	ctx, cancel := clock.WithTimeout(h.ctx, m.cfg.Clock, controller.CallTimeout)
	defer cancel()
	if m.cfg.Meta.Sync(ctx) != nil || !m.cfg.Meta.Table().ReplicaRemoved(h.ID, m.cfg.Self) {
		return false
	}
	if m.cfg.Meta.Table().Dropped(h.ID) && !h.holdsNoShards() {
		m.cfg.Logger.Error("the cluster cancelled the creation of a set, but this node has queues in that set; its replica is kept", "set", h.ID,
			"dir", m.setDir(h.ID))
		return false
	}
	m.hostingMu <- struct{}{}
	defer func() { <-m.hostingMu }()
	m.cfg.Logger.Info("this node is no longer a member of a set; its replica is removed", "set", h.ID)
	m.cfg.Replicas.remove(h)
	h.cancel()
	h.Host.Stop(h.ctx) // the context has ended, so the replica does not wait for a leadership transfer
	h.work.Wait()
	voted := h.Store.Log().HardState()
	if err := h.Store.Close(); err != nil {
		m.cfg.Logger.Warn("a removed replica could not be closed cleanly", "set", h.ID, "err", err)
	}
	if err := m.removeReplica(h.ID, voted); err != nil {
		m.cfg.Logger.Error("an obsolete replica could not be removed; the node retries at its next start", "set", h.ID, "err", err)
	}
	return true
}

// removeReplica deletes the directory of a closed replica. It first records the replica's last vote in the node's identity, so that
// a later replica of the set on this node cannot vote twice in one term. After a crash, the next start finds either the unchanged
// directory or a renamed leftover, which it ignores and deletes.
func (m *Manager) removeReplica(id api.SetID, voted segment.HardState) error {
	err := m.cfg.Identity.Update(func(identity *datadir.Identity) bool {
		identity.Sets = slices.DeleteFunc(slices.Clone(identity.Sets), func(o datadir.HeldReplica) bool { return o.Set == id })
		identity.Left = slices.DeleteFunc(slices.Clone(identity.Left), func(o datadir.RemovedReplica) bool { return o.Set == id })
		identity.Left = append(identity.Left, datadir.RemovedReplica{Set: id, Term: voted.Term, Vote: api.NodeID(voted.Vote)})
		return true
	})
	if err != nil {
		return err
	}
	m.removeTraces(id)
	if err := store.MarkForRemoval(m.cfg.FS, m.setDir(id)); err != nil {
		return err
	}
	m.RemoveLeftovers()
	return nil
}

// previousVote returns the last term and vote of a replica of the set that this node has removed, or zero if there was none.
func (m *Manager) previousVote(id api.SetID) segment.HardState {
	for _, l := range m.cfg.Identity.Load().Left {
		if l.Set == id {
			return segment.HardState{Term: l.Term, Vote: uint64(l.Vote)}
		}
	}
	return segment.HardState{}
}

// RemoveLeftovers deletes the directories of removed replicas in the background, slowly enough not to delay the log writes of the
// other replicas.
func (m *Manager) RemoveLeftovers() {
	m.cfg.Go(func() {
		names, err := m.cfg.FS.ReadDir(m.cfg.DataDir)
		for _, name := range names {
			if id, ok := datadir.SetOf(strings.TrimSuffix(name, store.LeftSuffix)); ok && strings.HasSuffix(name, store.LeftSuffix) {
				if err = store.RemoveDir(m.cfg.FS, m.setDir(id)+store.LeftSuffix, m.throttleRemoval); err != nil {
					break
				}
			}
		}
		if err != nil && m.cfg.Context.Err() == nil {
			m.cfg.Logger.Warn("the remaining files of an obsolete replica could not be removed; the node retries at its next start", "err", err)
		}
	})
}

// throttleRemoval pauses between two steps of a deletion.
func (m *Manager) throttleRemoval() error {
	return clock.Sleep(m.cfg.Context, m.cfg.Clock, 4*time.Millisecond)
}
