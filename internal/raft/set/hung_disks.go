package set

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// HungAfter is how long one write must last for a disk to count as hung. It equals liveness.LostAfter. It is well above
// DiskStall, so that replicas with equally slow disks do not pass the leadership around without serving.
const HungAfter = 5 * time.Second

// reportedSync returns the value for Message.Sync.
func (r *Replica) reportedSync(now Now) time.Duration {
	if lasts := r.writeDuration(now); lasts >= HungAfter {
		return lasts
	}
	return r.disks.latency.median
}

// watchHungDisks notes the progress of the log, and ends what waits for the local disk if that hangs.
func (r *Replica) watchHungDisks(now Now) {
	d := &r.disks
	if r.last <= r.applied || d.applied != r.applied {
		d.applied, d.progressAt = r.applied, now.Mono
	}
	if !r.leading && slices.Contains(r.hungVoters(now), r.id) {
		r.DiskHangs(now) // a new leader whose first entry hangs never serves, so watchDisk does not see it
	}
}

// DiskHangs reports that the local disk hangs, which an idle replica would not notice. Call it repeatedly while that
// lasts. A leader hands over, and then tells the callers of its pending proposals that the outcome is unknown.
func (r *Replica) DiskHangs(now Now) {
	r.transferring(now)
	if !r.leading {
		r.machine.Abandon()
	}
}

// hungVoters returns Status.Hung. A peer's report counts only while the log makes no progress, because it may be a
// median that stays high after the disk has recovered.
func (r *Replica) hungVoters(now Now) (hung []api.NodeID) {
	if r.cfg.ClockJumps || r.rn == nil || len(r.conf.GetVoters()) < 2 {
		return nil
	}
	for _, voter := range r.conf.GetVoters() {
		id := api.NodeID(voter)
		p := r.disks.peers[id]
		reported := p.present(now) && min(p.sync, now.Mono-r.disks.progressAt) >= HungAfter
		if reported || (id == r.id && r.writeDuration(now) >= HungAfter) {
			hung = append(hung, id)
		}
	}
	return hung
}
