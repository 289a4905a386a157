package meta

import (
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
	level      api.Level
	otherSite  uint64 // its cluster id; 0: not linked
	witness    string
	follower   bool
	pairSecret string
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

// SubscriptionsRevision covers topics and subscriptions.
func (t *Table) SubscriptionsRevision() Revision {
	return t.revision(sortedmap.RevisionOf(t.topics), sortedmap.RevisionOf(t.subscriptions))
}

// KeysRevision covers access keys, users and accounts, but not the histories of keys.
func (t *Table) KeysRevision() Revision {
	return t.revision(sortedmap.RevisionOf(t.keys), sortedmap.RevisionOf(t.users), sortedmap.RevisionOf(t.accounts))
}

// SecretsRevision covers everything that can hold a secret.
func (t *Table) SecretsRevision() Revision {
	r := t.revision(sortedmap.RevisionOf(t.keys), sortedmap.RevisionOf(t.subscriptions), sortedmap.RevisionOf(t.alarms.channels))
	r.signingKey, r.pairSecret = t.signingKey, t.sites.Secret
	return r
}

// MonitoringRevision covers queues, topics, subscriptions, relocations and accounts, and the alarms with their rules and channels.
func (t *Table) MonitoringRevision() Revision {
	return t.revision(
		sortedmap.RevisionOf(t.queues), sortedmap.RevisionOf(t.topics), sortedmap.RevisionOf(t.subscriptions),
		sortedmap.RevisionOf(t.relocations), sortedmap.RevisionOf(t.accounts),
		sortedmap.RevisionOf(t.alarms.active), sortedmap.RevisionOf(t.alarms.rules), sortedmap.RevisionOf(t.alarms.channels),
	)
}

// GlobalRevision covers the result of AppendGlobalRecords.
func (t *Table) GlobalRevision() Revision {
	r := t.revision(
		sortedmap.RevisionOf(t.accounts), sortedmap.RevisionOf(t.users), sortedmap.RevisionOf(t.policies), sortedmap.RevisionOf(t.keys),
		sortedmap.RevisionOf(t.queues), sortedmap.RevisionOf(t.topics), sortedmap.RevisionOf(t.subscriptions),
		sortedmap.RevisionOf(t.shares), sortedmap.RevisionOf(t.idRanges), sortedmap.RevisionOf(t.gaps),
	)
	r.signingKey, r.nextQueue, r.localKeys = t.signingKey, t.nextQueue, len(t.localKeys)
	return r
}
