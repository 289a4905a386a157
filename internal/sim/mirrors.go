package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// The oracle tracks the role of each site for each placement unit, as of the newest entry that any replica has applied. It therefore
// knows the unit's whole history: a tree of failover epochs, of which one branch survives.

// unitHistory is the history of a placement unit at both sites.
type unitHistory struct {
	q     *queue
	sides map[*site]*unitAtSite
	forks map[api.SwitchID]fork              // by the failover epoch that each fork starts
	sums  map[api.ReplicationPosition]uint64 // the unit's checksum at each replication position

	served map[*site]time.Duration // when a leader at that site last found the unit active and not fenced

	degradedAt time.Duration // when the unit was last seen active and degraded, or not mirrored

	revived  bool // a site has promoted it from a branch that the other site had already ended
	reseeded bool // a demoted site has dropped its whole state of the unit
}

// unitAtSite is the status of a placement unit at one site, and the set that has it.
type unitAtSite struct {
	api.MirrorStatus
	set api.SetID
}

// fork is a forced failover of a placement unit.
type fork struct {
	from          api.ReplicationPosition // the fork point
	uninitialized bool                    // the promoted site had no state of the unit
	site          *site
	at            time.Duration
}

func (p *sitePair) historyOf(q *queue) *unitHistory {
	l := p.histories[q.unit]
	if l == nil {
		l = &unitHistory{q: q, sides: map[*site]*unitAtSite{}, forks: map[api.SwitchID]fork{}, sums: map[api.ReplicationPosition]uint64{}, served: map[*site]time.Duration{}}
		for _, s := range p.w.sites {
			l.sides[s] = &unitAtSite{}
		}
		p.histories[q.unit] = l
	}
	return l
}

// observeUnits updates the histories of the placement units on a set. r is the first replica to apply its latest entry.
func (p *sitePair) observeUnits(r *replica) {
	if p == nil || r.node.site.restored != nil {
		return
	}
	b, s := r.m.Broker(), r.node.site
	for _, q := range p.units {
		now := unitAtSite{b.MirrorStatus(q.shard), r.set}
		l := p.historyOf(q)
		was := *l.sides[s]
		if now.Role == api.MirrorNone && was.set == r.set && p.operations != nil && p.operations.dropped(q, s) {
			*l.sides[s] = unitAtSite{}
		}
		if now.Role == api.MirrorNone || now.Role == was.Role && now.Position == was.Position && now.Reported == was.Reported && now.set == was.set {
			continue
		}
		if was.Role == api.MirrorNone && now.Role == api.MirrorActive { // a unit is never fenced before it is mirrored
			l.served[s] = p.w.now
		}
		if was.Role == api.MirrorNone || was.Role == api.MirrorActive && was.Degraded {
			l.degradedAt = p.w.now
		}
		*l.sides[s] = now
		p.w.sharing.observeUnit(&was, &now)
		if now.Role != was.Role || now.Position.FailoverEpoch != was.Position.FailoverEpoch {
			p.w.trace.logf(p.w.now, "%s (%d) is %s at site %d, set %d, at %+v", q.name, q.shard, now.Role, s.id, r.set, now.Position)
			p.observeRoleChange(l, s, was)
		}
		p.compareChecksums(l, s, b)
	}
}

// observeRoleChange records and checks a change of a placement unit's role or failover epoch at a site.
func (p *sitePair) observeRoleChange(l *unitHistory, s *site, was unitAtSite) {
	now, other := l.sides[s], l.sides[s.other]
	_, known := l.forks[now.Position.FailoverEpoch]
	switch {
	// one entry may both promote and demote the unit
	case (now.Role == api.MirrorActive || now.Role == api.MirrorDemoted) && now.Position.FailoverEpoch != 0 && !known:
		f := fork{from: was.Position, site: s, at: p.w.now}
		if now.ForkPoint != nil && (was.ForkPoint == nil || *was.ForkPoint != *now.ForkPoint) {
			f.from = *now.ForkPoint
		} else if now.ForkPoint == nil && was.Role == api.MirrorStandby { // the same entry has also handed the unit over
			f.from.Number = now.Position.Number - 1
		}
		f.uninitialized = f.from.Number == 0
		l.reseeded = l.reseeded || f.uninitialized && was.Role == api.MirrorDemoted // the same entry has dropped the state
		l.revived = l.revived || was.Role == api.MirrorDemoted || l.promotedByPeer(s, f.from.FailoverEpoch) != 0
		l.forks[now.Position.FailoverEpoch] = f
		p.w.stats.hit("families taken, " + string(cmp.Or(was.Role, "unknown")))
	case now.Role == api.MirrorActive && other.Role == api.MirrorActive && other.Position.FailoverEpoch == now.Position.FailoverEpoch:
		p.w.violation("one site", "%s is active at both sites in failover epoch %#x", l.q.name, now.Position.FailoverEpoch)
	case now.Role == api.MirrorActive && was.Role != api.MirrorNone:
		p.w.stats.hit("families handed over")
	case now.Role == api.MirrorUninitialized && was.Role == api.MirrorStandby:
		p.w.violation("mirror dropped", "site %d had %s at %+v, and has nothing of it now", s.id, l.q.name, was.Position)
	case now.Role == api.MirrorDemoted:
		p.w.stats.hit("families ceded")
	case now.Role == api.MirrorUninitialized && was.Role == api.MirrorDemoted:
		l.reseeded = true
		p.w.stats.hit("families copied whole")
	}
	for _, n := range s.nodes {
		n.after(n.rng.between(0, 50*time.Millisecond), n.applyTable)
	}
	if f := p.midSwitch; f != nil && p.w.phase == loading && was.Role != api.MirrorNone {
		p.midSwitch = nil
		f.disruptSwitch(l)
	}
}

