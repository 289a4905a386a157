package api

import (
	"errors"
	"fmt"
	"strings"
)

// LostSet is the metadata's record of a data set that has had no leader for longer than an election takes. Values are
// immutable once published.
type LostSet struct {
	Set   SetID
	Nodes []NodeID // the replicas that are silent, hung or without data; empty if the set has no leader for another reason
	// AddsSpares says that queues get spare shards without an operator. It is cluster.spread of the leader of set 0.
	AddsSpares bool
}

// Refusal returns the error for a client whose request needs the set. Clients retry it like ErrTryAnotherNode.
func (l *LostSet) Refusal() *Error {
	if len(l.Nodes) == 0 {
		return ErrTryAnotherNode.Variant(ReasonSetLost,
			Phrasef("replica set %d has no leader; see: cmq cluster status", l.Set))
	}
	nodes := strings.ReplaceAll(strings.Trim(fmt.Sprint(l.Nodes), "[]"), " ", ", ")
	return ErrTryAnotherNode.Variant(ReasonSetLost,
		Phrasef("replica set %d has lost its majority, and waits for nodes %s; see: cmq cluster status", l.Set, nodes))
}

// ReasonSetLost is the reason of LostSet.Refusal.
const ReasonSetLost = "set_lost"

// Unavailable reports whether e is ErrTryAnotherNode or the refusal for a lost set. Both have the HTTP status 503.
func (e *Error) Unavailable() bool { return e.Equal(ErrTryAnotherNode) || e.Reason == ReasonSetLost }

// LostSetError is an ErrNoContact for a set that is known to be lost.
type LostSetError struct {
	Refusal *Error // for the client
}

func (e *LostSetError) Error() string { return e.Refusal.Text }
func (e *LostSetError) Unwrap() error { return ErrNoContact }

// LossIn returns the refusal for the lost set at which a request has failed, whatever its earlier steps did, or nil.
func LossIn(err error) *Error {
	if lost, ok := errors.AsType[*LostSetError](LastStep(err)); ok {
		return lost.Refusal
	}
	return nil
}

// A spare shard stores the new messages of a queue while the set of an active shard is lost; see
// internal/cluster/relocate/DESIGN.md. The metadata lists it as sealed, because it has no hash range and is retired
// when it is empty. Each site has its own ordinals for spare shards, so two sites never create the same shard.
const (
	// SparesPerSite limits how often in a row a queue can lose the set of its spare shard too.
	SparesPerSite = 7
	// FirstSpare is the lowest ordinal of a spare shard. Other shards stay below it.
	FirstSpare = MaxShards - SparesPerSite*int(LastSite)
)

// SpareOrdinal returns the ordinal of a site's nth spare shard.
func SpareOrdinal(site SiteID, nth int) uint8 {
	return uint8(FirstSpare + int(site-FirstSite)*SparesPerSite + nth)
}

// IsSpare reports whether the id is that of a spare shard.
func (s ShardID) IsSpare() bool { return int(s.Ordinal()) >= FirstSpare && !s.Internal() }

// ForShard returns the policy of one shard of the queue. The home of a spare shard is the site that has needed it.
func (p SitePolicy) ForShard(s ShardID) SitePolicy {
	if p.Home != 0 && s.IsSpare() {
		p.Home = FirstSite + SiteID((int(s.Ordinal())-FirstSpare)/SparesPerSite)
	}
	return p
}

// Standard reports whether any shard may store any message: the queue promises neither order nor deduplication.
func (q *Queue) Standard() bool { return !q.Ordered() && !q.Attributes.Keyed() }

// Spares lists the queue's spare shards, by ordinal. The caller must not modify the list.
func (q *Queue) Spares() []Shard {
	first := len(q.Shards)
	for first > 0 && q.Shards[first-1].Sealed && q.Shards[first-1].ID.IsSpare() {
		first--
	}
	return q.Shards[first:]
}

// spareEpochShift is where the epoch of a producer session has the ordinal of the spare shard that opened it.
const spareEpochShift = 56

// FirstSessionEpoch returns the number above which the shard with this ordinal numbers its sessions. The epochs of a
// spare shard are valid at no other shard, so the repetition of a send cannot be stored in a second shard.
func FirstSessionEpoch(ordinal uint8) uint64 {
	if int(ordinal) < FirstSpare {
		return 0
	}
	return uint64(ordinal) << spareEpochShift
}

// Spare returns the ordinal of the spare shard that has opened the session, or false if an active shard has.
func (s Session) Spare() (ordinal uint8, ok bool) {
	ordinal = uint8(s.Epoch >> spareEpochShift)
	return ordinal, int(ordinal) >= FirstSpare
}
