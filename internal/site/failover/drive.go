package failover

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
)

// HasUrgentWork reports whether the site record calls for Drive to run more often than usual.
func HasUrgentWork(s *api.Sites) bool {
	return s.Switch.InProgress() || peerFailoverUnacked(s) || localFailoverUnacked(s) || s.Standalone
}

// Drive does the work that the site record calls for. It carries out the switch in progress, acknowledges the peer's failovers, and
// records that the peer is reachable again.
//
// The leader of set 0 calls it whenever the record changes, and several times per LeaseDuration. It is safe to interrupt Drive at
// any point, and to run it while a deposed leader is still running it.
func Drive(ctx context.Context, c Cluster) error {
	t, err := c.Table(ctx)
	if err != nil || !t.Sites().Linked() || t.Sites().WentBack() {
		return err
	}
	switch s := t.Sites().Switch; {
	case !s.InProgress():
		err = cancelInterruptedUnlink(ctx, c, t.Sites())
	case s.Forced:
		err = runFailover(ctx, c, t)
	default:
		err = runSwitchover(ctx, c, s)
	}
	if errors.Is(err, errSwitchEnded) {
		err = nil
	}
	return errors.Join(err, syncWithPeer(ctx, c))
}

// syncWithPeer asks the peer for its state and acts on the response. It reads the site record first, so that the response is not
// older than any failover in the record.
func syncWithPeer(ctx context.Context, c Cluster) error {
	t, err := linkedTable(ctx, c)
	if err != nil {
		return err
	}
	was := t.Sites()
	peer, err := c.AskPeer(ctx, PeerRequest{})
	if err != nil {
		return nil // nothing can be done until the peer is back
	}
	if err := recordPeerState(ctx, c, was, peer); err != nil {
		return err
	}
	// Step A7. Acknowledging lifts the fence, so it must wait until the peer's failover has ended: before that, the peer may still
	// promote a unit that the sets here have already checked. It also waits for a committed failover of this site.
	forced := laterSwitch(peer.Failover, was.PeerFailover)
	if forced.ID() <= was.FailoverAcked || peer.Failover.InProgress() || failoverCommitted(was) {
		if forced.ID() <= was.FailoverAcked && !HasUrgentWork(was) && !peer.Switch.InProgress() {
			err = handOverAddedShards(ctx, c, t)
		}
		return errors.Join(err, recordSyncStateKnown(ctx, c, t))
	}
	return ackFailover(ctx, c, t, forced)
}

// mayDegradeUnilaterally reports whether units at this site may degrade without telling their mirrors first. That is so while the
// site is standalone or has an unacknowledged failover.
func mayDegradeUnilaterally(s *api.Sites) bool { return s.Standalone || localFailoverUnacked(s) }

// recordSyncStateKnown clears Sites.SyncStateUnknown once every mirror at the peer knows whether its active unit is degraded. From
// then on this site's leases allow the peer to fail over without a witness or a confirmation.
func recordSyncStateKnown(ctx context.Context, c Cluster, t Table) error {
	was := t.Sites()
	if !was.SyncStateUnknown || mayDegradeUnilaterally(was) {
		return nil
	}
	_ = c.SyncFences(ctx) // a leader that misses this reports MayDegrade in the survey
	all, err := survey(ctx, c, t, &api.Switch{})
	if err != nil || len(all.filter(unitStatus.syncStateUnknown)) > 0 {
		return err
	}
	return updateSites(ctx, c, "", func(s *api.Sites) error {
		// The survey is valid only for the record that it began with.
		if s.Revision != was.Revision {
			return errNoChange
		}
		s.SyncStateUnknown = false
		return nil
	})
}

