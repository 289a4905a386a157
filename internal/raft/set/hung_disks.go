package set

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// hungAfter is how long one write must last for a disk to count as hung. It is far above the latency of a slow disk,
// because a set with slow disks still commits, and an election would only delay it further.
const hungAfter = 10 * time.Second

// firstEntryTimeout is how long a new leader waits for its disk before it hands over. It is below the timeout of requests,
// and well above DiskStall, so that replicas with equally slow disks do not pass the leadership around without serving.
const firstEntryTimeout = 5 * time.Second

// reportedSync returns the value for Message.Sync.
func (r *Replica) reportedSync(now Now) time.Duration {
	if lasts := r.writeDuration(now); lasts >= hungAfter {
		return lasts
	}
	return r.disks.latency.median
}

// watchHungDisks ends the requests that wait for hung disks. Followers with hung disks still answer heartbeats, so Raft
// would keep a leader that can commit nothing, and the cluster would never send the work to other sets.
func (r *Replica) watchHungDisks(now Now) {
	d := &r.disks
	if !r.HasPendingProposal() || d.applied != r.applied {
		d.applied, d.progressAt = r.applied, now.Mono
	}
	switch {
	case r.cfg.ClockJumps || len(r.conf.GetVoters()) < 2:
	case !r.leading:
		if r.writeDuration(now) >= firstEntryTimeout {
			r.transferring(now) // a new leader whose first entry hangs never serves, so watchDisk does not see it
		}
		if r.writeDuration(now) >= hungAfter || r.hungDisksBlockQuorum(now) {
			r.machine.Abandon()
		}
	// The reports alone are not enough, because a peer's median can stay high after its disk has recovered.
	case now.Mono-d.progressAt >= hungAfter && r.hungDisksBlockQuorum(now):
		r.log.Warn("hung disks leave the replica set without a majority; the leader steps down")
		r.QuorumLost()
	}
}

// hungDisksBlockQuorum reports whether some voter's disk hangs, and the other voters in contact are no majority.
func (r *Replica) hungDisksBlockQuorum(now Now) bool {
	voters, hung, working := r.conf.GetVoters(), 0, 0
	for _, id := range voters {
		p := r.disks.peers[api.NodeID(id)]
		present, latency := p.present(now), p.sync
		if id == uint64(r.id) {
			present, latency = true, r.writeDuration(now)
		}
		switch {
		case !present:
		case latency >= hungAfter:
			hung++
		default:
			working++
		}
	}
	return hung > 0 && working <= len(voters)/2
}
