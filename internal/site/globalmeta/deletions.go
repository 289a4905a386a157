package globalmeta

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Deleting a queue or subscription discards its messages. It must not discard messages that the other site acknowledges while it
// does not know of the deletion, nor messages that a forced failover has left at the old site. Two checks ensure this:
//
//   - The metadata owner calls MayDelete before it deletes.
//   - If the link fails right after that, or the other site then promotes the queue, that site keeps serving it. When it learns of
//     the deletion it does not adopt it, but asks the owner to restore the queue: see Restores.

// UnitsDeletedBy lists the placement units that a command deletes, or from which it deletes a subscription.
func UnitsDeletedBy(t *meta.Table, c meta.Command) []meta.Unit {
	id := t.DeletedBy(c)
	if id == 0 {
		return nil
	}
	if sub := t.SubscriptionByShard(id.Shard(0)); sub != nil {
		id = api.QueueID(sub.Topic)
	}
	return t.UnitsOf(id)
}

// Verdict says whether the metadata owner may delete a placement unit, or a subscription in it.
type Verdict uint8

// The verdicts, from the most permissive to the strictest.
const (
	// DeleteLocally allows the deletion, even while the other site is unreachable.
	DeleteLocally Verdict = iota
	// DeleteWithPeer allows the deletion only if the other site responds and has no messages to report. The deletion has succeeded
	// only when that site has adopted it.
	DeleteWithPeer
	// DeleteLater refuses the deletion, because the old site of a forced failover has not reported its messages yet.
	DeleteLater
)

// MayDelete decides from the unit's status at the site that owns the metadata.
func MayDelete(t *meta.Table, f meta.Unit, here *api.MirrorStatus) Verdict {
	s, id := t.Sites(), f.Shard.Queue()
	createdSince := s.Failover != nil && s.Failover.Ended != 0 && here.Position.FailoverEpoch < s.Failover.SwitchID && Serves(t, f, here)
	// If both sites have failed over, the other site may have messages to report although this site has no fork point.
	mayHaveDemoted := s.PeerFailover != nil && here.Position.FailoverEpoch > 0 && !here.MirrorResponded
	switch {
	case here.Role == api.MirrorDemoted && !here.Reported,
		s.PeerFailover.ID() > s.FailoverAcked && s.PeerFailover.Covers(id),
		s.Failover.ID() > s.FailoverAckedByPeer && s.Failover.Covers(id) && !createdSince:
		return DeleteLater
	case Serves(t, f, here) && here.ForkPoint == nil && !mayHaveDemoted && t.SharesRevocations(): // both sites have the feature level that Restores needs
		return DeleteLocally
	}
	return DeleteWithPeer
}

// Serves reports whether the unit is active at this site, or will be when its set creates it.
func Serves(t *meta.Table, f meta.Unit, here *api.MirrorStatus) bool {
	return here.Role == api.MirrorActive || here.Role == api.MirrorNone && f.Policy.Home == t.Site()
}

// Deleted returns the ids of the queues and topics that the owner has deleted, or from which it has deleted a subscription.
func Deleted(local, owner View) map[api.QueueID]bool {
	ids := map[api.QueueID]bool{}
	for _, e := range local.differing(owner, owner.knowsDeleted) {
		ids[unitOf(e.GlobalRecord)] = true
	}
	return ids
}

// Restores lists the records that the owner has deleted from the queues and topics that this site serves, adjusted as in Offers. A
// site that was out of contact with the owner first promotes each deleted unit with RestoredFailoverEpoch. It then sends the list in
// a meta.ImportRecords with Restore set.
//
// The offering site becomes the home site of each queue and topic. Otherwise a set of the owner would treat it as new, and serve it
// too.
func Restores(local, owner View, site api.SiteID, served map[api.QueueID]bool) []meta.GlobalRecord {
	list := offer(local, owner, site, func(e *entry) bool { return owner.knowsDeleted(e) && served[unitOf(e.GlobalRecord)] })
	for i, x := range list {
		x = Modify(x, func(q *api.Queue) { q.Attributes.Site.Home, q.Version = site, q.Version+lostVersions })
		x = Modify(x, func(s *api.Subscription) { s.Version += lostVersions })
		list[i] = Modify(x, func(t *api.Topic) { t.Site.Home, t.Version = site, t.Version+1 })
	}
	return list
}

// lostVersions is added to the version of a restored record. Its shards may have later changes, which reached this site
// only through the mirror, and would ignore the record until the next comparison with the metadata. The number
// only has to exceed the changes of one outage. A topic has no shard with its version.
const lostVersions = 1 << 16

// RestoredFailoverEpoch is lower than the epoch of any real failover. A set accepts seeding for a unit that it has dropped only if
// the unit has a non-zero epoch. Promoting a unit with this epoch changes nothing if the unit has a later one.
const RestoredFailoverEpoch api.SwitchID = 1

// knowsDeleted reports whether an entry of another view is a queue, topic or subscription that v knows to be deleted.
func (v View) knowsDeleted(e *entry) bool {
	return e.ID() != 0 && v.get(e.key) == nil && !v.neverSaw(e)
}

// unitOf returns the id of a queue or topic, or the id of a subscription's topic.
func unitOf(x meta.GlobalRecord) api.QueueID {
	if sub, ok := x.Value.(*api.Subscription); ok {
		return api.QueueID(sub.Topic)
	}
	return x.ID()
}