// recordPeerState copies into the site record what the peer's response adds: its newest failover, its acknowledgement of this site's
// failover, the end of standalone mode, and the removal of the witness.
func recordPeerState(ctx context.Context, c Cluster, was *api.Sites, peer PeerResponse) error {
	update := func(s *api.Sites) error {
		before := *s
		s.FailoverAckedByPeer = max(s.FailoverAckedByPeer, peer.FailoverAcked)
		if peer.Failover.ID() > s.FailoverAcked {
			s.PeerFailover = laterSwitch(s.PeerFailover, peer.Failover)
		}
		if was.Standalone && !localFailoverUnacked(s) {
			s.Standalone = false
		}
		s.SyncStateUnknown = s.SyncStateUnknown || mayDegradeUnilaterally(&before) && !mayDegradeUnilaterally(s)
		// A witness gets past the joining stage here only if the peer had it too. If the peer no longer has it, it was removed
		// there.
		if w := was.WitnessState; w.Stage != api.WitnessJoining && w.ID != peer.WitnessID && w.ID == s.WitnessState.ID && !s.Switch.InProgress() {
			s.Witness, s.WitnessState = "", api.WitnessState{}
		}
		if s.FailoverAckedByPeer == before.FailoverAckedByPeer && s.PeerFailover == before.PeerFailover &&
			s.Standalone == before.Standalone && s.Witness == before.Witness {
			return errNoChange
		}
		return nil
	}
	if errors.Is(update(new(*was)), errNoChange) {
		return nil
	}
	return updateLink(ctx, c, was, "", update)
}

// ackFailover acknowledges a failover of the peer, which has ended. Every set first asks all its mirrors for their failover epoch
// and demotes the units that the peer has promoted. Only then is Sites.FailoverAcked raised, which lifts the fence. So each covered
// unit is either fenced or demoted at all times.
//
// A unit that is being relocated may be on neither of its two sets when they are asked. So the pass counts only if no relocation ran
// during it.
func ackFailover(ctx context.Context, c Cluster, before Table, forced *api.Switch) error {
	if err := handOverEmptyTopics(ctx, c, before, forced); err != nil {
		return err
	}
	if err := doAll(ctx, c, toAllSets(before, api.MirrorControl{Step: api.MirrorAckFailover, SwitchID: forced.SwitchID})); err != nil {
		return err
	}
	after, err := linkedTable(ctx, c)
	if err != nil {
		return err
	}
	if len(before.Relocations())+len(after.Relocations()) > 0 || lastRelocation(before) != lastRelocation(after) {
		return errors.New("a queue or topic is being moved")
	}
	// Every promoted unit is demoted in its set's log now, and that survives restarts and changes of leader. The fence may be lifted.
	return updateLink(ctx, c, before.Sites(), "", func(s *api.Sites) error {
		s.FailoverAcked = max(s.FailoverAcked, forced.SwitchID)
		return nil
	})
}

// handOverEmptyTopics deals with covered units that no set knows yet. They could not be demoted, and would be created as active here
// after the fence is lifted. It hands over the empty topics, and fails while other units are still being created or relocated.
func handOverEmptyTopics(ctx context.Context, c Cluster, t Table, forced *api.Switch) error {
	all, err := survey(ctx, c, t, forced)
	if err != nil {
		return err
	}
	if pending := all.aboutToBeActive(t.Site()).describe("these queues or topics are still being created or moved: %s"); pending != "" {
		return errors.New(pending)
	}
	var steps []Step
	for _, f := range all {
		if f.emptyTopic() && f.Policy.Home == t.Site() {
			steps = append(steps, unitStep(f.Unit, api.MirrorControl{Step: api.MirrorHandOver, SwitchID: forced.SwitchID}))
		}
	}
	return doAll(ctx, c, steps)
}

// lastRelocation returns a value that identifies the most recently ended relocation.
func lastRelocation(t Table) (id [2]uint64) {
	if over := t.EndedRelocations(); len(over) > 0 {
		id = [2]uint64{uint64(over[len(over)-1].QueueID), over[len(over)-1].Epoch}
	}
	return id
}
