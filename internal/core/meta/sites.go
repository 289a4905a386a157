package meta

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// PutSites replaces the record of the link between the sites. It is a compare-and-swap: the command is refused with
// api.ErrSitesChanged unless Sites.Revision equals the stored revision.
type PutSites struct {
	Sites  api.Sites
	Action string // the action for the audit log; empty for internal bookkeeping, which is not audited
}

func (c *PutSites) fields(f *form) {
	sites(f, &c.Sites)
	text(f, &c.Action)
}

func sites(f *form, s *api.Sites) {
	var data []byte
	if f.Writes {
		data = api.Payload(s)
	}
	f.Bytes(&data)
	if f.readingOK() && json.Unmarshal(data, s) != nil {
		f.fail("sites")
	}
}

func (c *PutSites) execute(s *State) Result {
	if c.Sites.Revision != s.sites.Revision {
		return Result{Err: api.ErrSitesChanged}
	}
	was := s.sites.Linked()
	if !was && c.Sites.Linked() {
		if why := s.whyNotLink(&c.Sites); why != "" {
			return Result{Err: api.ErrSite("%s", why)}
		}
	}
	if forced, before := c.Sites.Failover, s.sites.Failover; forced != nil && forced.Ended != 0 && (before == nil || before.SwitchID != forced.SwitchID || before.Ended == 0) {
		s.reopenShards(forced)
	}
	wereLong := s.LongSequenceNumbers()
	salts := s.sites.IDSalts
	s.sites = c.Sites
	if !s.sites.Linked() && len(s.sites.IDSalts) == 0 { // the record was read before RaiseLevel added the salt
		s.sites.IDSalts = salts
	}
	s.sites.Revision++
	joins := !was && s.IsMetadataFollower() // this cluster never had a queue, so its own earlier levels do not matter
	s.keepLongNumbers(wereLong && !joins)
	if was != s.sites.Linked() {
		s.onLinkChange()
	}
	if s.sites.Failover != nil {
		s.ensureLedger(api.ReportLedger, api.UntilSettled)
		s.ensureLedger(api.SettledLedger, api.LedgerRetention)
	}
	s.changed()
	return Result{}
}

// whyNotLink returns the reason why this cluster cannot be linked as described by to, or "" if it can.
func (t *tables) whyNotLink(to *api.Sites) string {
	switch {
	case to.Other.Number == t.Site():
		return fmt.Sprintf("both clusters are site %d; create the empty cluster again with another site.number", t.Site())
	case sortedmap.Len(t.relocations) > 0:
		return "a queue or topic is being moved, split or merged; link the sites when that has ended, see: cmq cluster moves"
	case to.MetadataOwner == to.Other.Number && sortedmap.Len(t.queues)+sortedmap.Len(t.topics) > 0:
		return "this cluster has queues or topics, and only an empty cluster can join another site"
	case to.MetadataOwner == to.Other.Number && (t.nextQueue > 1 || sortedmap.Len(t.idRanges) > 0):
		// Its sets would refuse the other site's queues and topics with the same ids.
		return "this cluster has had queues or topics, and only a cluster that never had any can join another site; create it again with empty data directories"
	case to.MetadataOwner == to.Other.Number && len(t.Accounts())+sortedmap.Len(t.users)+sortedmap.Len(t.policies) > 1:
		return "this cluster has accounts, users or policies of its own, and only an empty cluster can join another site"
	}
	return ""
}

// home returns the home site for a queue or topic that is created now, or 0 if there is no link.
func (t *tables) home() api.SiteID {
	if !t.sites.Linked() {
		return 0
	}
	return t.Site()
}

// onLinkChange runs when a link is created or removed. It resets the synchronization of global metadata and updates the home site of
// every queue and topic.
func (s *State) onLinkChange() {
	s.globalSync, s.ownerChanges, s.conflictNotes, s.localKeys = GlobalSyncState{IDFloor: s.globalSync.IDFloor}, nil, nil, nil
	s.revocations.shared = false
	if s.IsMetadataFollower() {
		s.localKeys = sortedmap.Keys(s.keys)
		s.revocations.set(nil) // revocations in the joining, empty cluster must not revoke keys of the site that has the data
	} else if s.sites.Linked() {
		s.globalSync.Version = MetadataVersion{s.sites.OwnerSince, 1}
	}
	if s.sites.Linked() {
		s.bumpVersions(0, func(p *api.SitePolicy) { p.Home = s.Site() })
		return
	}
	s.forgetHomes()
	// After a restore from a backup, shards may have a newer version than the metadata, or may be missing. So use a higher base
	// version, and reopen all shards.
	s.bumpVersions(epochBaseVersion(s.sites.OwnerSince+1), func(p *api.SitePolicy) { p.Home = 0 })
	s.reopenShards(new(api.Switch))
}

