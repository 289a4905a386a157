package contact

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

const (
	// maxReplicaAge is how long ago the local replica of set 0 may have been current before the node polls instead. An idle replica gets
	// a heartbeat every 200 ms, and publishes its status up to 200 ms later.
	maxReplicaAge = 500 * time.Millisecond
	// askPeersAfter is how long the metadata may be unconfirmed before the node asks its peers for their versions.
	askPeersAfter = time.Second
	// StaleAfter is how long the metadata may be unconfirmed before the node stops serving clients. It is long enough to detect and
	// replace a leader of set 0 that loses large packets.
	StaleAfter = 3 * time.Second
)

// Freshness decides when a node must poll for metadata, and when its metadata is too old for serving clients. The metadata is confirmed
// as of some time by any of these:
//
//   - The local replica of set 0 had applied all committed entries at that time.
//   - A poll that began at that time has succeeded.
//   - A majority of the replicas of set 0 had no newer version at that time. This needs no leader, so an election stops no node.
//
// All times are on one monotonic clock. Freshness is not safe for concurrent use.
type Freshness struct {
	confirmedAt time.Duration
}

// Version is the version of a node's metadata at some time.
type Version struct {
	Number uint64
	At     time.Duration
}

// Confirm records that the metadata includes all changes up to the given time.
func (f *Freshness) Confirm(at time.Duration) { f.confirmedAt = max(f.confirmedAt, at) }

// ObserveReplica records set.Status.CurrentAt of the local replica of set 0, and reports whether the node must poll.
func (f *Freshness) ObserveReplica(now, currentAt time.Duration) (mustPoll bool) {
	f.Confirm(currentAt)
	return now-currentAt >= maxReplicaAge
}

// ObserveVersions compares the node's own version with those of the replicas of set 0. versionOf returns false if it knows none.
func (f *Freshness) ObserveVersions(own uint64, replicas []api.NodeID, versionOf func(api.NodeID) (Version, bool)) {
	var times []time.Duration
	for _, id := range replicas {
		if v, ok := versionOf(id); ok && v.Number <= own {
			times = append(times, v.At)
		}
	}
	if majority := len(replicas)/2 + 1; len(times) >= majority {
		slices.Sort(times)
		f.Confirm(times[len(times)-majority])
	}
}

// ExcusePause keeps a pause of this process from counting, because it could not have received anything then.
func (f *Freshness) ExcusePause(now, pause time.Duration) {
	f.confirmedAt = min(f.confirmedAt+pause, now)
}

// NeedsVersions reports whether the node should ask its peers for their versions.
func (f *Freshness) NeedsVersions(now time.Duration) bool { return now-f.confirmedAt >= askPeersAfter }

// Stale reports whether the node must not serve clients, because it may have missed a change such as the deletion of a key.
func (f *Freshness) Stale(now time.Duration) bool {
	return now-f.confirmedAt >= StaleAfter
}
