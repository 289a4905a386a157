package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/reconcile"
)

// A site is replaced after a disaster, after the other site has unlinked, and after the site has detected that it went back in time.
// The simulated operator follows the manual:
//
//	stop the site for good ──► force a failover ──► unlink ──► bootstrap a new cluster ──► link it ──► set the witness again

const (
	// operatorPause is the interval at which the operator checks the sites.
	operatorPause = 300 * time.Millisecond
	// maxNodes ends the rebuilds of a run before node ids reach the network addresses of clients.
	maxNodes = 60
)

// firstUnlink records the first unlink of a pair, to check invariant 2 of the two-site design.
type firstUnlink struct {
	witnessed bool                   // a witness was active
	servers   map[*unitHistory]*site // the site that has acknowledged operations for each placement unit since then
}

// intact reports whether the sites are linked and neither has to be replaced.
func (o *operations) intact() bool {
	return o.p.linked && o.survivor == nil && len(o.w.nodes) < maxNodes && !slices.ContainsFunc(o.w.sites, func(s *site) bool { return s.restored != nil })
}

// rebuild destroys a site with its disks.
func (f *fault) rebuild() {
	o, s := f.w.operations(), f.anySite()
	// the other site must have adopted some metadata, or nothing would survive
	if s != nil && o.intact() && (o.recovered() || f.rng.chance(30)) && s.other.metadata.table().GlobalSync().Version.Number != 0 {
		f.countInjection()
		o.discard(s)
	}
}

// unlink tries to unlink at either site and in any state, usually after a switchover to that site.
func (f *fault) unlink() {
	at := f.anySite()
	if at == nil || len(f.w.nodes) >= maxNodes {
		return
	}
	// invariant 2 concerns pairs that have a witness
	if o := f.w.operations(); o.wantsWitness && !at.metadata.table().Sites().HasActiveWitness() && f.rng.chance(90) {
		return
	}
	f.countInjection()
	f.logf("at site %d", at.id)
	if f.rng.chance(25) {
		f.unlinkNow(at)
		return
	}
	f.w.pair.requestSwitch(at, failover.SwitchRequest{To: at.id})
	f.later(f.rng.between(0, 2*time.Second), func() { f.unlinkNow(at) })
}

// unlinkNow runs the unlink command, usually after cutting the link. Sometimes the other site forces a failover at about the same
// time.
func (f *fault) unlinkNow(at *site) {
	p, other := f.w.pair, at.other
	stopped, wait := p.reckless && f.rng.chance(20), time.Duration(0)
	if at.lost || other.lost || !p.linked {
		return
	}
	if f.rng.chance(60) {
		wait = f.rng.between(0, 2*wanSilence)
		f.beginOutage(wait + wanTimeout + 2*p.leaseDuration)
	}
	f.later(wait, func() { p.operate(at, func(ctx context.Context, c *siteTask) error { return c.unlink(ctx, stopped) }) })
	if p.hasFailovers && f.rng.chance(40) {
		f.later(f.rng.between(0, wait+wanTimeout), func() { p.requestFailover(other, nil) })
	}
}

// unlink does what "cmq site unlink" does. stopped is the operator's confirmation that the other site is stopped.
func (c *siteTask) unlink(ctx context.Context, stopped bool) error {
	var reported time.Duration
	c.site.unlinkConfirmed = c.site.unlinkConfirmed || stopped
	_, err := failover.Unlink(ctx, c, failover.UnlinkRequest{Name: "this", OperatorConfirmed: stopped, Check: func(s *api.Sites) (err error) {
		reported, err = c.mayLeaveReport(ctx, s)
		return err
	}})
	if err != nil {
		c.w.stats.hit("unlinks refused")
		return err
	}
	c.site.peerReportEmptyAt = reported
	return nil
}

// mayLeaveReport rejects an unlink while the other site has uncertain messages. It returns the time up to which that site is known
// to have none, or 0.
func (c *siteTask) mayLeaveReport(ctx context.Context, s *api.Sites) (time.Duration, error) {
	if s.FailoverAcked == 0 && s.PeerFailover == nil && s.LastFailover() == nil {
		return 0, nil
	}
	asked := c.w.now
	left, err := overLink(ctx, c, func(ctx context.Context, peer *siteTask) (bool, error) { return peer.hasUncertain(ctx) })
	switch {
	case err != nil: // the other site may be gone for good
		return 0, nil
	case left:
		return 0, errors.New("the other site has uncertain messages")
	}
	return asked, nil
}

