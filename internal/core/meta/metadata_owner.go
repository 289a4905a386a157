package meta

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// One of two linked sites owns the global metadata: only that site executes commands that change it. The other site, the follower,
// adopts the resulting records.

// MetadataVersion identifies a state of the global metadata.
type MetadataVersion struct {
	OwnerSince api.SwitchID `json:"Reign"` // the switch that made the owner of that time the owner
	Number     uint64       // increases with every change
}

// Before reports whether m is older than other.
func (m MetadataVersion) Before(other MetadataVersion) bool {
	return cmp.Or(cmp.Compare(m.OwnerSince, other.OwnerSince), cmp.Compare(m.Number, other.Number)) < 0
}

// GlobalSyncState is the state that both sites share in addition to the global records.
type GlobalSyncState struct {
	Version   MetadataVersion `json:"Mark"`  // the newest version that this site has completely
	ForkPoint MetadataVersion `json:"Cut"`   // the version that the current owner had when it became the owner
	IDFloor   api.QueueID     `json:"Floor"` // the count at which a new id range starts
}

func (l *GlobalSyncState) fields(f *form) {
	for _, m := range []*MetadataVersion{&l.Version, &l.ForkPoint} {
		unsigned(f, &m.OwnerSince)
		unsigned(f, &m.Number)
	}
	unsigned(f, &l.IDFloor)
	if l.IDFloor>>countBits != 0 {
		f.fail("floor of ids")
	}
}

// SetMetadataOwner records which site owns the global metadata from the switch OwnerSince on. It has no effect unless that switch is
// later than the recorded one.
type SetMetadataOwner struct {
	Owner      api.SiteID
	OwnerSince api.SwitchID
	Forced     bool // this site becomes the owner by forced failover, and may be missing the other site's latest changes
}

func (c *SetMetadataOwner) fields(f *form) {
	unsigned(f, &c.Owner)
	unsigned(f, &c.OwnerSince)
	f.Bool(&c.Forced)
}

func (c *SetMetadataOwner) execute(s *State) Result {
	here := c.Owner == s.Site()
	switch {
	case !s.sites.Linked():
		return Result{Err: api.ErrSite("this cluster is not linked with another site")}
	case !here && (c.Owner != s.sites.Other.Number || c.Forced):
		return Result{Err: api.ErrParameters}
	case c.OwnerSince <= s.sites.OwnerSince:
		return Result{}
	}
	if here && s.IsMetadataFollower() {
		s.globalSync.ForkPoint, s.ownerChanges = s.globalSync.Version, nil
	}
	s.sites.MetadataOwner, s.sites.OwnerSince = c.Owner, c.OwnerSince
	s.sites.Revision++
	if here {
		s.globalSync.Version = MetadataVersion{c.OwnerSince, s.globalSync.Version.Number + 1}
	}
	if c.Forced {
		s.advanceIDCounters(s.nextSiteBlock)
		s.bumpVersions(epochBaseVersion(c.OwnerSince), func(*api.SitePolicy) {}) // otherwise updates that the old owner has yet to send to a shard would appear newer
	}
	s.changed()
	return Result{}
}

// GlobalSync returns the synchronization state of the global metadata.
func (t *Table) GlobalSync() GlobalSyncState { return t.globalSync }

// ChangesGlobalMetadata reports whether a command must be executed at the site that owns the metadata. It is always false without a
// link. It is also false for a revocation at a follower that shares revocations, because the follower executes those itself.
func (t *tables) ChangesGlobalMetadata(c Command) bool {
	if !t.sites.Linked() || t.IsMetadataFollower() && t.SharesRevocations() && Revokes(c) {
		return false
	}
	switch c := c.(type) {
	case *EnableKey:
		return !t.IsLocalKey(c.ID)
	case *DeleteKey:
		return !t.IsLocalKey(c.ID)
	}
	return typeOf(c).global
}

// DeletedBy returns the id of the queue, topic or subscription that a command would delete, or 0 if there is none.
func (t *Table) DeletedBy(c Command) api.QueueID {
	switch c := c.(type) {
	case *DeleteQueue:
		if q := t.find(c.Owner, c.Name); q != nil {
			return q.ID
		}
	case *DeleteTopic:
		if topic := t.findTopic(c.Owner, c.Name); topic != nil {
			return api.QueueID(topic.ID)
		}
	case *Unsubscribe:
		if topic := t.findTopic(c.Owner, c.Topic); topic != nil {
			if sub := t.findSubscription(topic.ID, c.Name); sub != nil {
				return api.QueueID(sub.ID)
			}
		}
	}
	return 0
}

// IsLocalKey reports whether this cluster had the access key before it joined the other site. Such a key is not part of the global
// metadata and works only at this site.
func (t *tables) IsLocalKey(id string) bool { return slices.Contains(t.localKeys, id) }

func (t *tables) unmarkLocalKey(id string) {
	if t.IsLocalKey(id) {
		t.localKeys = slices.DeleteFunc(slices.Clone(t.localKeys), func(local string) bool { return local == id })
	}
}

// ownerChange is a change of the global metadata that this site made while it was the owner.
type ownerChange struct {
	version  MetadataVersion
	action   string
	resource string
	id       api.QueueID // of the queue, topic or subscription
	sets     []api.SetID // for a deleted queue or topic, the sets that held its shards
}

// maxOwnerChanges is how many changes are kept, in case the other site becomes the owner without having received them.
const maxOwnerChanges = 1000

