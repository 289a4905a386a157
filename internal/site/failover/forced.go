package failover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/site/witness"
)

// beginFailover is Begin for a forced failover. It runs at the site that will become active. It evaluates the checks and, unless one
// blocks or this is a dry run, stores the failover in the site record. From that commit on, every lease that this site grants
// carries the failover (see Serve). Nothing is promoted here: runFailover does that.
//
// A failover needs one of three guarantees that the old site stops acknowledging requests:
//
//   - An active witness: the old site's leases expire or carry the failover.
//   - The operator's confirmation that the old site is stopped.
//   - Neither, if every unit is safeToPromote: the old site cannot acknowledge anything for such a unit without this site.
func beginFailover(ctx context.Context, c Cluster, t Table, r SwitchRequest) (*api.SwitchPlan, error) {
	s := t.Sites()
	p := &api.SwitchPlan{
		Switch:    api.Switch{To: r.To, Forced: true, Only: withUnackedQueues(s, r.Only), OperatorConfirmed: r.OperatorConfirmed},
		Witnessed: s.HasActiveWitness(),
	}
	p.Switch.LastContact, p.Lag = c.LastContact(ctx)
	all, err := survey(ctx, c, t, &p.Switch)
	p.Units = len(all) - len(all.withRole(api.MirrorActive))
	uninitialized := all.withRole(api.MirrorNone, api.MirrorUninitialized).filter(func(f unitStatus) bool { return !f.emptyTopic() || !f.NoSubscriptions })
	p.Complete, p.Uninitialized, p.UninitializedNames = len(all.filter(unitStatus.inSyncUnderWait)), len(uninitialized), uninitialized.describe("%s")
	p.Checks = []api.SwitchCheck{transientCheck("leaders of the new site", errorText(err))}

	// The new ID must exceed every ID known to this site, the peer, the witness and the units.
	peer, err := c.AskPeer(ctx, PeerRequest{})
	p.Reachable = err == nil
	known, peerFailover := max(highestSwitchID(s), peer.Highest, all.highestSwitchID()), laterSwitch(s.PeerFailover, peer.Failover)
	if s.Witness != "" {
		a, err := askWitness(ctx, c, s, witnessRequest(t.Site(), s))
		known, peerFailover = max(known, a.LocalFailover, a.PeerFailover.ID()), laterSwitch(peerFailover, a.PeerFailover)
		p.Running, p.OldSiteStandalone = err == nil && peerIsRunning(c, a), a.Standalone
		p.Checks = append(p.Checks, witnessCheck(s, err))
	}
	// If the peer may have degraded without this site's knowledge, no mirror can be called complete.
	p.Switch.PeerMayHaveDegraded = p.OldSiteStandalone || !c.SyncStateKnown()
	if p.Switch.PeerMayHaveDegraded {
		p.Complete = 0
	}
	p.Switch.SwitchID = known.Next(t.Site())
	// The last of these checks is case C. It passes at once with an active witness (case A) or the operator's confirmation (case B).
	p.Checks = append(p.Checks,
		transientCheck("earlier switches", textIf(failoverCommitted(s), "a forced failover is already in progress")),
		blockingCheck("accounts and settings", textIf(s.MetadataOwner != t.Site() && t.GlobalSync().Version.Number == 0, noMetadataProblem(s))),
		blockingCheck("switches of the old site", textIf(!witness.MayFailOver(&p.Switch, s.FailoverAcked, peerFailover), peerFailoverProblem(s))),
		blockingCheck("only one site confirms", cmp.Or(syncStateProblem(c, s, &p.Switch), unsafeUnitsProblem(s, &p.Switch, all))))
	if r.DryRun || p.FirstBlocker() != nil {
		return p, nil
	}
	// Step A4, first grantor: this commit tells all nodes of this site, because GrantLease reads the record for every lease.
	return p, updateLink(ctx, c, s, "ForceSite", func(now *api.Sites) error {
		// The checks above hold only if no other switch has been recorded since the table was read.
		if highestSwitchID(now) > known || now.Switch.ID() != s.Switch.ID() || failoverCommitted(now) {
			return refuse("another switchover or failover has just begun; see: cmq site status")
		}
		p.Switch.Began = c.Now()
		now.Switch = new(p.Switch)
		now.Failover = now.Switch
		return nil
	})
}

