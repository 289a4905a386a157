// Package status combines what the sets of two sites report about their placement units into the output of "cmq site status". It is
// pure: package node collects a Report from each site and calls Combine.
package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Report is what one site reports about itself. It is sent over the link as JSON.
type Report struct {
	Site       adminapi.SiteStatus `json:"site"` // without the counts
	Switch     *api.Switch         `json:"switch,omitempty"`
	Units      []api.MirrorStatus  `json:"families"`
	OwnerUnits []meta.Unit         `json:"listed,omitempty"` // all units, if the site owns the metadata; the follower may not know them yet
	Settings   drift.Site          `json:"settings,omitzero"`

	LedgerLacksRoom bool `json:"ledgerLacksRoom,omitempty"` // no disk space for more of its reconciliation report
}

// TroubleReportWaits is the kind of the trouble of a site whose reconciliation report waits for disk space.
const TroubleReportWaits = "report-waits"

// Table is the metadata of the site that the operator has asked.
type Table interface {
	Sites() *api.Sites
	Units() []meta.Unit
	Destinations(unit api.ShardID) []api.ShardID
	AccountName(number string) string
}

// siteView is a Report, indexed by placement unit.
type siteView struct {
	*adminapi.SiteStatus
	units map[api.ShardID][]*api.MirrorStatus // two entries during a relocation
	table Table

	ledgerLacksRoom bool
	// unreported counts the active queues that have no mirror, because the other site has not reported them yet.
	// mirrored has the counts of all other queues.
	unreported int
	mirrored   adminapi.MirrorCounts
}

func newSiteView(table Table, r *Report, into *adminapi.SiteStatus) *siteView {
	s := &siteView{SiteStatus: into, table: table, ledgerLacksRoom: r.LedgerLacksRoom}
	s.units = make(map[api.ShardID][]*api.MirrorStatus, len(r.Units))
	for i := range r.Units {
		f := &r.Units[i]
		s.units[f.PlacementUnit] = append(s.units[f.PlacementUnit], f)
	}
	return s
}

// complete reports whether all sets of the site have responded.
func (s *siteView) complete() bool { return s.Answers && len(s.SilentSets) == 0 }

// Combine builds the status of a linked cluster.
func Combine(table Table, here, there *Report) *adminapi.SitesStatus {
	all := &adminapi.SitesStatus{Linked: true, Sites: []adminapi.SiteStatus{here.Site, there.Site}, Switch: here.Switch, Troubles: []adminapi.SiteTrouble{}}
	if s := there.Switch; s != nil && (all.Switch == nil || s.SwitchID > all.Switch.SwitchID) {
		all.Switch = s
	}
	if s := table.Sites(); !there.Site.Answers && !all.Switch.InProgress() && all.Switch.ID() < max(s.OwnerSince, s.FailoverAcked, s.PeerFailover.ID()) {
		all.Switch = nil // the other site has begun a later switch
	}
	views := [2]*siteView{newSiteView(table, here, &all.Sites[0]), newSiteView(table, there, &all.Sites[1])}
	for _, shards := range byQueue(union(table.Units(), there.OwnerUnits)) {
		q := queueAt(views, shards)
		q.AccountName = table.AccountName(q.Account)
		all.Queues = append(all.Queues, q)
	}
	slices.SortStableFunc(all.Queues, func(a, b adminapi.QueueAtSites) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(api.FoldName(a.Name), api.FoldName(b.Name)))
	})
	for _, s := range views {
		s.OwnsMetadata = s.Number == table.Sites().MetadataOwner
		for _, t := range s.problems(here.Site.Link.Up) {
			if t.Kind != "paused" || s == views[0] || !here.Site.Link.Paused { // report a pause only once
				all.Troubles = append(all.Troubles, t)
			}
		}
	}
	for _, d := range drift.Compare(here.Settings, there.Settings) {
		kind := "settings-notice"
		if d.Harmful() {
			kind = "settings"
		}
		all.Troubles = append(all.Troubles, adminapi.SiteTrouble{Kind: kind, Site: here.Site.Name, What: d.What(), Means: d.Means(), Do: d.Do()})
	}
	return all
}