// epochBaseVersion returns a version above all versions that queues, topics and subscriptions were given under earlier metadata
// owners.
func epochBaseVersion(ownerSince api.SwitchID) uint64 { return uint64(ownerSince) << 32 }

// bumpVersions gives every queue, topic and subscription a new version of at least minVersion, applies change to the site policies,
// and creates tasks to update all shards.
func (s *State) bumpVersions(minVersion uint64, change func(*api.SitePolicy)) {
	for _, old := range sortedmap.Values(s.queues) {
		q := new(*old)
		q.Version = max(q.Version+1, minVersion)
		change(&q.Attributes.Site)
		sortedmap.Set(s.queues, q.ID, q)
		for _, shard := range q.Shards {
			s.changeShard(shard, q.Version)
		}
	}
	for _, old := range sortedmap.Values(s.topics) {
		topic := new(*old)
		topic.Version = max(topic.Version+1, minVersion)
		change(&topic.Site)
		sortedmap.Set(s.topics, topic.ID, topic)
		s.changeSubscriptions(topic, minVersion)
		s.changeHistory(topic, old)
	}
}

// reopenShards creates tasks for all shards that a forced failover has promoted, because operations that opened or changed them at
// the other site may never have arrived here. A shard that was relocated at this site is known to exist, so it is only updated.
func (s *State) reopenShards(forced *api.Switch) {
	for _, q := range sortedmap.Values(s.queues) {
		for _, shard := range q.Shards {
			if forced.Covers(q.ID) && shard.Epoch == 1 {
				sortedmap.Set(s.tasks, shard.ID, task{Kind: OpenShard, Set: shard.Set, Version: q.Version})
			} else if forced.Covers(q.ID) {
				s.changeShard(shard, q.Version)
			}
		}
	}
	for _, sub := range sortedmap.Values(s.subscriptions) {
		if topic, _ := sortedmap.Get(s.topics, sub.Topic); forced.Covers(api.QueueID(topic.ID)) {
			sortedmap.Set(s.tasks, sub.ID.Shard(), task{Kind: OpenShard, Set: topic.Set, Version: sub.Version})
		}
	}
	for _, topic := range sortedmap.Values(s.topics) {
		if forced.Covers(api.QueueID(topic.ID)) {
			s.changeHistory(topic, nil)
		}
	}
}

// checkMode refuses a site mode that cannot be stored. A nil mode means that the setting is absent.
func (t *tables) checkMode(mode *api.SiteMode) *api.Error {
	switch {
	case mode == nil:
		return nil
	case t.level < featureSites:
		return api.ErrUpgradePending
	case *mode > api.SiteWait:
		return api.ErrParameterRange("sitePolicy")
	}
	return nil
}

func sitePolicy(f *form, p *api.SitePolicy) {
	unsigned(f, &p.Mode)
	unsigned(f, &p.Home)
	if p.Mode > api.SiteWait || p.Home > api.LastSite {
		f.fail("site policy")
	}
}

// AtSite renumbers the data sets of a bootstrap plan, which start at 1, into the site's range of set numbers.
func (c *Bootstrap) AtSite(site api.SiteID) *Bootstrap {
	first, _ := site.SetRange()
	for i := range c.Sets {
		if c.Sets[i].ID != api.ControllerSet {
			c.Sets[i].ID += first - 1
		}
	}
	return c
}

// Unit is a placement unit: a shard of a queue, or a topic with its subscriptions. A unit is active as a whole at one of the two
// sites.
type Unit struct {
	Shard           api.ShardID
	Set             api.SetID // the unit's set at this site
	Topic           bool
	NoSubscriptions bool `json:"Bare"` // a topic without subscriptions and history, of which its set may have no state
	Owner, Name     string
	Policy          api.SitePolicy
}

