package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/reconcile"
	"github.com/opencmq/cmq/internal/site/witness"
)

// sitePair holds two sites with their link, witness and operator. The first site has the queues, and is already under load when the
// sites are linked.
type sitePair struct {
	w             *world
	rng           stream
	wan           *wan
	witness       witness.State
	leaseDuration time.Duration
	hasFailovers  bool // the seed has forced failovers
	reckless      bool // the operator may confirm that a site is stopped when it is not
	linked        bool
	links         int      // number of links that were made in this run
	metadataOwner *site    // in the single-site workload: see ownerTable
	midSwitch     *fault   // the fault that waits for a placement unit to change its role; nil if none does
	adopted       bool     // false while the second site has a metadata change to adopt
	units         []*queue // the placement units: queues, and topics as queues

	operations *operations // nil if the run has the single-site workload

	histories          map[api.QueueID]*unitHistory
	stamps             []*replyStamp
	repeated           map[*check.Op]bool           // retried deletes and releases, of which an earlier attempt may be in a tail
	reportEntries      map[*site][]*reconcile.Entry // the reconciliation report of each site, read at the end
	stopped            map[api.SwitchID]bool        // forced failovers that rely on a stopped old site, by a witness or the operator's confirmation
	standaloneDeclared bool                         // a site has declared the other site gone
	wrongConfirmation  bool                         // an operator has confirmed that a site was stopped, and it was not
}

// HasSites reports whether a seed has two sites by default. One seed in eight does, and most of these run in safety mode.
func HasSites(seed uint64) bool { return seed%16 == 2 || seed%32 == 12 || seed%32 == 29 }

func newSitePair(w *world) *sitePair {
	p := &sitePair{
		w: w, rng: newStream(w.cfg.Seed, "sites"), wan: newWAN(w), metadataOwner: w.home(), adopted: true,
		histories: map[api.QueueID]*unitHistory{}, stopped: map[api.SwitchID]bool{}, reportEntries: map[*site][]*reconcile.Entry{},
		repeated: map[*check.Op]bool{},
	}
	p.reckless = p.rng.chance(35)
	p.leaseDuration = pick(p.rng, []time.Duration{time.Second, 2 * time.Second, failover.LeaseDuration})
	w.sites[0].other, w.sites[1].other = w.sites[1], w.sites[0]
	if w.knobs.operations {
		p.operations = newOperations(p)
	}
	return p
}

// linkOf returns the link for a replica's state machine, or nil if the run has one site.
func (p *sitePair) linkOf(r *replica) engine.Link {
	if p == nil {
		return nil
	}
	return engineLink{r}
}

// enables decides whether the seed has the fault f, and assigns it to a random site. Most faults are rarer than with one site,
// because there are more kinds.
func (p *sitePair) enables(f *fault, drawn bool) bool {
	f.site = pick(f.rng, p.w.sites)
	if p.operations != nil {
		return p.operations.enables(f, drawn)
	}
	if f.group == operationsGroup {
		return false
	}
	switch f.name {
	case "switch":
		return drawn || f.rng.chance(50)
	case "force":
		p.hasFailovers = (drawn || f.rng.chance(20)) && f.allowed(&p.w.cfg)
		return p.hasFailovers
	case "policy", "midswitch", "linkduplicate", "ambush":
		return drawn
	case "disaster", "off":
		return drawn && f.rng.chance(30)
	}
	return drawn && f.rng.chance(50)
}

// prepare chooses the site policies of the queues and topics, which take effect when the sites are linked.
func (p *sitePair) prepare() {
	if p == nil {
		return
	}
	modes := pick(p.rng, [][]api.SiteMode{{api.SiteAsync, api.SiteDegrade, api.SiteWait}, {api.SiteAsync, api.SiteWait}, {api.SiteAsync, api.SiteAsync, api.SiteDegrade}, {api.SiteWait}})
	for _, s := range p.w.sites {
		s.newRelocator()
	}
	for _, q := range p.w.queues {
		if q.push == nil {
			p.units = append(p.units, q)
		}
	}
	for _, t := range p.w.topics {
		p.units = append(p.units, t.asQueue)
	}
	for _, q := range p.units {
		q.attrs.Site.Mode = pick(p.rng, modes)
		p.w.home().opened[q.unit] = true
	}
}

