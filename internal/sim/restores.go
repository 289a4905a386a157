package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/meta"
)

// The fault "restore" copies all disks and the metadata of a site at one moment, like a snapshot of its virtual machines, and later
// restores that copy. Invariant 1 of the two-site design says that the site then serves nothing and overwrites nothing.

// siteCopy is the state of a site at an earlier moment, with the oracle's history of its sets at that moment.
type siteCopy struct {
	site     *site
	at       time.Duration
	link     int // the value of sitePair.links at that moment
	disks    []*vfs.SavedCopy
	metadata []byte
	number   uint64 // of the last entry of set 0
	count    uint64 // the site's history counter
	sets     map[api.SetID]*setHistory
}

// restoreTime is the minimum time for which a restored site is down. Every request to its earlier processes has ended by then.
const restoreTime = 2500 * time.Millisecond

func (f *fault) restore() {
	o, s := f.w.operations(), f.anySite()
	if s == nil || !o.intact() || !o.allMirrored() {
		return
	}
	f.logf("site %d is copied", s.id)
	c := s.copy()
	f.later(f.rng.skewedLow(0, 10*time.Second), func() { f.restoreWhenOlder(c) })
}

// allMirrored reports whether every placement unit has a role at both sites. An earlier copy is like a copy from before the link,
// because some of its sets know of no other site.
func (o *operations) allMirrored() bool {
	return !slices.ContainsFunc(o.p.units, func(q *queue) bool {
		sides := o.p.historyOf(q).sides
		return o.exists(q) && (sides[o.w.sites[0]].Role == api.MirrorNone || sides[o.w.sites[1]].Role == api.MirrorNone)
	})
}

func (s *site) copy() *siteCopy {
	table := s.metadata.table()
	c := &siteCopy{
		site: s, at: s.w.now, link: s.w.pair.links, metadata: table.Encode(), number: s.metadata.number,
		count: table.Sites().History.Count, sets: map[api.SetID]*setHistory{},
	}
	for _, n := range s.nodes {
		c.disks = append(c.disks, n.saveDisk())
	}
	for _, id := range s.setIDs() {
		c.sets[id] = s.w.oracle.sets[id].clone()
	}
	return c
}

func (t *setHistory) clone() *setHistory {
	c := *t
	c.leaders, c.votes, c.entries, c.log, c.digests = maps.Clone(t.leaders), maps.Clone(t.votes), maps.Clone(t.entries), maps.Clone(t.log), maps.Clone(t.digests)
	c.voters = map[ballot]map[api.NodeID]bool{}
	for candidate, voters := range t.voters {
		c.voters[candidate] = maps.Clone(voters)
	}
	return &c
}

// restoreWhenOlder restores the copy as soon as the other site has stored a higher history counter than the copy has. Invariant 1
// guarantees nothing for a newer copy.
func (f *fault) restoreWhenOlder(c *siteCopy) {
	p, s := f.w.pair, c.site
	switch {
	case p.links != c.link || !p.operations.intact():
		return
	case s.other.metadata.table().Sites().History.Seen <= c.count:
		f.later(wanHeartbeat, func() { f.restoreWhenOlder(c) })
		return
	}
	f.countInjection()
	f.logf("site %d goes back to history counter %d", s.id, c.count)
	f.w.stats.hit("sites restored")
	d := restoreTime + f.rng.skewedLow(0, 4*time.Second)
	c.restore(d)
	f.maybeFailOver(s, d)
	if f.rng.chance(40) { // the site starts while the link is down
		f.beginOutage(d + f.outage())
	}
}

// restore stops the site, and starts it from the copy after the time d.
func (c *siteCopy) restore(d time.Duration) {
	s := c.site
	w := s.w
	state, err := meta.DecodeState(c.metadata)
	if err != nil {
		w.violation("simulator", "%v", err)
		return
	}
	s.restored = c
	s.metadata = &metadata{w: w, site: s, rng: s.metadata.rng, state: state, number: c.number, inFlight: map[api.ShardID]bool{}}
	maps.Copy(w.oracle.sets, c.sets)
	w.pair.wan.reset()
	for i, n := range s.nodes {
		n.kill(vfs.KillProcess, "its site is restored")
		n.restoreDisk(c.disks[i])
		n.table, n.abandoned = s.metadata.table(), true
		w.after(d+n.rng.skewedLow(0, 500*time.Millisecond), func() {
			n.abandoned = false
			n.start()
			s.metadata.runTasks()
		})
	}
}

// rivalPromotion is promotedByPeer without the promotions that cannot make the other site active beside s. That holds only if a
// restore has erased the promotion, and an operator has then confirmed to s that the other site is stopped.
func (l *unitHistory) rivalPromotion(s *site, failoverEpoch api.SwitchID) (order api.SwitchID) {
	for later, f := range l.forks {
		erased := f.site.restored != nil && f.at > f.site.restored.at
		if later > failoverEpoch && f.site != s && !(erased && s.failoverConfirmed) {
			order = max(order, later)
		}
	}
	return order
}

// checkRestoredServes is called when a restored site acknowledges an operation. The site may do so only while it has no way to
// detect the restore. That is the case if it runs without the other site by an operator's decision, or under a lease from a witness
// that has seen no newer state of it.
func (p *sitePair) checkRestoredServes(st *replyStamp) {
	s := st.site
	sites, seen := s.metadata.table().Sites(), p.witness.Sites[s.id]
	unwarned := sites.Standalone || sites.Failover.ID() > sites.FailoverAckedByPeer
	if sites.Witness != "" {
		unwarned = seen.Count <= sites.History.Count && seen.Failover.ID() <= sites.Failover.ID()
	}
	switch {
	case !sites.Linked(): // an operator has chosen to continue with the older data
	case p.w.exempt(unwarned, "a restored site serves because nothing can warn it"):
		p.w.stats.hit("replies of a restored site that cannot know")
	default:
		p.w.violation("restored site serves", "site %d has started from an older copy, and confirms a %s for %s with the record %s",
			s.id, st.kind, st.unit.q.name, api.Payload(sites))
	}
}

// reportOverwrite reports the violation that the other site has accepted messages or global metadata from a restored site.
func (p *sitePair) reportOverwrite(from *site, what string) {
	p.w.violation("restored site overwrites", "site %d has started from an older copy, and site %d takes %s from it", from.id, from.other.id, what)
}