// union merges the units of two tables, sorted by shard.
func union(here, there []meta.Unit) []meta.Unit {
	all := slices.Concat(here, there)
	slices.SortStableFunc(all, func(a, b meta.Unit) int { return cmp.Compare(a.Shard, b.Shard) })
	return slices.CompactFunc(all, func(a, b meta.Unit) bool { return a.Shard == b.Shard })
}

// byQueue groups the shards of each queue, which are adjacent in the input.
func byQueue(units []meta.Unit) (groups [][]meta.Unit) {
	from := 0
	for i := range units {
		if i+1 == len(units) || units[i+1].Shard.Queue() != units[i].Shard.Queue() {
			groups, from = append(groups, units[from:i+1]), i+1
		}
	}
	return groups
}

// queueAt builds the row of a queue or topic, and adds it to the counts of both sites.
func queueAt(views [2]*siteView, shards []meta.Unit) adminapi.QueueAtSites {
	first := &shards[0]
	q := adminapi.QueueAtSites{Account: first.Owner, Name: first.Name, Topic: first.Topic, ActiveAt: []string{}}
	q.Policy, q.Down = first.Policy.Mode.APIValues()
	var counts [2]adminapi.MirrorCounts
	for i, s := range views {
		counts[i] = s.count(shards, views[1-i])
		c := &counts[i]
		s.Add(*c)
		if c.Active > 0 {
			q.ActiveAt = append(q.ActiveAt, s.Name)
		}
		q.Behind = q.Behind.Plus(c.Behind())
		q.Degraded, q.Stalled, q.Seeding, q.Demoted = q.Degraded || c.Degraded > 0, q.Stalled || c.Stalled > 0, q.Seeding || c.Seeding > 0, q.Demoted || c.Demoted > 0
	}
	for i, s := range views {
		if counts[i].Active > 0 && counts[1-i].Demoted > 0 {
			s.unreported++
		} else {
			s.mirrored.Add(counts[i])
		}
	}
	if len(q.ActiveAt) > 0 {
		return q
	}
	for i, s := range views {
		here, there := s.units[first.Shard] != nil, views[1-i].units[first.Shard] != nil
		switch {
		case here:
		case !s.complete():
			q.Presumed = counts[1-i].Switching == 0
			if there && q.Presumed {
				q.ActiveAt = append(q.ActiveAt, s.Name)
			}
		case !there && s.Number == first.Policy.Home: // as far as is known, no set has it yet
			s.Active++
			q.ActiveAt = append(q.ActiveAt, s.Name)
		}
	}
	return q
}

// has reports whether a set of the site has the unit in one of the roles.
func (s *siteView) has(unit api.ShardID, roles ...api.MirrorRole) bool {
	return slices.ContainsFunc(s.units[unit], func(f *api.MirrorStatus) bool { return slices.Contains(roles, f.Role) })
}

// awaitingMirror reports whether this is the unit's home site and the unit has no mirror yet, because its set has not yet learned of
// the link or of the unit.
func (s *siteView) awaitingMirror(f *meta.Unit, other *siteView) bool {
	return s.Number == f.Policy.Home && s.complete() && other.complete() && s.units[f.Shard] == nil &&
		!other.has(f.Shard, api.MirrorActive, api.MirrorStandby, api.MirrorDemoted)
}

// destinationIsBehind reports whether a unit that is in sync may have passed on messages while it was degraded, which the mirror of
// their destination does not have yet. The unit's own mirror has forgotten them, so a failover would lose them.
func (s *siteView) destinationIsBehind(f *api.MirrorStatus) bool {
	if f.InSyncMillis == 0 {
		return false
	}
	behind := func(to *api.MirrorStatus) bool { return to.Lag.Millis > f.InSyncMillis }
	return slices.ContainsFunc(s.table.Destinations(f.PlacementUnit), func(to api.ShardID) bool { return slices.ContainsFunc(s.units[to], behind) })
}