// begin starts the link's heartbeat and schedules the linking of the sites.
func (p *sitePair) begin() {
	if p != nil {
		p.wan.heartbeat()
		p.w.after(compareInterval, p.w.keepComparing)
		p.w.after(p.rng.skewedLow(0, time.Second), p.link)
	}
}

func (p *sitePair) link() {
	w := p.w
	if p.operations != nil {
		p.operations.link(w.home(), w.home().other)
		return
	}
	w.trace.logf(w.now, "the sites are linked")
	for _, s := range w.sites {
		s.metadata.must(&meta.PutSites{Sites: api.Sites{
			Other: s.other.asOther(), MetadataOwner: w.home().id, PeerLevel: s.other.level(),
		}})
	}
	p.linked, p.links = true, 1
	for _, q := range p.units {
		q.attrs.Site.Home = w.home().id
		p.setMode(q, q.attrs.Site.Mode)
	}
	if p.rng.chance(50) {
		p.addWitness(p.links)
	}
	w.after(p.rng.between(0, loadTime), p.addQueue)
}

// setMode sets the site policy of a queue or topic.
func (p *sitePair) setMode(q *queue, mode api.SiteMode) {
	if p.operations != nil {
		p.operations.setMode(pick(p.rng, p.w.sites), q, mode)
		return
	}
	m := p.w.metadata
	q.leftWaitPolicy = q.leftWaitPolicy || q.attrs.Site.Mode == api.SiteWait && mode != api.SiteWait
	q.attrs.Site.Mode = mode
	if !p.linked {
		return
	}
	if q.subject.Topic {
		m.must(&meta.SetTopic{Owner: owner, Name: q.subject.Name, Settings: api.TopicSettings{SiteMode: &mode}})
	} else {
		m.change(q)
	}
	m.runTasks()
}

// addQueue creates a queue after the link, so that it has a mirror from the start.
func (p *sitePair) addQueue() {
	w := p.w
	if w.phase != loading || w.home().lost {
		return
	}
	q := w.addQueue("born linked", pick(p.rng, w.home().setIDs()))
	q.attrs.Site = api.SitePolicy{Home: w.home().id, Mode: api.SiteMode(p.rng.IntN(int(api.SiteWait) + 1))}
	p.openLinked(q, 8000)
}

// openLinked opens a queue that was added after the link, and starts its clients with the numbers from first on.
func (p *sitePair) openLinked(q *queue, first int) {
	w := p.w
	w.metadata.patchRecord(q)
	p.units = append(p.units, q)
	w.newActor(q, first).openQueue(func() {
		w.home().opened[q.unit] = true
		w.startClients(q, first)
	})
}

// operate runs an operator's command on a random node of a site, and traces its error. It returns nil if that node is down.
func (p *sitePair) operate(at *site, work func(context.Context, *siteTask) error) *coroutine {
	n := pick(p.rng, at.nodes)
	if !n.serves() {
		return nil
	}
	return n.startSiteTask(func(ctx context.Context, c *siteTask) {
		if err := work(ctx, c); err != nil && ctx.Err() == nil {
			p.w.trace.logf(p.w.now, "the operator at site %d: %v", at.id, err)
		}
	})
}

// addWitness retries until both sites of the given link have a witness. All links of a run use the same witness.
func (p *sitePair) addWitness(link int) {
	missesWitness := func(s *site) bool { return !s.metadata.table().Sites().HasActiveWitness() }
	if p.w.phase != loading || p.links != link || !p.linked || !slices.ContainsFunc(p.w.sites, missesWitness) {
		return
	}
	p.operate(pick(p.rng, p.w.sites), func(ctx context.Context, c *siteTask) error {
		return failover.AddWitness(ctx, c, failover.WitnessChange{Addr: "witness", ID: uint64(link)}, false)
	})
	p.w.after(time.Second, func() { p.addWitness(link) })
}

// requestSwitch asks a site for a switchover or a forced failover.
func (p *sitePair) requestSwitch(at *site, r failover.SwitchRequest) {
	p.operate(at, func(ctx context.Context, c *siteTask) error {
		plan, err := failover.Begin(ctx, c, r)
		if err == nil && plan.FirstBlocker() != nil {
			p.w.stats.hit("switches refused: " + plan.FirstBlocker().Name)
			return fmt.Errorf("%s: %s", plan.FirstBlocker().Name, plan.FirstBlocker().Problem)
		}
		return err
	})
}

