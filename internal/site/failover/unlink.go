package failover

import (
	"context"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A site that has unlinked needs no lease, so it can no longer be fenced. The peer must therefore lose the ability to fail over
// first:
//
//	record a failover of everything ──► tell the witness ──► tell the peer ──► remove the link
//
// That failover is stored only in Sites.Failover and not in Sites.Switch, so Drive does not carry it out, and it never ends. A site
// acknowledges only a failover that has ended. So the peer stays fenced, and the witness refuses the peer's failovers unless an
// operator confirms them. Unlink does not wait for leases to expire: every unit is already active here, so the peer has nothing to
// serve under an older lease.

// unlinkTimeout is the age at which Drive cancels an interrupted Unlink. It is longer than an operator's request can take.
const unlinkTimeout = 15 * time.Second

// UnlinkRequest is an operator's request to end the link.
type UnlinkRequest struct {
	Name              string // this site's name, for messages
	OperatorConfirmed bool   // the operator confirms that the peer is stopped
	DryRun            bool

	// OtherHasWitness is what the peer last reported. A site that went back in time may have no record of the witness itself.
	OtherHasWitness bool

	// Check may refuse the request after Unlink has found every unit active here. It is optional, and is not called at a site that
	// went back in time.
	Check func(*api.Sites) error
}

const addStoppedFlag = "add --old-site-is-stopped"

// Unlink ends the link, which makes this site an independent cluster. It returns a warning if nothing prevents the peer from serving
// the same queues.
func Unlink(ctx context.Context, c Cluster, r UnlinkRequest) (warning string, err error) {
	t, err := c.Table(ctx)
	if err != nil {
		return "", err
	}
	s := t.Sites()
	switch {
	case !s.Linked():
		return "", refuse("this cluster is not linked with another site")
	case s.WentBack():
		return unlinkOlderState(ctx, c, t, r)
	}
	all, err := requireAllActive(ctx, c, t, r)
	if err != nil {
		return "", err
	}

	peer, err := c.AskPeer(ctx, PeerRequest{})
	u := unlinking{before: s, site: t.Site(), operatorConfirmed: r.OperatorConfirmed, reachable: err == nil}
	known, peerFailover := max(highestSwitchID(s), peer.Highest, all.highestSwitchID()), laterSwitch(s.PeerFailover, peer.Failover)
	var witnessErr error
	if s.Witness != "" {
		a, err := askWitness(ctx, c, s, witnessRequest(t.Site(), s))
		known, peerFailover = max(known, a.LocalFailover, a.PeerFailover.ID()), laterSwitch(peerFailover, a.PeerFailover)
		witnessErr, u.witnessAnswers = err, err == nil
	}
	if witnessErr != nil {
		// The witness may have shown that this site went back in time.
		if now, err := c.Table(ctx); err == nil && now.Sites().WentBack() {
			return unlinkOlderState(ctx, c, now, r)
		}
	}
	peerFailedOver := peerFailover.ID() > s.FailoverAcked
	if err := u.refusal(peerFailedOver, witnessErr); err != nil {
		return "", err
	}
	fenced := u.reachable || u.witnessAnswers && s.HasActiveWitness()
	if !r.DryRun {
		if fenced, err = u.run(ctx, c, known.Next(t.Site())); err != nil {
			return "", err
		}
		if err := promoteDemoted(ctx, c); err != nil {
			return "", fmt.Errorf("the link has ended, but this site could not check that all queues and topics are still active here; "+
				"run cmq site unlink again: %w", err)
		}
	}
	return textIf(!fenced, notFencedWarning(s)), nil
}

// ResumeUnlink does the last step of an Unlink that was interrupted after it had removed the link. It reports whether that step was
// needed, which is the case if a site without a link has units that are not active.
func ResumeUnlink(ctx context.Context, c Cluster, dryRun bool) (needed bool, err error) {
	t, err := c.Table(ctx)
	if err != nil || t.Sites().Linked() || len(t.Sites().Former) == 0 {
		return false, err
	}
	all, err := survey(ctx, c, t, &api.Switch{})
	if err != nil || len(all.inactive()) == 0 {
		return false, err
	}
	if dryRun {
		return true, nil
	}
	return true, promoteDemoted(ctx, c)
}

// promoteDemoted runs after the link has ended. A failover of the peer may have reached a set after Unlink found every unit active
// here. Without a link no switch can begin, so the units that were demoted by that failover would never be served again.
func promoteDemoted(ctx context.Context, c Cluster) error {
	_ = c.SyncFences(ctx) // nodes that know of the unlink accept no more replication requests
	t, err := c.Table(ctx)
	if err != nil || t.Sites().Linked() { // with a new link, a unit may be active at the new site
		return err
	}
	all, err := survey(ctx, c, t, &api.Switch{})
	if err != nil || len(all.inactive()) == 0 {
		return err
	}
	switchID, err := promoteUnconditionally(ctx, c, t, all.inactive(), max(t.Sites().OwnerSince, all.highestSwitchID()))
	if err != nil {
		return err
	}
	return c.ChangeSites(ctx, "", func(now *api.Sites) error {
		now.OwnerSince = max(now.OwnerSince, switchID)
		return nil
	})
}

func notFencedWarning(s *api.Sites) string {
	return fmt.Sprintf("nothing prevents %s from serving the same queues, so messages can be delivered at both sites (split brain): stop that site, "+
		"and never start it again with its data",
		s.Other.Name)
}

// requireAllActive fails unless this site owns the global metadata and serves all placement units.
func requireAllActive(ctx context.Context, c Cluster, t Table, r UnlinkRequest) (mirrors, error) {
	s, switchHere := t.Sites(), "cmq site switch --to "+r.Name
	switch {
	case s.Switch.InProgress():
		return nil, refuse("a switchover or failover is in progress; wait until it has ended, see: cmq site status")
	case s.MetadataOwner != t.Site():
		return nil, refuse("%s owns the metadata (accounts, queues and topics): run cmq site unlink there, or first switch everything to this site: %s",
			s.Other.Name, switchHere)
	}
	all, err := survey(ctx, c, t, &api.Switch{})
	if err != nil {
		return nil, err
	}
	if elsewhere := all.activeElsewhere(t.Site()); len(elsewhere) > 0 {
		return nil, refuse("not all queues and topics are active at this site, such as %s (%d in all); first switch them to this site: %s",
			elsewhere[0].Name, len(elsewhere), switchHere)
	}
	if r.Check != nil {
		err = r.Check(s)
	}
	return all, err
}

// activeElsewhere returns the units that the site does not serve.
func (all mirrors) activeElsewhere(site api.SiteID) mirrors {
	return all.filter(func(f unitStatus) bool {
		return f.status.Role != api.MirrorActive && (f.status.Role != api.MirrorNone || f.Policy.Home != site)
	})
}

// unlinking holds what Unlink has found out at a site where every unit is active.
type unlinking struct {
	before            *api.Sites // the site record, read before the survey
	site              api.SiteID
	operatorConfirmed bool
	reachable         bool // the peer responds
	witnessAnswers    bool
}

// refusal returns why the link cannot be ended without the operator's confirmation. It returns nil if it can, or if the operator has
// confirmed.
func (u *unlinking) refusal(peerFailedOver bool, witnessErr error) error {
	s, other := u.before, u.before.Other.Name
	witnessProblem := errorText(witnessErr)
	if s.Witness != "" && !s.HasActiveWitness() {
		witnessProblem = fmt.Sprintf("the witness %s is still being set or removed (%s)", s.Witness, s.WitnessState.Stage)
	}
	switch {
	case u.operatorConfirmed:
	case peerFailedOver && u.reachable:
		return refuse("%s has done a forced failover, and this site has not become the standby yet; see: cmq site status", other)
	case peerFailedOver && s.Witness != "":
		return refuse("%[1]s has done a forced failover or has unlinked, and may be serving the queues; "+
			"if %[1]s is permanently stopped, %[2]s", other, addStoppedFlag)
	case witnessProblem != "" && u.reachable:
		return refuse("%s; repair the witness, or first run: cmq site witness --remove", witnessProblem)
	case witnessProblem != "":
		return refuse("%[1]s, so %[2]s could still force a failover; repair the witness or, "+
			"if %[2]s is permanently stopped, %[3]s", witnessProblem, other, addStoppedFlag)
	}
	return nil
}

// run ends the link, and reports whether the peer is fenced permanently.
func (u *unlinking) run(ctx context.Context, c Cluster, switchID api.SwitchID) (fenced bool, err error) {
	if !u.reachable && !u.witnessAnswers {
		return false, u.removeLink(ctx, c, u.before.Failover)
	}
	last := api.UnlinkSwitch(switchID, u.site, u.operatorConfirmed, c.Now())
	err = updateSites(ctx, c, "", func(now *api.Sites) error {
		err := u.checkUnchanged(now, u.before.Failover)
		now.Failover = last
		return err
	})
	if err != nil {
		return false, err
	}
	if fenced, err = u.announce(ctx, c, last); err == nil {
		err = u.removeLink(ctx, c, last)
	}
	if err != nil {
		_ = cancelUnlink(ctx, c, switchID) // if this fails, Drive cancels it later
	}
	return fenced, err
}

// announce sends the unlink's failover to the witness and to the peer, if they responded earlier. The peer is fenced if an active
// witness has accepted it, or if all nodes of the peer have observed it.
func (u *unlinking) announce(ctx context.Context, c Cluster, last *api.Switch) (fenced bool, err error) {
	s := u.before
	if u.witnessAnswers {
		q := witnessRequest(u.site, s)
		q.Failover = last
		a, err := askWitness(ctx, c, s, q)
		if err == nil && a.LocalFailover != last.SwitchID {
			err = errConcurrentCommand
		}
		if err != nil && !u.operatorConfirmed {
			return false, err
		}
		fenced = err == nil && s.HasActiveWitness()
	}
	if !u.reachable {
		return fenced, nil
	}
	peer, err := c.AskPeer(ctx, PeerRequest{Failover: last})
	switch {
	case err != nil || fenced:
		return fenced, nil
	case peer.Failover.ID() > s.FailoverAcked && !u.operatorConfirmed:
		return false, errConcurrentCommand
	}
	return true, nil
}

var errConcurrentCommand = refuse("a switchover, failover, unlink or change of the witness has just begun at one of the sites; check cmq site status, " +
	"and run this command again")

// checkUnchanged fails if the site record has changed in a way that invalidates the checks of Unlink. forced is the expected value
// of Sites.Failover.
func (u *unlinking) checkUnchanged(now *api.Sites, forced *api.Switch) error {
	s := u.before
	sameLink := now.Other.Cluster == s.Other.Cluster && !now.WentBack() && now.WitnessState.Stage == s.WitnessState.Stage
	sameOwners := now.MetadataOwner == s.MetadataOwner && now.Switch.ID() == s.Switch.ID() && now.FailoverAcked == s.FailoverAcked
	if !sameLink || !sameOwners || now.Failover.ID() != forced.ID() || now.Failover.InProgress() != forced.InProgress() {
		return errConcurrentCommand
	}
	return nil
}

// removeLink removes the link from the site record. This is the step after which the site needs no lease.
func (u *unlinking) removeLink(ctx context.Context, c Cluster, forced *api.Switch) error {
	return c.ChangeSites(ctx, "UnlinkSite", func(now *api.Sites) error {
		err := u.checkUnchanged(now, forced)
		*now = now.Unlinked()
		return err
	})
}

// cancelUnlink ends the failover of an Unlink that has failed. The peer then acknowledges it like any aborted failover, which lifts
// the peer's fence.
func cancelUnlink(ctx context.Context, c Cluster, switchID api.SwitchID) error {
	return updateSites(ctx, c, "", func(s *api.Sites) error {
		if s.Failover.ID() != switchID || !s.Failover.InProgress() {
			return errNoChange
		}
		s.Failover = new(*s.Failover)
		s.Failover.Ended, s.Failover.AbortReason = c.Now(), "cmq site unlink has failed or was interrupted"
		return nil
	})
}

// cancelInterruptedUnlink is called by Drive. After an interrupted Unlink it restores the peer's ability to fail over.
func cancelInterruptedUnlink(ctx context.Context, c Cluster, s *api.Sites) error {
	if f := s.Failover; f.EndsLink() && f.InProgress() && c.Now()-f.Began > unlinkTimeout.Milliseconds() {
		return cancelUnlink(ctx, c, f.SwitchID)
	}
	return nil
}

// unlinkOlderState is Unlink at a site that went back in time. All units become active in the state that they have here. It tells
// neither the peer nor the witness, because this site may be a copy restored for a test, while the original still runs with the same
// witness.
func unlinkOlderState(ctx context.Context, c Cluster, t Table, r UnlinkRequest) (warning string, err error) {
	s := t.Sites()
	if (s.Witness != "" || r.OtherHasWitness) && !r.OperatorConfirmed {
		return "", refuse("this site has outdated data, and %[1]s may be serving the queues with newer data; to accept the loss of that newer data, "+
			"stop %[1]s permanently and %[2]s",
			s.Other.Name, addStoppedFlag)
	}
	all, err := survey(ctx, c, t, &api.Switch{})
	warning = notFencedWarning(s) + ". Keys and permissions that were revoked after this data was copied may work again; check them with: cmq key list"
	if err != nil || r.DryRun {
		return warning, err
	}
	switchID, err := promoteUnconditionally(ctx, c, t, all.activeElsewhere(t.Site()), max(highestSwitchID(s), all.highestSwitchID()))
	if err != nil {
		return "", err
	}
	return warning, c.ChangeSites(ctx, "UnlinkSite", func(now *api.Sites) error {
		if now.Other.Cluster != s.Other.Cluster {
			return errConcurrentCommand
		}
		*now = now.Unlinked()
		now.OwnerSince = max(now.OwnerSince, switchID)
		return nil
	})
}
