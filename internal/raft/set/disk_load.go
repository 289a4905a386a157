package set

import (
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

const (
	// The disk is busy if the replicas use more than busyRate bytes a second, apart from bursts of busyBurst. That is
	// an eighth of a small cloud disk, and sorting takes up to half of such a disk.
	busyRate  = 16 << 20
	busyBurst = 4 << 20
	// readCost is added for each read from the archive, because a disk also limits the number of reads. So consumers
	// that read 1,000 messages a second from the archive make the disk busy, and a peek or one slow consumer does not.
	readCost = 16 << 10
	// busyWrite is how long a write to the log may last before sends count as waiting for the disk. Any disk may need
	// a few milliseconds.
	busyWrite = 50 * time.Millisecond
	// busyFor is how long the disk counts as busy after the last sign of it.
	busyFor = 2 * time.Second
	// turnLease is how long a turn lasts unless it is renewed, so that a replica that has stopped does not keep it.
	turnLease = 5 * time.Second
)

// DiskLoad is shared by the replicas of a node. It tells them whether the node's disk is busy with requests, and lets
// one of them sort at a time. A follower needs it most: it has no consumers, but a leader on its disk may have many.
//
// The zero value is an idle disk. It is safe for concurrent use.
type DiskLoad struct {
	mu        sync.Mutex
	excess    int64         // bytes above busyRate; at most busyBurst
	at        time.Duration // when excess was calculated
	busyUntil time.Duration
	turn      api.SetID // the set that may sort until turnEnds
	turnEnds  time.Duration
}

// record adds the bytes that a replica has read and written. slow means that its requests have waited for the disk.
func (d *DiskLoad) record(now time.Duration, bytes int64, slow bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	elapsed := min(max(now-d.at, 0), time.Second)
	d.at = max(d.at, now)
	d.excess = max(d.excess+bytes-busyRate*int64(elapsed)/int64(time.Second), 0)
	if slow || d.excess > busyBurst {
		d.busyUntil = d.at + busyFor
	}
	d.excess = min(d.excess, busyBurst)
}

func (d *DiskLoad) busy(now time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return now < d.busyUntil
}

// takeTurn gives a set the turn to sort, or renews it. It returns false if another set has the turn.
func (d *DiskLoad) takeTurn(now time.Duration, set api.SetID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.turn != set && now < d.turnEnds {
		return false
	}
	d.turn = set
	d.turnEnds = now + turnLease
	return true
}

func (d *DiskLoad) endTurn(set api.SetID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.turn == set {
		d.turnEnds = 0
	}
}