// requestSwitchover asks a random site for a switchover, or for the failback from the last switch.
func (p *sitePair) requestSwitchover(to *site, only []api.QueueID) {
	r := failover.SwitchRequest{To: to.id, Only: only}
	if p.rng.chance(30) {
		r.To = 0
	}
	p.requestSwitch(pick(p.rng, p.w.sites), r)
}

// requestFailover asks for a forced failover to a site. The operator confirms that the other site is stopped if it has no power. A
// reckless operator may confirm that even if it is false.
func (p *sitePair) requestFailover(at *site, only []api.QueueID) {
	stopped := at.other.powerFaults > 0 || p.reckless && (p.rng.chance(20) || p.needsConfirmation(at, only))
	if !at.lost {
		p.requestSwitch(at, failover.SwitchRequest{To: at.id, Only: only, Force: true, OperatorConfirmed: stopped})
	}
}

// needsConfirmation reports whether a forced failover needs the operator's confirmation: the site has no witness, and one of the
// selected units has never had the policy wait. In the operations workload it is enough that the unit does not have that policy now.
func (p *sitePair) needsConfirmation(at *site, only []api.QueueID) bool {
	return !at.metadata.table().Sites().HasActiveWitness() && slices.ContainsFunc(p.units, func(q *queue) bool {
		return (len(only) == 0 || slices.Contains(only, q.unit)) && q.attrs.Site.Mode != api.SiteWait && (!q.leftWaitPolicy || p.operations != nil)
	})
}

// keepTakingOver repeats takeOver every second, so that the surviving site ends up with all placement units.
func (p *sitePair) keepTakingOver(s *site) {
	p.takeOver(s)
	p.w.after(time.Second, func() { p.keepTakingOver(s) })
}

// takeOver issues the next command that a site needs to continue without a lost site.
func (p *sitePair) takeOver(s *site) {
	sites := s.metadata.table().Sites()
	if sites.Witness != "" && !sites.HasActiveWitness() { // a witness that is not active yet grants no leases
		p.operate(s, func(ctx context.Context, c *siteTask) error { return failover.RemoveWitness(ctx, c, true, false) })
	}
	if !sites.Switch.InProgress() && (!sites.Standalone || p.operations != nil && sites.MetadataOwner != s.id || sites.Failover.ID() < sites.PeerFailover.ID() || p.unsyncedUnit() != "") {
		p.requestFailover(s, nil)
	}
}

// observeSitesChange updates the oracle when a site's metadata record of the link changes.
func (p *sitePair) observeSitesChange(s *site, was, now *api.Sites) {
	p.w.trace.mix(14, uint64(p.w.now), uint64(s.id), now.Revision)
	if p.w.trace.on() {
		p.w.trace.logf(p.w.now, "site %d records %s", s.id, api.Payload(now))
	}
	if now.WentBack() && !was.WentBack() {
		p.checkWentBack(s, sprint("its record was ", string(api.Payload(was))))
	}
	if !now.Linked() {
		if was.Linked() {
			p.operations.recordUnlink(s, was)
		} else {
			p.w.stats.hit("queues that ceded during an unlink")
		}
		return
	}
	if now.Failover != was.Failover || now.FailoverAckedByPeer != was.FailoverAckedByPeer {
		s.failoverConfirmed = now.Failover.ID() > now.FailoverAckedByPeer && now.Failover.OperatorConfirmed
	}
	p.standaloneDeclared = p.standaloneDeclared || now.Standalone
	order := now.Switch
	switch peer := s.other.metadata.table().Sites(); {
	case order == was.Switch:
	case order.Ended != 0:
		p.w.stats.hit(map[bool]string{false: "planned", true: "forced"}[order.Forced] + " switches " + map[bool]string{true: "ended", false: "given up"}[order.AbortReason == ""])
	case order.Committed:
		p.stopped[order.SwitchID] = now.HasActiveWitness() || order.OperatorConfirmed
	case order.OperatorConfirmed && !now.HasActiveWitness() && (s.other.powerFaults == 0 || peer.Standalone || peer.Failover.ID() > peer.FailoverAckedByPeer):
		p.w.stats.hit("wrong words")
		p.wrongConfirmation = true
	}
}

