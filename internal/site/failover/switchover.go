package failover

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
)

const (
	// switchoverTimeout is how long a switchover retries before it leaves the remaining units where they are.
	switchoverTimeout = 30 * time.Second
	// maxLag is the highest replication lag at which a switchover may begin.
	maxLag = 5 * time.Second
	// The backoff between the rounds of a switchover grows from minBackoff to maxBackoff. Clients do not wait for these rounds.
	minBackoff, maxBackoff = 10 * time.Millisecond, 200 * time.Millisecond
)

// beginSwitchover is Begin for a switchover. It runs at the site that hands over.
func beginSwitchover(ctx context.Context, c Cluster, r SwitchRequest) (*api.SwitchPlan, error) {
	t, err := linkedTable(ctx, c)
	if err != nil {
		return nil, err
	}
	s := t.Sites()
	if r.To != s.Other.Number {
		return nil, refuse("this site is not linked with site %d; see: cmq site status", r.To)
	}
	peer, err := c.AskPeer(ctx, PeerRequest{CheckTarget: &r})
	if err != nil {
		return unreachablePlan(r, s.Other, err), nil
	}
	p := &api.SwitchPlan{Switch: api.Switch{To: r.To, Only: r.Only, Failback: r.Failback}}
	all, err := survey(ctx, c, t, &p.Switch)
	active := all.withRole(api.MirrorActive)
	for _, f := range active {
		p.Lag = p.Lag.Plus(f.status.Lag)
	}
	p.Units = len(active)
	p.AlreadyActive = err == nil && (len(r.Only) > 0 || s.MetadataOwner != t.Site()) &&
		len(all.filter(func(f unitStatus) bool { return !f.handedOver(t.Site()) })) == 0
	p.Checks = []api.SwitchCheck{
		{Name: "link", Problem: textIf(s.Paused, "the link is paused; resume it with: cmq site resume")},
		transientCheck("earlier switches", cmp.Or(
			textIf(s.Switch.InProgress() || peer.Switch.InProgress(), "a switchover or failover is already in progress"),
			textIf(peerFailoverUnacked(s) || peer.Failover.ID() > s.FailoverAcked || localFailoverUnacked(s), "the old site of the last forced failover has not "+
				"become the standby yet"))),
		transientCheck("leaders of the old site", errorText(err)),
	}
	p.Checks = append(p.Checks, peer.Plan.Checks...)
	p.Checks = append(p.Checks,
		transientCheck("copying", active.filter(func(f unitStatus) bool { return f.status.Seeding || !f.status.MirrorResponded }).
			describe("the mirrors of %s are not complete yet")),
		transientCheck("lag", textIf(p.Lag.Millis > maxLag.Milliseconds(), fmt.Sprintf("the new site is %d messages and "+
			"%.1f s behind", p.Lag.Messages, float64(p.Lag.Millis)/1000))),
		transientCheck("no queue changes sets at the old site", relocationProblem(all)))
	for _, check := range c.Checks(ctx, false) {
		switch {
		case check.Name != api.SettingsCheck || check.Problem == "" || check.Warning:
		case r.IgnoreSettings:
			check = warningCheck(check.Name, check.Problem)
		case !check.Transient:
			check.Problem = fmt.Sprintf("%s. A switchover could lose messages or lower security. "+
				"Correct the configuration, or add --ignore-settings", check.Problem)
		}
		p.Checks = append(p.Checks, check)
	}
	known := max(peer.Highest, peer.Plan.Switch.SwitchID, all.highestSwitchID())
	if s.Witness != "" {
		a, err := askWitness(ctx, c, s, witnessRequest(t.Site(), s))
		known, p.Checks = max(known, a.LocalFailover, a.PeerFailover.ID()), append(p.Checks, warningCheck("witness", errorText(err)))
	}
	if r.DryRun || p.FirstBlocker() != nil {
		return p, nil
	}
	return p, updateLink(ctx, c, t.Sites(), "SwitchSite", func(s *api.Sites) error {
		if s.Switch.InProgress() || peerFailoverUnacked(s) || localFailoverUnacked(s) {
			return refuse("another switchover or failover has just begun; see: cmq site status")
		}
		p.Switch.SwitchID, p.Switch.Began = max(known, highestSwitchID(s)).Next(t.Site()), c.Now()
		s.Switch = new(p.Switch)
		return nil
	})
}