// noMetadataProblem explains why a site that has just joined cannot fail over. It would delete the peer's access keys and assign the
// peer's queue ids again.
func noMetadataProblem(s *api.Sites) string {
	return fmt.Sprintf("this site has never received the accounts, keys and queues of %[1]s, so it has nothing to take over; restore the link to %[1]s or, "+
		"if %[1]s is lost, restore %[1]s from a backup", s.Other.Name)
}

// peerIsRunning reports whether the peer has not missed a lease renewal at the witness. The result is only shown to the operator.
func peerIsRunning(c Cluster, a witness.Response) bool {
	return a.PeerSilentFor < c.LeaseDuration()*3/10
}

// witnessCheck blocks if the witness does not respond. The operator's confirmation does not override it: a witness that does not
// know of the failover would grant clean leases to the peer when the peer comes back.
func witnessCheck(s *api.Sites, err error) api.SwitchCheck {
	const remove = "cmq site witness --remove --old-site-is-stopped"
	if err != nil {
		return blockingCheck("witness", errorText(err)+"; if the witness is lost too, make sure that the other site is stopped, and run: "+remove)
	}
	return warningCheck("witness", textIf(!s.HasActiveWitness(),
		fmt.Sprintf("the witness is not active (its stage is %s), so this site serves no queue while %s is unreachable, even after this command; "+
			"to serve again, run: %s", s.WitnessState.Stage, s.Other.Name, remove)))
}

// withUnackedQueues adds the queues of this site's unacknowledged failover to those of a new one. Leases carry only the newest
// failover, so without this a second failover would lift the fence of the first. An empty list means all queues.
func withUnackedQueues(s *api.Sites, only []api.QueueID) []api.QueueID {
	switch {
	case !localFailoverUnacked(s):
		return only
	case len(only) == 0 || len(s.Failover.Only) == 0:
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(only, s.Failover.Only))))
}

// failoverCommitted reports whether a failover of this site is in progress and can no longer be aborted.
func failoverCommitted(s *api.Sites) bool { return s.Switch.InProgress() && s.Switch.Committed }

// peerFailoverProblem explains that a failover or an unlink of the peer blocks this site's failover.
func peerFailoverProblem(s *api.Sites) string {
	if s.PeerFailover.EndsLink() {
		return fmt.Sprintf("%[1]s has ended the link, and may be serving the queues; if %[1]s is permanently stopped, add --old-site-is-stopped", s.Other.Name)
	}
	return fmt.Sprintf("%[1]s has already done a forced failover, and may be serving the queues; if %[1]s has stopped since then, add --old-site-is-stopped",
		s.Other.Name)
}

// syncStateProblem applies to a failover with neither a witness nor the operator's confirmation. It explains why the mirrors here
// may be wrong about being in sync, and is empty if they can be trusted. While this site was stopped, the peer may have promoted the
// units or become standalone, on an operator's confirmation that was true.
func syncStateProblem(c Cluster, sites *api.Sites, s *api.Switch) string {
	return textIf(!s.OperatorConfirmed && !sites.HasActiveWitness() && !c.SyncStateKnown(), fmt.Sprintf(
		"%[1]s may have acknowledged messages that this site does not have; let this site catch up with %[1]s or, if %[1]s is stopped, add --old-site-is-stopped",
		sites.Other.Name))
}

// unsafeUnitsProblem names the units for which the peer could keep acknowledging requests after the failover. It is empty if there
// are none, or if a witness or the operator's confirmation rules that out.
func unsafeUnitsProblem(sites *api.Sites, s *api.Switch, all mirrors) string {
	if s.OperatorConfirmed || sites.HasActiveWitness() {
		return ""
	}
	return all.filter(func(f unitStatus) bool { return !f.safeToPromote() }).
		describe("without a witness, the old site could keep serving %s (split brain); stop the old site, and add --old-site-is-stopped")
}

