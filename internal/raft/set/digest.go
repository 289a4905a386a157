package set

import (
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

const (
	// digestEvery is the index interval at which replicas compare their states.
	digestEvery = 1000
	// digestIdleInterval is the time after which the leader chooses an additional index to compare. A divergence is therefore found
	// within seconds even in a set with few entries.
	digestIdleInterval = 2 * time.Second
	// sumsKept is the number of recent entries for which a replica keeps its checksum. When the leader's chosen index arrives, the
	// replica may already have applied further entries.
	sumsKept = 1024
	// digestsKept is the number of compared indexes for which the checksums of all replicas are kept. A replica that lags further is
	// not compared until it has caught up.
	digestsKept = 64
	// digestRepeat is the interval at which the newest checksum is resent, because messages can be lost.
	digestRepeat = 2 * time.Second
	// digestGrace is how long after askAgain an arriving checksum may still be an old one that was in flight.
	digestGrace = digestRepeat / 2
)

// digests compares the states of the replicas. State machines are deterministic, so their checksums must be equal at equal indexes.
//
// A replica whose checksum differs from that of a majority of the voters is fenced: it leaves Raft until it has installed another
// replica's snapshot. If all checksums are known and none has a majority, they are exchanged again, because a replica may have been
// restarted or seeded since it sent its checksum. If there is still no majority, the correct state is unknown and all replicas stop.
type digests struct {
	recent         [sumsKept]Digest                 // local checksums of the latest entries, at index modulo sumsKept
	sums           map[uint64]map[api.NodeID]uint64 // by compared index and node; includes the local checksum once applied
	latest         uint64                           // newest compared index with a local checksum
	sentAt         time.Duration
	chosenAt       time.Duration // when the leader last chose an index
	loggedMismatch uint64        // newest index for which a mismatch was logged
	splitSince     time.Duration // since when no checksum has a majority; 0 if no such split is known
	fenced         uint64        // how often this replica has diverged
}

// applied records the local checksum after an entry, and enters it for comparison if the index is a compared one.
func (d *digests) applied(r *Replica, index uint64) {
	sum := r.machine.Digest()
	d.recent[index%sumsKept] = Digest{index, sum}
	if _, asked := d.sums[index]; asked || index%digestEvery == 0 {
		d.recordLocal(r, index, sum)
	}
}

// recordLocal records the local checksum of a compared index. The next tick sends it.
func (d *digests) recordLocal(r *Replica, index, sum uint64) {
	d.record(index, r.id, sum)
	if index > d.latest {
		d.latest, d.sentAt = index, 0
	}
}

// sum returns the local checksum after an entry, if that entry is recent or the last one applied.
func (d *digests) sum(r *Replica, index uint64) (uint64, bool) {
	if s := d.recent[index%sumsKept]; s.Index == index && index > 0 {
		return s.Sum, true
	}
	if index == r.applied && index > 0 {
		return r.machine.Digest(), true
	}
	return 0, false
}

func (d *digests) record(index uint64, from api.NodeID, sum uint64) {
	if d.sums == nil {
		d.sums = make(map[uint64]map[api.NodeID]uint64)
	}
	at := d.sums[index]
	if at == nil {
		at = make(map[api.NodeID]uint64)
		d.sums[index] = at
	}
	at[from] = sum
	if len(d.sums) > digestsKept {
		lowest := index
		for i := range d.sums {
			lowest = min(lowest, i)
		}
		delete(d.sums, lowest)
	}
}

// tick chooses an index to compare when that is due. It sends the newest local checksum to the peers at once, and again every
// digestRepeat until their checksums are known.
func (d *digests) tick(r *Replica, now Now) {
	d.choose(r, now)
	if d.latest == 0 || d.sentAt != 0 && (now.Mono-d.sentAt < digestRepeat || len(d.sums[d.latest]) > len(r.others())) {
		return
	}
	again := d.sentAt != 0
	d.sentAt = now.Mono
	for _, id := range r.others() {
		d.send(r, now, id, d.latest)
	}
	d.compare(r, now, d.latest, again)
}

// choose, on the leader, starts a comparison at the applied index.
func (d *digests) choose(r *Replica, now Now) {
	if !r.leading || r.applied <= d.latest || now.Mono-d.chosenAt < digestIdleInterval {
		return
	}
	d.chosenAt = now.Mono
	if sum, ok := d.sum(r, r.applied); ok {
		d.recordLocal(r, r.applied, sum)
	}
}

func (d *digests) send(r *Replica, now Now, to api.NodeID, index uint64) {
	r.envelopes = append(r.envelopes, r.envelope(now, to, Message{Digest: &Digest{Index: index, Sum: d.sums[index][r.id]}}))
}

// receive records a peer's checksum and compares it with the local checksum of that index. It replies with the local checksum in two
// cases where the peer evidently does not know it: the peer sends an index older than the newest compared one, or a diverged peer
// repeats its checksum.
func (d *digests) receive(r *Replica, now Now, from api.NodeID, m Digest) {
	const far = digestsKept * digestEvery
	if m.Index == 0 || m.Index+far < r.applied || m.Index > r.applied+far {
		return
	}
	_, known := d.sums[m.Index][from]
	d.record(m.Index, from, m.Sum)
	if sum, ok := d.sum(r, m.Index); ok {
		d.recordLocal(r, m.Index, sum)
	}
	local, ok := d.sums[m.Index][r.id]
	inMajority := d.compare(r, now, m.Index, false)
	if ok && (!known && m.Index < d.latest || known && inMajority && m.Sum != local) {
		d.send(r, now, from, m.Index)
	}
}

// compare evaluates the checksums of one index. late is true if the missing checksums are overdue. It reports whether the checksums
// differ and the local one belongs to the majority.
func (d *digests) compare(r *Replica, now Now, index uint64, late bool) (inMajority bool) {
	at := d.sums[index]
	local, ok := at[r.id]
	if !ok || r.rn == nil {
		return false
	}
	voters := r.conf.GetVoters()
	count := make(map[uint64]int)
	var agree []api.NodeID // voters with the majority's checksum
	known := 0
	for _, v := range voters {
		if sum, ok := at[api.NodeID(v)]; ok {
			known++
			count[sum]++
		}
	}
	if len(count) < 2 && count[local] == known {
		if known == len(voters) {
			d.splitSince = 0
		}
		return false
	}
	for _, v := range voters {
		if sum, ok := at[api.NodeID(v)]; ok && 2*count[sum] > len(voters) {
			agree = append(agree, api.NodeID(v))
		}
	}
	if len(agree) > 0 {
		d.splitSince = 0
	}
	inMajority = slices.Contains(agree, r.id)
	switch {
	case inMajority:
		if index > d.loggedMismatch {
			d.loggedMismatch = index
			r.log.Error("another replica's state differs from the majority's; that replica will copy the majority's state", "index", index)
		}
	case len(agree) > 0 && at[agree[0]] != local:
		r.fence(now, index, agree)
	case known == len(voters) && (d.splitSince == 0 || now.Mono < d.splitSince+digestGrace):
		d.askAgain(r, now, index)
	case known == len(voters):
		r.fail(fmt.Errorf("the states of all replicas differ at index %d and none has a majority: the replica set stops, because the correct state is unknown; "+
			"keep the data directories, and restore a backup that is known to be good on every node", index))
	case late && index > d.loggedMismatch:
		d.loggedMismatch = index
		r.log.Error("the states of replicas differ; waiting for more replicas to report, to find the majority's state", "index", index)
	}
	return inMajority
}

// askAgain discards the peers' checksums. Like this replica, each peer resends its current checksum after digestRepeat.
func (d *digests) askAgain(r *Replica, now Now, index uint64) {
	if d.splitSince == 0 {
		d.splitSince = now.Mono
		r.log.Error("the states of all replicas differ and none has a majority; comparing them again", "index", index)
	}
	for _, at := range d.sums {
		for _, id := range r.others() {
			delete(at, id)
		}
	}
	d.sentAt = now.Mono
}

// resetLocal discards the local checksums, because the state is replaced by another replica's snapshot.
func (d *digests) resetLocal(self api.NodeID) {
	for _, at := range d.sums {
		delete(at, self)
	}
	d.recent, d.latest = [sumsKept]Digest{}, 0
}
