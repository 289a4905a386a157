package set

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
)

// recency tracks how recent a follower's state is; see Status.CurrentAt. The commit index in Raft's heartbeat never exceeds the
// follower's own log, so it hides any lag. A heartbeat therefore also carries the leader's commit index, in its unused field Vote.
type recency struct {
	currentAt time.Duration
	// The replica was current at pendingAt once it has applied pendingIndex. pendingAt is 0 if no heartbeat is pending.
	pendingAt    time.Duration
	pendingIndex uint64
}

// receiveHeartbeat records the commit index in a heartbeat of the current leader.
func (c *recency) receiveHeartbeat(now Now, m *raftpb.Message, applied uint64) {
	c.advance(applied)
	if c.pendingAt == 0 {
		c.pendingAt, c.pendingIndex = now.Mono, m.GetVote()
	}
}

func (c *recency) advance(applied uint64) {
	if c.pendingAt != 0 && applied >= c.pendingIndex {
		c.currentAt, c.pendingAt = c.pendingAt, 0
	}
}

// maxLag is how old a follower's state may be while it counts as a copy. A number of entries would not do: on a slow
// link, a hundred large entries take minutes.
const maxLag = 5 * time.Second

// lagging reports whether this follower has not caught up, or is more than maxLag behind the leader.
func (r *Replica) lagging(now Now) bool {
	return !r.leading && (!r.catchUp.done || now.Mono-r.currentAt(now) > maxLag)
}

// currentAt returns Status.CurrentAt. A leader is current as of the time at which a majority last answered it.
func (r *Replica) currentAt(now Now) time.Duration {
	r.recency.advance(r.applied)
	voters := r.conf.GetVoters()
	if !r.leading || len(voters) == 0 {
		return r.recency.currentAt
	}
	answered := make([]time.Duration, 0, 8)
	for _, id := range voters {
		at := r.disks.peers[api.NodeID(id)].raftSeenAt
		if api.NodeID(id) == r.id {
			at = now.Mono
		}
		answered = append(answered, at)
	}
	slices.Sort(answered)
	return answered[(len(answered)-1)/2]
}