// recordOwnerChange increments the version of the global metadata and remembers the command that changed it.
func (s *State) recordOwnerChange(c Command, r *Result) {
	s.globalSync.Version = MetadataVersion{s.sites.OwnerSince, s.globalSync.Version.Number + 1}
	switch c.(type) {
	case *AddSpare, *AssignShards: // a forced failover keeps their shards; see adoptShards
		return
	}
	d := ownerChange{version: s.globalSync.Version}
	d.action, d.resource = describeForAudit(c)
	switch {
	case r.Subscription != nil:
		d.id = api.QueueID(r.Subscription.ID)
	case r.Topic != nil:
		d.id = api.QueueID(r.Topic.ID)
	case r.Queue != nil:
		d.id = r.Queue.ID
	}
	switch c.(type) {
	case *DeleteTopic:
		d.sets = []api.SetID{r.Topic.Set}
	case *DeleteQueue:
		for _, shard := range r.Queue.Shards {
			d.sets = append(d.sets, shard.Set)
		}
	}
	d.resource = d.resource[:min(len(d.resource), maxString/2)]
	s.ownerChanges = append(s.ownerChanges[max(0, len(s.ownerChanges)+1-maxOwnerChanges):], d) // appending is safe: a published Table never reads beyond its own slice length
}

// reportConflicts writes a conflict note for each change that this site made after the fork point, and that the new owner therefore
// had not received. It is called when all of the new owner's records have been adopted.
func (s *State) reportConflicts(forkPoint MetadataVersion) {
	late := slices.DeleteFunc(slices.Clone(s.ownerChanges), func(d ownerChange) bool { return !forkPoint.Before(d.version) })
	s.ownerChanges = nil
	if len(late) == 0 {
		return
	}
	s.conflictNotes = nil
	if len(late) == maxOwnerChanges {
		s.conflictNotes = append(s.conflictNotes, fmt.Sprintf("these are the last %d changes; cmq audit has all", maxOwnerChanges))
	}
	created := map[api.QueueID]bool{}
	for _, d := range late {
		created[d.id] = created[d.id] || d.action == "CreateQueue" || d.action == "CreateTopic" || d.action == "Subscribe"
		s.conflictNotes = append(s.conflictNotes, fmt.Sprintf("%s of %s: %s", d.action, d.resource, s.describeOutcome(&d, created[d.id])))
	}
}

// revokingActions lists the audit actions of the commands for which Revokes is true.
var revokingActions = []string{
	"DisableKey", "DeleteKey", "DisableUser", "DeleteUser", "DisableAccount", "DeleteAccount", "BlockSubject",
}

// describeOutcome tells the operator whether a change was kept or undone. created says that the change concerns a resource created
// after the fork point.
func (t *tables) describeOutcome(d *ownerChange, created bool) string {
	name := t.nameOf(d.id)
	switch {
	case d.id != 0 && name == "":
		return "it is deleted at both sites"
	case created && api.FoldName(name) != api.FoldName(d.resource[strings.LastIndexByte(d.resource, '/')+1:]):
		return "kept, under the name " + name
	case created, d.action == "CreateAccount" && t.Account(strings.TrimPrefix(d.resource, "account ")) != nil:
		return "kept"
	case t.SharesRevocations() && slices.Contains(revokingActions, d.action):
		return "kept"
	case d.action == "DeleteQueue" || d.action == "DeleteTopic" || d.action == "Unsubscribe":
		return outcomeUndone + "it lives on as " + t.sites.Other.Name + " has it"
	}
	return outcomeUndone + "it is as " + t.sites.Other.Name + " has it"
}

// nameOf returns the name of a queue, topic or subscription, or "" if there is none with that id.
func (t *tables) nameOf(id api.QueueID) string {
	if q, ok := sortedmap.Get(t.queues, id); ok {
		return q.Name
	}
	if topic, ok := sortedmap.Get(t.topics, api.TopicID(id)); ok {
		return topic.Name
	}
	if sub, ok := sortedmap.Get(t.subscriptions, api.SubscriptionID(id)); ok {
		return sub.Name
	}
	return ""
}

// ConflictNotes describes the changes of this site that the other site had not received when it last became the owner, and whether
// each was kept or undone.
func (t *Table) ConflictNotes() []string { return t.conflictNotes }

// outcomeUndone begins the outcome in the conflict note of a change that was undone. It must not change: snapshots store a note as
// text, without a separate field for the outcome.
const outcomeUndone = "undone, "

// UndoneChanges returns how many of the ConflictNotes are about changes that were undone.
func (t *Table) UndoneChanges() (count int) {
	for _, note := range t.conflictNotes {
		if strings.Contains(note, ": "+outcomeUndone) {
			count++
		}
	}
	return count
}

// globalSyncFields encodes or decodes the part of a snapshot that concerns the synchronization of global metadata.
func (t *tables) globalSyncFields(f *form) {
	t.globalSync.fields(f)
	unsigned(f, &t.adoptions)
	texts(f, &t.localKeys)
	texts(f, &t.conflictNotes)
	for i := range codec.List(&f.Form, &t.ownerChanges, 5) {
		d := &t.ownerChanges[i]
		unsigned(f, &d.version.OwnerSince)
		unsigned(f, &d.version.Number)
		names(f, &d.action, &d.resource)
		unsigned(f, &d.id)
		codec.Uints(&f.Form, &d.sets)
	}
	tree(f, "gaps of ids", t.gaps, func(n *api.QueueID, list *[]Gap) {
		unsigned(f, n)
		gaps(f, list)
	})
	if t.level >= featureRevocationRecords {
		t.revocations.fields(f)
	}
}
