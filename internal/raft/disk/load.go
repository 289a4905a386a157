package disk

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
	// ReadCost is added for each read from the archive, because a disk also limits the number of reads. So consumers
	// that read 1,000 messages a second from the archive make the disk busy, and a peek or one slow consumer does not.
	ReadCost = 16 << 10
	// BusyWrite is how long a write to the log may last before sends count as waiting for the disk. Any disk may need
	// a few milliseconds.
	BusyWrite = 50 * time.Millisecond
	// BusyFor is how long the disk counts as busy after the last sign of it.
	BusyFor = 2 * time.Second
	// TurnLease is how long a turn lasts unless it is renewed, so that a replica that has stopped does not keep it.
	TurnLease = 5 * time.Second
)

// Load is shared by the replicas of a node. It tells them whether the node's disk is busy with requests, and lets
// one of them sort at a time. A follower needs it most: it has no consumers, but a leader on its disk may have many.
//
// The zero value is an idle disk. It is safe for concurrent use.
type Load struct {
	mu        sync.Mutex
	excess    int64         // bytes above busyRate; at most busyBurst
	at        time.Duration // when excess was calculated
	busyUntil time.Duration
	turn      api.SetID // the set that may sort until turnEnds
	turnEnds  time.Duration
}

// Record adds the bytes that a replica has read and written. slow means that its requests have waited for the disk.
func (d *Load) Record(now time.Duration, bytes int64, slow bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	elapsed := min(max(now-d.at, 0), time.Second)
	d.at = max(d.at, now)
	d.excess = max(d.excess+bytes-busyRate*int64(elapsed)/int64(time.Second), 0)
	if slow || d.excess > busyBurst {
		d.busyUntil = d.at + BusyFor
	}
	d.excess = min(d.excess, busyBurst)
}

// Busy reports whether requests need the disk.
func (d *Load) Busy(now time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return now < d.busyUntil
}

// TakeTurn gives a set the turn to sort, or renews it. It returns false if another set has the turn.
func (d *Load) TakeTurn(now time.Duration, set api.SetID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.turn != set && now < d.turnEnds {
		return false
	}
	d.turn = set
	d.turnEnds = now + TurnLease
	return true
}

// EndTurn ends the turn of a set, if it still has it.
func (d *Load) EndTurn(set api.SetID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.turn == set {
		d.turnEnds = 0
	}
}
