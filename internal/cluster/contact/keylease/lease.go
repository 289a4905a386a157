// Package keylease decides how long a node may trust its copy of the keys and permissions (Lease), and when a
// revocation has taken effect at every node (Revocation). It has no clock and no network: package contact runs it in a
// node, and package sim in the simulator. The DESIGN.md of package contact explains why the two rules fit together.
//
// All times are readings of one node's monotonic clock. Only durations travel between nodes.
package keylease

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

const (
	// Duration is how long a confirmation is valid. A revocation waits that long for a node that has just been cut off.
	Duration = 3 * time.Second
	// RenewAfter is the age of the confirmation at which a node asks for a new one. The rest is for slow answers.
	RenewAfter = time.Second
)

// Membership is the list of a set's voters according to one replica, in ascending order.
type Membership struct {
	Set    api.SetID
	Voters []api.NodeID
}

func (m Membership) equal(o Membership) bool {
	return m.Set == o.Set && slices.Equal(m.Voters, o.Voters)
}

// Grant is a node's answer to a peer that renews its lease.
type Grant struct {
	Required uint64        // the grant counts only for a node that enforces at least this metadata version
	Age      time.Duration // of the granting node's own confirmation; at most Duration
	Sets     []Membership  // the sets in which the granting node votes
}

type receivedGrant struct {
	Grant
	askedAt time.Duration
}

// Lease is the state of one node. It is not safe for concurrent use.
type Lease struct {
	self      api.NodeID
	startedAt time.Duration

	// Invariant: the node enforces every revocation that is complete before confirmedAt+Duration.
	confirmedAt time.Duration
	announced   uint64 // the version of the newest revocation of which the node has heard
	received    map[api.NodeID]receivedGrant
	grantedAt   map[api.NodeID]time.Duration // when each peer last got a grant
}

// New returns the expired lease of a starting node. stored is the version of the metadata on its disk, which includes
// every revocation that the node has acknowledged.
func New(self api.NodeID, stored uint64, now time.Duration) *Lease {
	return &Lease{
		self: self, startedAt: now, confirmedAt: now - Duration, announced: stored,
		received: map[api.NodeID]receivedGrant{}, grantedAt: map[api.NodeID]time.Duration{},
	}
}

// Expiry returns the time from which the node must not serve clients.
func (l *Lease) Expiry() time.Duration { return l.confirmedAt + Duration }

// NeedsGrants reports whether the node should ask its peers for grants.
func (l *Lease) NeedsGrants(now time.Duration) bool { return now-l.confirmedAt >= RenewAfter }

// Announce records that a metadata version has a revocation.
func (l *Lease) Announce(version uint64) { l.announced = max(l.announced, version) }

// Announced returns the metadata version that the node should fetch and store without delay.
func (l *Lease) Announced() uint64 { return l.announced }

// Grant answers a peer. version is that of this node's metadata. A grant never requires more than that, so the peer
// can fetch what it lacks from this node.
func (l *Lease) Grant(to api.NodeID, version uint64, sets []Membership, now time.Duration) Grant {
	l.grantedAt[to] = now
	return Grant{Required: min(l.announced, version), Age: min(now-l.confirmedAt, Duration), Sets: sets}
}

// Receive records a peer's answer. It counts from the time of the request, so that no delay extends the lease.
func (l *Lease) Receive(from api.NodeID, g Grant, askedAt time.Duration) {
	l.Announce(g.Required)
	if old, ok := l.received[from]; !ok || old.askedAt <= askedAt {
		l.received[from] = receivedGrant{g, askedAt}
	}
}

// Renew extends the lease as far as the received grants allow: to the confirmation of any peer, or to the time at which
// a majority of one of this node's sets has granted it. Only voters that agree on the membership form a majority.
func (l *Lease) Renew(enforced uint64, sets []Membership, now time.Duration) {
	for _, g := range l.received {
		if g.Required > enforced && now-g.askedAt < RenewAfter {
			return // the node knows that it lacks a revocation, and can fetch it
		}
	}
	for _, g := range l.received {
		if g.Required <= enforced {
			l.confirm(g.askedAt - g.Age)
		}
	}
	for _, m := range sets {
		l.confirmByMajority(m.Voters, func(id api.NodeID) (time.Duration, bool) {
			if id == l.self {
				return now, true
			}
			g := l.received[id]
			return g.askedAt, g.Required <= enforced && slices.ContainsFunc(g.Sets, m.equal)
		})
	}
}

// confirm records that the node had missed no revocation at the given time.
func (l *Lease) confirm(at time.Duration) { l.confirmedAt = max(l.confirmedAt, at) }

// confirmByMajority calls confirm with the latest time that a majority of the voters has confirmed, if there is one.
func (l *Lease) confirmByMajority(voters []api.NodeID, confirmedAt func(api.NodeID) (time.Duration, bool)) {
	var times []time.Duration
	for _, id := range voters {
		if at, ok := confirmedAt(id); ok {
			times = append(times, at)
		}
	}
	if majority := len(voters)/2 + 1; len(times) >= majority {
		slices.Sort(times)
		l.confirm(times[len(times)-majority])
	}
}