// compareChecksums checks that a placement unit has the same checksum at both sites at the same replication position.
func (p *sitePair) compareChecksums(l *unitHistory, s *site, b *broker.Broker) {
	now := l.sides[s]
	if now.Role == api.MirrorUninitialized || now.Role == api.MirrorDemoted {
		return
	}
	sum := b.SumOf(l.q.shard)
	if old, ok := l.sums[now.Position]; !ok {
		l.sums[now.Position] = sum
	} else {
		p.w.stats.hit("twins compared")
		if old != sum {
			p.w.violation("mirrors differ", "%s has another sum at site %d than it had at %+v", l.q.name, s.id, now.Position)
		}
	}
}

// active returns the site at which the unit is active in the newest failover epoch. It returns nil if the unit is active at no
// surviving site.
func (l *unitHistory) active() (s *site) {
	for _, candidate := range l.q.w.sites {
		if side := l.sides[candidate]; !candidate.lost && side.Role == api.MirrorActive && (s == nil || l.sides[s].Position.Before(side.Position)) {
			s = candidate
		}
	}
	return s
}

// undone reports whether the stamped operation is missing from the branch of the history that leads to the given failover epoch.
func (l *unitHistory) undone(st *replyStamp, failoverEpoch api.SwitchID) bool {
	for failoverEpoch != st.position.FailoverEpoch {
		f, ok := l.forks[failoverEpoch]
		if !ok || f.uninitialized {
			return true
		}
		failoverEpoch = f.from.FailoverEpoch
		if failoverEpoch == st.position.FailoverEpoch {
			return st.position.Number > f.from.Number || st.at > f.at
		}
	}
	return false
}

// excusedByFailover reports whether the queue has had a forced failover, and counts that as an exemption for what has
// changed. p may be nil.
func (p *sitePair) excusedByFailover(q *queue, what string) bool {
	return p != nil && p.w.exempt(len(p.unitOf(q.shard).forks) > 0, "a forced failover may have changed "+what)
}

// promotedByPeer returns the newest forced failover after the given epoch in which a site other than s promoted the unit, or 0.
func (l *unitHistory) promotedByPeer(s *site, failoverEpoch api.SwitchID) (order api.SwitchID) {
	for later, f := range l.forks {
		if later > failoverEpoch && f.site != s {
			order = max(order, later)
		}
	}
	return order
}

// unsyncedUnit describes a placement unit that no site serves, or whose mirror has not caught up. It returns "" if there is none.
func (p *sitePair) unsyncedUnit() string {
	i := slices.IndexFunc(p.units, func(q *queue) bool {
		l := p.historyOf(q)
		s := l.active()
		if p.operations != nil && !p.operations.exists(q) {
			return false
		}
		if s == nil { // a set has no state for a topic without subscriptions
			return !q.subject.Topic || len(p.w.metadata.table().Subscriptions(api.TopicID(q.unit))) > 0
		}
		if s.other.lost {
			return false
		}
		mirror, want := l.sides[s.other], l.sides[s].Position
		want.Bytes = mirror.Position.Bytes // a relocated copy counts a few more bytes
		return mirror.Role != api.MirrorStandby || mirror.Position != want || mirror.Degraded && mirror.Mode != api.SiteAsync
	})
	if i < 0 {
		return ""
	}
	l := p.historyOf(p.units[i])
	return fmt.Sprintf("%s is %s and %s; ", l.q.name, api.Payload(l.sides[p.w.sites[0]]), api.Payload(l.sides[p.w.sites[1]]))
}
