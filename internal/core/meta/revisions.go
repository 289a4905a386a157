package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// Revision identifies a part of a table within this process. If two tables have equal revisions of a part, they agree in that part, in
// the feature level, and in the linked site and the witness. The converse does not hold. The zero value is the revision of no table.
//
// A result that takes a walk over a large part should be kept for a Revision, not for a Version: the version also increases whenever
// the use of an access key is recorded, which in a cluster with many keys is every second. The revision of the record
// of the sites is no better, because idle linked sites keep advancing their history in it.
type Revision struct {
	level      api.ClusterLevel
	otherSite  uint64 // its cluster id; 0: not linked
	witness    string
	follower   bool
	maps       [10]sortedmap.Revision
	signingKey *api.SigningKey
	nextQueue  api.QueueID
	localKeys  int
}

func (t *Table) revision(maps ...sortedmap.Revision) Revision {
	r := Revision{level: t.level, witness: t.sites.Witness, follower: t.IsMetadataFollower()}
	if t.sites.Linked() {
		r.otherSite = t.sites.Other.Cluster
	}
	copy(r.maps[:len(maps)], maps)
	return r
}

// KeysRevision covers access keys, users and accounts, but not the histories of keys.
func (t *Table) KeysRevision() Revision {
	return t.revision(sortedmap.RevisionOf(t.keys), sortedmap.RevisionOf(t.users), sortedmap.RevisionOf(t.accounts))
}

// AlarmsRevision covers the alarms, their rules and channels, and the accounts.
func (t *Table) AlarmsRevision() Revision {
	return t.revision(
		sortedmap.RevisionOf(t.accounts), sortedmap.RevisionOf(t.alarms.active), sortedmap.RevisionOf(t.alarms.rules), sortedmap.RevisionOf(t.alarms.channels),
	)
}

// GlobalRevision covers the records of ChangedGlobalRecords.
func (t *Table) GlobalRevision() Revision {
	r := t.revision(
		sortedmap.RevisionOf(t.accounts), sortedmap.RevisionOf(t.users), sortedmap.RevisionOf(t.policies), sortedmap.RevisionOf(t.keys),
		sortedmap.RevisionOf(t.queues), sortedmap.RevisionOf(t.topics), sortedmap.RevisionOf(t.subscriptions),
		sortedmap.RevisionOf(t.shares), sortedmap.RevisionOf(t.idRanges), sortedmap.RevisionOf(t.gaps),
	)
	r.signingKey, r.nextQueue, r.localKeys = t.signingKey, t.nextQueue, len(t.localKeys)
	return r
}

// orEmpty returns t, or an empty table in place of nil.
func (t *Table) orEmpty() *Table {
	if t == nil {
		return New().Table()
	}
	return t
}

// ChangedResources lists, sorted, the ids of the queues, topics and subscriptions that were created, changed or deleted since the table
// before. A change of a relocation counts as a change of its resource, and a change of a topic as one of its subscriptions. The work is
// proportional to the changes. If before is nil, it lists all resources.
func (t *Table) ChangedResources(before *Table) []api.QueueID {
	before = before.orEmpty()
	ids := append(sortedmap.Changed(before.queues, t.queues), sortedmap.Changed(before.relocations, t.relocations)...)
	for _, id := range sortedmap.Changed(before.topics, t.topics) {
		ids = append(ids, api.QueueID(id))
	}
	subscriptions := sortedmap.Changed(before.subscriptions, t.subscriptions)
	for _, id := range ids {
		if ofTopic, ok := sortedmap.Get(t.subscribed, api.TopicID(id)); ok {
			subscriptions = append(subscriptions, sortedmap.Keys(ofTopic)...)
		}
	}
	for _, id := range subscriptions {
		ids = append(ids, api.QueueID(id))
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// ChangedKeys is like ChangedResources for access keys.
func (t *Table) ChangedKeys(before *Table) []string {
	return sortedmap.Changed(before.orEmpty().keys, t.keys)
}