// mayOverlap reports whether the old site may still reply for a placement unit that the other site has promoted in the given
// failover epoch. It may after a wrong confirmation by the operator. It also may if the failover relied only on the old site waiting
// for its mirror, as long as the unit is not degraded.
func (p *sitePair) mayOverlap(now *api.MirrorStatus, failoverEpoch api.SwitchID) bool {
	return p.w.exempt(p.wrongConfirmation, "two sites are active after a wrong confirmation") ||
		p.w.exempt(!p.stopped[failoverEpoch] && !now.Degraded, "the old site replies while it waits for its mirror")
}

// standalone reports whether the site has declared the other site gone, according to its metadata or the table of any of its nodes.
func (p *sitePair) standalone(s *site) bool {
	return s.metadata.table().Sites().Standalone || slices.ContainsFunc(s.nodes, func(n *node) bool { return n.knownTable().Sites().Standalone })
}

// maybeDuplicateStep occasionally delivers a step of a switch once more, up to seconds later.
func (p *sitePair) maybeDuplicateStep(set api.SetID, req api.Request) {
	step, ok := req.Call.(*api.MirrorControl)
	if !ok || !step.Step.Logged() || !p.rng.chance(p.wan.duplicate) {
		return
	}
	resets := p.wan.resets
	p.w.after(p.rng.skewedLow(0, 3*time.Second), func() {
		if p.wan.resets != resets {
			return
		}
		p.w.stats.hit("late steps of switches")
		late := &client{w: p.w, id: controllerClientID, rng: p.rng, leaders: map[api.SetID]api.NodeID{}}
		late.callLocal(set, req, stepTimeout, func(answer) {})
	})
}

// serves reports whether a site serves the placement unit: the unit is active there, or it has no mirror yet and this is the first
// site.
func (p *sitePair) serves(s *site, q *queue) bool {
	if p == nil {
		return true
	}
	role := p.unitOf(q.shard).sides[s].Role
	return role == api.MirrorActive || role == api.MirrorNone && s == p.w.home()
}

// mayMove reports whether to try a relocation at a site. Relocations are mostly tried where the unit is active.
func (p *sitePair) mayMove(q *queue, s *site) bool {
	return p == nil || p.linked && !s.lost && (p.serves(s, q) || p.rng.chance(10))
}

// heal ends the faults of the link and of whole sites.
func (p *sitePair) heal() {
	if p == nil {
		return
	}
	p.wan.heal()
	for _, s := range p.w.sites {
		s.witnessFaults = 0
		if !s.lost {
			s.powerFaults = 0
		}
	}
}

// pendingWork describes the two-site work that is not complete. It returns "" if there is none.
func (p *sitePair) pendingWork() string {
	if p == nil {
		return ""
	}
	if !p.linked || !p.adopted {
		return "the second site lacks metadata; "
	}
	if o := p.operations; o != nil && o.pendingWork() != "" {
		return o.pendingWork()
	}
	for _, s := range p.w.sites {
		if sites := s.metadata.table().Sites(); !s.lost && (sites.Switch.InProgress() || (failover.HasUrgentWork(sites) || sites.SyncStateUnknown) && !s.other.lost || s.other.lost && !sites.Standalone) {
			return fmt.Sprintf("site %d has %s; ", s.id, api.Payload(sites))
		}
	}
	return p.unsyncedUnit()
}

// logBatches writes the change batches of a replication request to a verbose trace.
func (p *sitePair) logBatches(from *replica, data []byte) {
	if !p.w.cfg.Verbose {
		return
	}
	batches, _ := command.ReadReplicationRequest(data)
	for _, batch := range batches {
		position := batch.Position
		if n := len(batch.Changes); n > 0 && batch.Purpose == command.PurposeReplicate {
			position = batch.Changes[n-1].Position
		}
		p.w.trace.logf(p.w.now, "node %d set %d ships for %d: purpose %d, seed %d from %d, %d changes, %+v", from.node.id, from.set, batch.Unit, batch.Purpose, batch.Seed, batch.First, len(batch.Changes), position)
	}
}