// hasUncertain reports whether the site's report has open entries, or the site has a placement unit that it still has to report on.
func (c *siteTask) hasUncertain(ctx context.Context) (bool, error) {
	entries, _, err := reconcile.CountOpen(ctx, c)
	if err != nil && !errors.Is(err, api.ErrQueueNotExist) {
		return false, err
	}
	return entries > 0 || slices.ContainsFunc(c.w.pair.units, func(q *queue) bool {
		side := c.w.pair.historyOf(q).sides[c.site]
		return side.Role == api.MirrorActive || side.Role == api.MirrorDemoted && !side.Reported
	}), nil
}

// recordUnlink is called when a site's metadata no longer has a link. The other site keeps running for a while before the operator
// stops it.
func (o *operations) recordUnlink(s *site, was *api.Sites) {
	o.w.stats.hit("sites unlinked")
	o.p.standaloneDeclared, o.p.wrongConfirmation = true, true // from now on checkOneActive replaces the checks for mirrors
	if o.unlinked == nil {
		o.unlinked = &firstUnlink{witnessed: was.HasActiveWitness(), servers: map[*unitHistory]*site{}}
	}
	if other := s.other; o.survivor == nil {
		o.w.stats.hit("sites unlinked beside a running site")
		o.survivor = s
		d := o.rng.between(0, 2*wanSilence)
		if o.p.hasFailovers && o.rng.chance(70) { // an operator at the other site believes that this site is lost
			o.w.after(d, func() { o.p.requestSwitch(other, failover.SwitchRequest{To: other.id, Force: true}) })
			d += wanTimeout + 2*o.p.leaseDuration
		}
		o.w.after(d, func() { o.discard(other) })
	}
}

// checkOneActive checks invariant 2 after a site has unlinked. With a witness, only one site may acknowledge operations for a
// placement unit from then on, unless an operator has confirmed that the other site is stopped.
func (o *operations) checkOneActive(st *replyStamp) {
	u, s := o.unlinked, st.site
	if u == nil || !u.witnessed {
		return
	}
	confirmed := s.failoverConfirmed || s.other.failoverConfirmed || s.unlinkConfirmed || s.other.unlinkConfirmed
	if o.w.exempt(confirmed, "an unlinked site serves after an operator's confirmation") {
		return
	}
	if first := u.servers[st.unit]; first != nil && first != s {
		o.w.violation("two active sites", "sites %d and %d have a witness, and both confirm for %s after an unlink", first.id, s.id, st.unit.q.name)
	}
	u.servers[st.unit] = s
}

// discard stops a site permanently.
func (o *operations) discard(s *site) {
	o.w.trace.logf(o.w.now, "site %d is stopped for good", s.id)
	o.survivor, s.lost = s.other, true
	s.powerFaults++
	for _, n := range s.nodes {
		n.kill(vfs.KillProcess, "its site is gone")
	}
}

// driveOperator periodically takes the operator's next step towards an intact pair.
func (o *operations) driveOperator() {
	o.w.after(operatorPause, o.driveOperator)
	switch s := o.survivor; {
	case s == nil:
		o.lookForOlderCopy()
	case !s.other.lost && o.p.linked: // the other site is about to be stopped
	case s.metadata.table().Sites().Linked():
		o.unlinkFromLostSite(s)
	case !s.other.lost:
		if s.other.bootstrapped() && s.other.raised {
			o.link(s, s.other)
		}
	case o.hasDemotedUnit(s): // the unlink was interrupted, so the operator repeats it
		o.step(s, func(ctx context.Context, c *siteTask) error {
			_, err := failover.ResumeUnlink(ctx, c, false)
			return err
		})
	case s.metadata.unfinished() != "":
	case o.w.now < s.lastExport+operatorPause*2:
		o.replace(s.other)
	default: // export the report first: it lists messages that the next site will not have
		o.step(s, func(ctx context.Context, c *siteTask) error { return c.readReport(ctx) })
	}
}

// hasDemotedUnit reports whether a failover has taken an existing placement unit from the site.
func (o *operations) hasDemotedUnit(s *site) bool {
	return slices.ContainsFunc(o.p.units, func(q *queue) bool { return o.exists(q) && o.isDemoted(q, s) })
}

// isDemoted reports whether a placement unit is demoted at the site. The unit's history ignores a restored site, so for such a site
// isDemoted asks the replicas.
func (o *operations) isDemoted(q *queue, s *site) bool {
	if s.restored == nil {
		return o.p.historyOf(q).sides[s].Role == api.MirrorDemoted
	}
	for _, n := range s.nodes {
		for _, r := range n.replicas {
			if r.m.Broker().MirrorStatus(q.shard).Role == api.MirrorDemoted {
				return true
			}
		}
	}
	return false
}

// step runs an operator's command, unless the previous command is still running.
func (o *operations) step(at *site, work func(context.Context, *siteTask) error) {
	if o.busy != nil && slices.Contains(o.busy.node.coroutines, o.busy) {
		return
	}
	o.busy = o.p.operate(at, work)
}

