package failover

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
)

// DeclareStandalone implements "cmq site standalone". It records that the peer is gone, so that synchronous queues degrade and starting
// nodes do not wait for the peer. It promotes nothing, so it is refused if this site would still serve no queue afterwards.
//
// A degraded unit acknowledges without its mirror, which may have been promoted. So this needs a witness, whose leases would carry
// the peer's failover, or the operator's confirmation.
func DeclareStandalone(ctx context.Context, c Cluster, stopped, dryRun bool) (*api.SwitchPlan, error) {
	t, err := linkedTable(ctx, c)
	if err != nil {
		return nil, err
	}
	s := t.Sites()
	_, err = c.AskPeer(ctx, PeerRequest{})
	p := &api.SwitchPlan{Reachable: err == nil, Witnessed: s.HasActiveWitness()}
	p.Switch.LastContact, _ = c.LastContact(ctx)
	units, err := survey(ctx, c, t, &api.Switch{})
	if err != nil { // a set without a leader must not keep the other sets waiting for the peer
		units = assumeActive(t)
	}
	active := units.filter(func(u unitStatus) bool { return u.activeAt(t.Site()) })
	check := func(announce bool) {
		p.Checks = []api.SwitchCheck{
			blockingCheck("the other site is out of reach", textIf(p.Reachable, s.Other.Name+" answers, so this command is not needed")),
			blockingCheck("only one site confirms", textIf(!stopped && !p.Witnessed,
				"without a witness, this site cannot check whether "+s.Other.Name+" has done a forced failover; stop "+s.Other.Name+", and add --old-site-is-stopped")),
		}
		fence := Fence{sites: *s, peerFailover: s.PeerFailover}
		if s.Witness != "" {
			fence.ObservePeerFailover(checkStandaloneWitness(ctx, c, t, p, announce))
		}
		p.Checks = append(p.Checks, servesCheck(&fence, len(units), active))
	}
	check(false)
	if dryRun || p.FirstBlocker() != nil {
		return p, nil
	}
	check(true)
	if p.FirstBlocker() != nil {
		return p, nil
	}
	return p, updateLink(ctx, c, s, "GoOnAlone", func(s *api.Sites) error {
		s.Standalone = true
		return nil
	})
}

// assumeActive takes the place of a survey that has failed.
func assumeActive(t Table) (all mirrors) {
	for _, u := range t.Units() {
		all = append(all, unitStatus{u, api.MirrorStatus{Role: api.MirrorActive}})
	}
	return all
}

// activeAt reports whether a unit is active at the site that was surveyed, or will be when its set has created it.
func (t unitStatus) activeAt(site api.SiteID) bool {
	if t.status.Role == api.MirrorNone {
		return t.status.Moving || t.Policy.Home == site
	}
	return t.status.Role == api.MirrorActive
}

// checkStandaloneWitness adds the check of the witness to the plan, and returns the peer's failover that the witness knows. With
// announce, the witness records that this site is standalone, and shows that in the peer's failover preview.
func checkStandaloneWitness(ctx context.Context, c Cluster, t Table, p *api.SwitchPlan, announce bool) *api.Switch {
	s := t.Sites()
	q := witnessRequest(t.Site(), s)
	if announce {
		q.Standalone, q.Revision = true, q.Revision+1
	}
	a, err := askWitness(ctx, c, s, q)
	p.Running = err == nil && peerIsRunning(c, a)
	check := witnessCheck(s, err)
	p.Checks = append(p.Checks, blockingCheck(check.Name, check.Problem)) // a witness that is not active grants no leases
	return a.PeerFailover
}

// servesCheck blocks if a standalone site would serve none of its units, and warns if the peer's failover fences some of them.
func servesCheck(fence *Fence, units int, active mirrors) api.SwitchCheck {
	const name = "switches of the other site"
	peer := fence.sites.Other.Name
	served := active.filter(func(u unitStatus) bool { return !fence.fencedByPeerFailover(u.Shard.Queue()) })
	failedOver := fence.hasUnackedFailover()
	advice := fmt.Sprintf("so this site would serve none; if %s is lost, fail over to this site with cmq site switch --force", peer)
	switch {
	case failedOver && fence.peerFailover.EndsLink():
		return blockingCheck(name, peer+" has ended the link and serves all queues, so this site would serve none; see: cmq site status")
	case len(served) > 0:
	case failedOver && (units > 0 || len(fence.peerFailover.Only) == 0):
		return blockingCheck(name, peer+" has taken over all queues and topics in a forced failover, "+advice)
	case units > 0:
		return blockingCheck(name, "all queues and topics are active at "+peer+", "+advice)
	}
	return warningCheck(name, textIf(failedOver,
		peer+" has done a forced failover; the queues and topics that it promoted stay active there, unless you force a failover to this site"))
}