// targetChecks returns the checks that the site which will become active contributes to a switchover. The plan's switch ID is the
// highest that the units at this site know.
func targetChecks(ctx context.Context, c Cluster, r SwitchRequest) (*api.SwitchPlan, error) {
	t, err := linkedTable(ctx, c)
	if err != nil {
		return nil, err
	}
	all, err := survey(ctx, c, t, &api.Switch{Only: r.Only})
	unreported := all.filter(func(f unitStatus) bool { return f.status.Role == api.MirrorDemoted && !f.status.Reported })
	absent := all.withRole(api.MirrorNone, api.MirrorUninitialized, api.MirrorDemoted).filter(func(f unitStatus) bool { return !f.emptyTopic() })
	return &api.SwitchPlan{Switch: api.Switch{SwitchID: all.highestSwitchID()}, Checks: append([]api.SwitchCheck{
		transientCheck("leaders of the new site", errorText(err)),
		transientCheck("differences", unreported.describe("the reconciliation report of the forced failover does not cover %s yet; see: cmq site reconcile")),
		transientCheck("copies at the new site", absent.describe("the new site has no usable mirror of %s yet")),
		transientCheck("no queue changes sets at the new site", relocationProblem(all)),
	}, c.Checks(ctx, true)...)}, nil
}

func relocationProblem(all mirrors) string {
	return all.filter(func(f unitStatus) bool { return f.status.Moving }).describe("wait until the move of %s to another replica set has ended")
}

// runSwitchover carries out the recorded switchover, and may be restarted at any point. It needs no fence: a unit stops serving when
// it applies the handover, and its mirror starts when it replicates that change. Each unit changes sites independently, so its
// clients wait for only one trip over the link. The global metadata is handed over last.
func runSwitchover(ctx context.Context, c Cluster, s *api.Switch) error {
	for pause := minBackoff; ctx.Err() == nil; pause = backoff.Next(pause, minBackoff, maxBackoff) {
		t, err := linkedTable(ctx, c)
		switch {
		case err != nil:
			return err
		case !isCurrent(t.Sites(), s.SwitchID):
			return nil
		case peerFailoverUnacked(t.Sites()):
			return endSwitch(ctx, c, s.SwitchID, t.Sites().Other.Name+" has forced a switch")
		}
		pending := handOverUnits(ctx, c, t, s)
		ownershipCameBack := t.Sites().OwnerSince > s.SwitchID // by a later switch of the peer
		if pending == "" && len(s.Only) == 0 && t.Sites().MetadataOwner == t.Site() && !ownershipCameBack {
			pending = errorText(c.HandOverMetadata(ctx, s.SwitchID))
			if pending == "" {
				continue // one more round, for queues created here in the meantime
			}
			pending = "the ownership of the metadata has not moved to the new site: " + pending
		}
		if pending == "" || c.Now()-s.Began > switchoverTimeout.Milliseconds() {
			return endSwitch(ctx, c, s.SwitchID, pending)
		}
		c.Sleep(ctx, pause)
	}
	return ctx.Err()
}

// handOverUnits hands over the units that are still active here. It describes what is still pending, and returns "" when the peer
// has acknowledged every handover.
func handOverUnits(ctx context.Context, c Cluster, t Table, s *api.Switch) (pending string) {
	all, err := survey(ctx, c, t, s)
	if err != nil {
		return errorText(err)
	}
	active := all.filter(func(f unitStatus) bool {
		return f.status.Role == api.MirrorActive && f.status.LastSwitch < s.SwitchID || f.emptyTopic() && f.Policy.Home == t.Site()
	})
	steps := make([]Step, len(active))
	for i, f := range active {
		steps[i] = unitStep(f.Unit, api.MirrorControl{Step: api.MirrorHandOver, SwitchID: s.SwitchID})
	}
	c.DoAll(ctx, steps)
	var failed mirrors
	for i, f := range active {
		if failure := steps[i].failure(); failure != nil {
			failed, err = append(failed, f), failure
		}
	}
	if len(failed) > 0 {
		return failed.describe("still at the old site: %s; ") + errorText(err)
	}
	pending = all.aboutToBeActive(t.Site()).describe("still being created or moved at the old site: %s")
	if pending != "" {
		return pending
	}
	return append(active, all.withRole(api.MirrorStandby).filter(func(f unitStatus) bool { return f.status.Replicating })...).
		describe("the new site has not acknowledged the handover of %s; it takes over as soon as the link works again")
}