// UnitOf returns the placement unit to which a shard belongs, with its Shard, Topic and Policy only. The result is zero if the table
// does not know the shard.
func (t *Table) UnitOf(shard api.ShardID) Unit {
	if q := t.QueueByID(shard.Queue()); q != nil {
		return Unit{Shard: shard, Policy: q.Attributes.Site}
	}
	id := api.TopicID(shard.Queue())
	if sub := t.SubscriptionByShard(shard); sub != nil {
		id = sub.Topic
	}
	if topic := t.TopicByID(id); topic != nil {
		return Unit{Shard: id.Shard(), Topic: true, Policy: topic.Site}
	}
	return Unit{}
}

// Destinations returns the shards to which a placement unit passes messages by itself: those of its dead-letter queues and, for a
// topic, of its subscribed queues.
func (t *Table) Destinations(unit api.ShardID) (shards []api.ShardID) {
	add := func(q *api.Queue) {
		for i := 0; q != nil && i < len(q.Shards); i++ {
			shards = append(shards, q.Shards[i].ID)
		}
	}
	if q := t.QueueByID(unit.Queue()); q != nil {
		add(t.QueueByID(q.Attributes.DeadLetter.Queue))
		return shards
	}
	for _, sub := range t.Subscriptions(api.TopicID(unit.Queue())) {
		add(t.QueueByID(sub.Push.DeadLetter))
		if sub.Protocol == api.ProtocolQueue {
			add(t.QueueOf(sub))
		}
	}
	return shards
}

// Units returns all placement units except the ledgers, ordered by shard id.
func (t *Table) Units() []Unit {
	list := make([]Unit, 0, sortedmap.Len(t.queues)+sortedmap.Len(t.topics))
	for _, q := range sortedmap.Values(t.queues) {
		list = appendQueueUnits(list, q)
	}
	for _, topic := range sortedmap.Values(t.topics) {
		list = append(list, t.topicUnit(topic))
	}
	slices.SortFunc(list, func(a, b Unit) int { return cmp.Compare(a.Shard, b.Shard) })
	return list
}

// UnitsOf lists the placement units of one queue or topic.
func (t *Table) UnitsOf(id api.QueueID) []Unit {
	if topic := t.TopicByID(api.TopicID(id)); topic != nil {
		return []Unit{t.topicUnit(topic)}
	}
	if q, ok := sortedmap.Get(t.queues, id); ok {
		return appendQueueUnits(nil, q)
	}
	return nil
}

func appendQueueUnits(list []Unit, q *api.Queue) []Unit {
	for _, shard := range q.Shards {
		list = append(list, Unit{shard.ID, shard.Set, false, false, q.Owner, q.Name, q.Attributes.SiteOf(shard.ID)})
	}
	return list
}

func (t *Table) topicUnit(topic *api.Topic) Unit {
	bare := lenOf(t.subscribed, topic.ID) == 0 && !topic.HasHistoryShard()
	return Unit{topic.ID.Shard(), topic.Set, true, bare, topic.Owner, topic.Name, topic.Site}
}

// IsMetadataFollower reports whether the other site owns the global metadata.
func (t *tables) IsMetadataFollower() bool {
	return t.sites.Linked() && t.sites.MetadataOwner == t.sites.Other.Number
}

// Sites returns the record of the link between the sites.
func (t *Table) Sites() *api.Sites { return &t.sites }

// SharedLevel returns the feature level that this cluster and its linked site both have; see api.Sites.SharedLevel.
func (t *tables) SharedLevel() api.SharedLevel { return t.sites.SharedLevel(t.level) }

// CanMoveLinks reports whether api.SNSIdentity.BaseURL can be changed. Like every SNS setting, it is refused while the other site is not
// known to support SNS, as after a new link.
func (t *tables) CanMoveLinks() bool {
	return t.level >= featureMovableLinks && t.SharedLevel() >= featureSNS
}

// Site returns this cluster's site number, which is derived from its set numbers.
func (t *tables) Site() api.SiteID {
	last := sortedmap.MaxKey(t.sets)
	return last.Site()
}