// runFailover carries out the recorded failover: it fences the old site, commits, takes the global metadata, promotes the units and
// ends the switch. Every step is idempotent, so after a crash or a change of leader the next call starts from the beginning.
func runFailover(ctx context.Context, c Cluster, t Table) error {
	s := t.Sites().Switch
	if !s.Committed {
		committed, err := commitFailover(ctx, c, t)
		if !committed {
			return err
		}
	}
	// Step A6: the failover is committed. A new leader need not fence the old site again, because that site stays fenced
	// until this failover has ended (step A7).
	if len(s.Only) == 0 {
		if err := c.ForceMetadataOwnership(ctx, s.SwitchID); err != nil { // first, so that the peer can add no more queues
			return err
		}
	}
	t, err := linkedTable(ctx, c)
	if err != nil || !isCurrent(t.Sites(), s.SwitchID) {
		return err
	}
	skipped, err := promoteUnits(ctx, c, t)
	if err != nil {
		return err
	}
	// A failover of everything makes the site standalone. Without a witness or a confirmation that is safe only now, when every unit
	// has been promoted. In the other cases commitFailover has done it.
	if skipped == "" && len(s.Only) == 0 && !t.Sites().Standalone {
		err := updateSwitch(ctx, c, s.SwitchID, func(now *api.Sites, _ *api.Switch) error {
			now.Standalone = true
			return nil
		})
		if err != nil {
			return err
		}
	}
	return endSwitch(ctx, c, s.SwitchID, skipped)
}

// commitFailover fences the old site, and then either commits or aborts the failover. No unit is promoted before the commit.
//
// The decision is one compare-and-swap on the site record in set 0. So a deposed leader cannot promote units for an aborted
// failover, which the peer may have acknowledged by then, lifting its fence.
func commitFailover(ctx context.Context, c Cluster, t Table) (committed bool, err error) {
	sites, s := t.Sites(), t.Sites().Switch
	why, err := fenceOldSite(ctx, c, t)
	if err != nil {
		return false, err
	}
	// Only the state of the units protects this failover, and it may have changed since beginFailover.
	if why == "" && !s.OperatorConfirmed && !sites.HasActiveWitness() {
		all, err := survey(ctx, c, t, s)
		if err != nil {
			return false, err
		}
		why = cmp.Or(syncStateProblem(c, sites, s), unsafeUnitsProblem(sites, s, all))
	}
	err = updateSwitch(ctx, c, s.SwitchID, func(now *api.Sites, s *api.Switch) error {
		if s.Committed {
			return nil
		}
		// fenceOldSite chose how to fence by the witness's stage. If that has changed, it must run again.
		if now.WitnessState.Stage != sites.WitnessState.Stage {
			return api.ErrSitesChanged
		}
		s.AbortReason = cmp.Or(why, textIf(superseded(now, s), peerFailoverProblem(now)))
		if s.AbortReason != "" {
			s.Ended = c.Now()
			return nil
		}
		s.Committed = true
		// With neither a confirmation nor a witness, runFailover makes the site standalone later, when it has promoted all units.
		now.Standalone = now.Standalone || len(s.Only) == 0 && (s.OperatorConfirmed || now.HasActiveWitness())
		return nil
	})
	if err != nil {
		return false, err
	}
	t, err = linkedTable(ctx, c)
	return err == nil && failoverCommitted(t.Sites()), err
}

// superseded reports whether a failover of the peer takes precedence over s. An active witness has already decided between the two
// (see fenceOldSite), so then only a later failover that this site has acknowledged, or that an operator has confirmed, supersedes
// s.
func superseded(sites *api.Sites, s *api.Switch) bool {
	if sites.HasActiveWitness() {
		return sites.FailoverAcked > s.SwitchID || sites.PeerFailover.ID() > s.SwitchID && sites.PeerFailover.OperatorConfirmed
	}
	return sites.FailoverAcked > s.SwitchID || !witness.MayFailOver(s, sites.FailoverAcked, sites.PeerFailover)
}