// lookForOlderCopy stops one of the sites when a site reports that it went back in time. Usually that is the restored site, but
// sometimes the operator keeps the older data.
func (o *operations) lookForOlderCopy() {
	for _, s := range o.w.sites {
		if !s.metadata.table().Sites().WentBack() || !o.rng.chance(20) {
			continue
		}
		o.w.stats.hit("restored sites that stopped themselves")
		if o.rng.chance(20) {
			o.w.stats.hit("restored sites kept")
			s = s.other
		}
		o.discard(s)
		return
	}
}

// unlinkFromLostSite ends the link to a site that is gone. If the unlink is rejected, the surviving site first takes over with a
// forced failover.
func (o *operations) unlinkFromLostSite(s *site) {
	o.step(s, func(ctx context.Context, c *siteTask) error {
		err := c.unlink(ctx, true)
		switch {
		case err == nil || ctx.Err() != nil:
		case s.metadata.table().Sites().Standalone && strings.Contains(err.Error(), "first switch them to this site"):
			o.p.requestFailover(s, nil) // the last failover did not cover them
		default:
			o.p.takeOver(s)
		}
		return err
	})
}

// replace bootstraps a new cluster in place of a site that is gone. The oracle starts a new history for every placement unit.
func (o *operations) replace(gone *site) {
	w, p, s := o.w, o.p, o.survivor
	o.ledger.forgetLostWithPeer(s)
	o.keys.forgetLostWithPeer(s)
	fresh := w.newSite(o.unusedNumber(s))
	w.trace.logf(w.now, "site %d is bootstrapped with the number %d", fresh.id, fresh.id.Number(fresh.firstBlock))
	w.sites[slices.Index(w.sites, gone)], s.other, fresh.other = fresh, fresh, s

	clear(p.histories)
	p.units = slices.DeleteFunc(p.units, func(q *queue) bool { return !o.exists(q) })
	o.ledger.relink(s)
	clear(o.queues)
	for _, q := range p.units {
		o.queues[q.id] = q
	}
	p.linked, p.standaloneDeclared, p.wrongConfirmation, o.unlinked = false, false, false, nil
	s.restored, s.failoverConfirmed, s.unlinkConfirmed, s.peerReportEmptyAt = nil, false, false, 0
	clear(p.stopped)
	p.wan.directions[fresh] = &linkDirection{}
	p.wan.reset()
	o.createQueues(s)

	for _, id := range fresh.firstSets() {
		delete(w.oracle.sets, id)
		w.oracle.trackSet(id)
	}
	for _, f := range w.faults {
		f.site = pick(f.rng, w.sites)
	}
	for _, n := range fresh.nodes {
		n.start()
	}
	fresh.newRelocator()
	w.raiseSets(fresh.setIDs(), func() {
		fresh.raised = true
		fresh.planFinalize()
	})
}

// unusedNumber returns a value of site.number that the site accepts for a new partner. It prefers values that reuse the set numbers
// of a former site.
func (o *operations) unusedNumber(s *site) int {
	sites := s.metadata.table().Sites()
	for number := 1; number < 100; number++ {
		if id, first := api.SiteOfNumber(number); id != s.id && sites.Unused(id, first) && slices.Contains(sites.Former, id) && o.rng.chance(70) {
			o.w.stats.hit("set numbers of a former site used again")
			return number
		}
	}
	return sites.UnusedNumber(s.id)
}

// link writes into the metadata of both sites what "cmq site link" would write.
func (o *operations) link(host, guest *site) {
	p := o.p
	if o.survivor != nil && guest.level() < host.level() { // the host would refuse it
		guest.finalize()
	}
	here, peer := *host.metadata.table().Sites(), *guest.metadata.table().Sites()
	here.Other, here.MetadataOwner = guest.asOther(), host.id
	peer.Other, peer.MetadataOwner, peer.OwnerSince, peer.Former = host.asOther(), host.id, here.OwnerSince, here.Former
	here.PeerLevel = guest.level()
	peer.PeerLevel = host.level()
	here.RecordBlock(guest.id, guest.firstBlock)
	peer.ReachedBlocks = here.ReachedBlocks
	peer.RecordBlock(host.id, host.firstBlock)
	o.w.trace.logf(o.w.now, "sites %d and %d are linked", host.id, guest.id)
	guest.metadata.must(&meta.PutSites{Sites: peer})
	host.metadata.must(&meta.PutSites{Sites: here})
	host.metadata.runTasks()
	if o.survivor != nil {
		o.w.stats.hit("sites rebuilt and linked")
	}
	p.linked, p.links, o.survivor, o.disturbedUntil = true, p.links+1, nil, o.w.now
	o.wantsWitness = o.rng.chance(75)
	if o.wantsWitness {
		p.addWitness(p.links)
	}
}