// count returns the counts for one queue. Each count is 1 if any shard of the queue is in that state.
func (s *siteView) count(shards []meta.Unit, other *siteView) (c adminapi.MirrorCounts) {
	setIf := func(count *int, is bool) {
		if is {
			*count = 1
		}
	}
	for _, shard := range shards {
		if s.awaitingMirror(&shard, other) {
			c.Active = 1
			setIf(&c.Seeding, !shard.NoSubscriptions)
		}
		for _, f := range s.units[shard.Shard] {
			active, synchronous := f.Role == api.MirrorActive, f.Mode != api.SiteAsync
			setIf(&c.Active, active)
			disconnected := !s.Link.Up || s.Link.Paused
			waits := active && (f.Mode == api.SiteWait || f.WaitsForMirror) && !f.Degraded && !f.MayDegrade
			stalled := waits && (disconnected || f.MirrorFull)
			setIf(&c.Stalled, stalled)
			setIf(&c.MirrorFull, active && f.MirrorFull)
			setIf(&c.Degraded, active && synchronous && (f.Degraded || disconnected && !stalled))
			policyPending := f.Mode < shard.Policy.Mode // the row shows the stricter policy, and the set does not apply it yet
			setIf(&c.Seeding, f.Seeding || active && (!f.MirrorResponded || policyPending || other.has(f.PlacementUnit, api.MirrorUninitialized)))
			setIf(&c.Seeding, active && synchronous && s.destinationIsBehind(f))
			setIf(&c.Switching, !active && f.Replicating)
			setIf(&c.Demoted, f.Role == api.MirrorDemoted && !f.Reported)
			if synchronous {
				c.SyncBehind = c.SyncBehind.Plus(f.Lag)
			} else {
				c.AsyncBehind = c.AsyncBehind.Plus(f.Lag)
			}
		}
	}
	return c
}

// replicationTroubles returns the troubles of a site that answers. A queue that is not reported yet has no mirror, so
// its lag says nothing about the link or about what the other site has.
func (s *siteView) replicationTroubles() []adminapi.SiteTrouble {
	health := s.SiteHealth
	health.AsyncBehind = s.mirrored.AsyncBehind
	health.SyncBehind = s.mirrored.SyncBehind
	if s.unreported == 0 || !s.ledgerLacksRoom {
		return health.Troubles()
	}
	health.Seeding = s.mirrored.Seeding
	return append(health.Troubles(), adminapi.SiteTrouble{
		Kind: TroubleReportWaits,
		What: fmt.Sprintf("the reconciliation report waits for disk space; queues and topics without a mirror: %d",
			s.unreported),
		Means: "They are not replicated to " + s.Link.To + " until their report is complete. " +
			"If this site is lost now, their messages can be lost too.",
		Do: "Run the consumers at this site, add disk space, or settle entries with: cmq site reconcile",
	})
}

// problems lists the problems of one site. While the link is down, it does not also report that the site does not respond.
func (s *siteView) problems(linkUp bool) (list []adminapi.SiteTrouble) {
	switch {
	case s.Answers:
		list = s.replicationTroubles()
	case linkUp:
		list = append(list, adminapi.SiteTrouble{Kind: "silent", What: "the site did not answer the status request: " + s.Why,
			Means: "The state of the queues and topics that are active at that site is unknown.", Do: "Run cmq cluster status at that site."})
	}
	if len(s.SilentSets) > 0 {
		list = append(list, adminapi.SiteTrouble{Kind: "silent-sets", Severe: true, What: fmt.Sprintf("replica sets %v do not answer", s.SilentSets),
			Means: "That site neither serves nor replicates the queues and topics on these sets, " +
				"and the table does not count them.", Do: "Run cmq cluster status at that site."})
	}
	for i := range list {
		list[i].Site = s.Name
	}
	return list
}