// With a witness, fenceOldSite returns when no node of the peer holds a lease without the failover. An abortReason means that the
// failover must be aborted.
//
// There are two grantors of leases. This site has included the failover in its leases since beginFailover, and the witness does so
// once it has accepted the failover here. What remains is the leases granted earlier: either every node of the peer confirms that it
// knows the failover, or the function waits until those leases have expired.
//
// Without a witness the peer needs no leases, so an unreachable peer is not fenced and waiting is of no use. commitFailover then
// relies on the operator's confirmation or on the state of the units.
func fenceOldSite(ctx context.Context, c Cluster, t Table) (abortReason string, err error) {
	sites, s := t.Sites(), t.Sites().Switch
	if sites.Witness != "" {
		// Step A4, second grantor. If the witness does not respond, the error ends this attempt and Drive tries again.
		q := witnessRequest(t.Site(), sites)
		q.Failover = s
		a, err := askWitness(ctx, c, sites, q)
		if err != nil {
			return "", err
		}
		// The witness accepts only one of two competing failovers: see witness.MayFailOver.
		if a.LocalFailover != s.SwitchID {
			return peerFailoverProblem(sites), RecordPeerFailover(ctx, c, a.PeerFailover)
		}
	}
	// Step A5. Every lease without the failover was requested before this moment, and its holder counts it from that request. So all
	// such leases end within one lease duration from now.
	_, err = c.AskPeer(ctx, PeerRequest{})
	reachable := err == nil
	if reachable {
		a, err := c.AskPeer(ctx, PeerRequest{Failover: s})
		if err == nil {
			return "", RecordPeerFailover(ctx, c, a.Failover) // every node of the peer has observed the failover
		}
	}
	if sites.Witness != "" || reachable {
		c.Sleep(ctx, c.LeaseDuration()+c.LeaseDuration()/10) // the extra 10 % allows for a slower clock at the peer
	}
	return "", ctx.Err() // Sleep returns early if ctx has ended, and a shortened wait must not count
}

// promoteUnits makes the units of a committed failover active at this site. With neither a witness nor the operator's confirmation,
// each set promotes a unit only if that is still safe when it applies the step. The result then names the units that were skipped.
func promoteUnits(ctx context.Context, c Cluster, t Table) (skipped string, err error) {
	s := t.Sites().Switch
	if why := syncStateProblem(c, t.Sites(), s); why != "" { // this site may have been stopped since the commit
		return why, nil
	}
	all, err := survey(ctx, c, t, s)
	if err != nil {
		return "", err
	}
	// The time since the last contact with the peer does not count towards retention.
	var downtime time.Duration
	if s.LastContact != 0 {
		downtime = time.Duration(max(0, c.Now()-s.LastContact)) * time.Millisecond
	}
	unpromoted := func(f unitStatus) bool { return max(f.status.Position.FailoverEpoch, f.status.DemotedTo) < s.SwitchID }
	all, onlyIfSafe := all.filter(unpromoted), !s.OperatorConfirmed && !t.Sites().HasActiveWitness()
	steps := make([]Step, len(all))
	for i, f := range all {
		steps[i] = unitStep(f.Unit, api.MirrorControl{Step: api.MirrorPromote, SwitchID: s.SwitchID, Downtime: downtime, OnlyIfSafe: onlyIfSafe})
	}
	if err := promoteAll(ctx, c, steps); err != nil || !onlyIfSafe {
		return "", err
	}
	all, err = survey(ctx, c, t, s)
	skipped = unsafeUnitsProblem(t.Sites(), s, all.filter(unpromoted))
	if skipped != "" && len(all.filter(unpromoted)) < len(all) {
		skipped += "; the other queues and topics were promoted, and are active here"
	}
	return skipped, err
}
