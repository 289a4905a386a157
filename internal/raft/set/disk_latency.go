package set

import (
	"slices"
	"time"
)

const (
	// A leader transfers leadership when its writes have taken slowFactor times as long as its peers' writes for slowFor. A write
	// that takes at most slowFloor never counts as slow.
	slowFactor = 5
	slowFor    = 2 * time.Second
	slowFloor  = 5 * time.Millisecond
	// minSlowWrites is the minimum number of slow writes for a transfer, so that two outliers on a mostly idle leader do not cause
	// one.
	minSlowWrites = 3
	// transferBackoff is how long a leader waits between attempts to transfer leadership because of its disk.
	transferBackoff = 10 * time.Second
	// syncsKept and minSyncs are the maximum and minimum number of synced writes in the median. Under load the median follows a
	// change quickly, and a rarely written disk is not judged by old samples.
	syncsKept = 31
	minSyncs  = 5
)

// syncLatency tracks how long a disk takes for synced writes.
type syncLatency struct {
	syncs  [syncsKept]syncSample // ring buffer of the latest writes
	n      int                   // total number of writes
	median time.Duration         // over the last slowFor, or the latest minSyncs writes; 0 if there were fewer
}

// syncSample is one synced write.
type syncSample struct{ ended, took time.Duration }

// record adds a write that has just ended.
func (p *syncLatency) record(ended, took time.Duration) {
	p.syncs[p.n%syncsKept] = syncSample{ended, took}
	p.n++
	if p.n < minSyncs {
		return
	}
	var took31 [syncsKept]time.Duration
	latest := took31[:0]
	for i := 1; i <= min(p.n, syncsKept); i++ {
		if s := p.syncs[(p.n-i)%syncsKept]; i <= minSyncs || ended-s.ended <= slowFor {
			latest = append(latest, s.took)
		}
	}
	slices.Sort(latest)
	p.median = latest[len(latest)/2]
}

// slowWrites tracks since when most writes have been slow. A slow write adds one to the score and a fast write subtracts one. An
// occasional fast write therefore does not hide a slow disk, and an occasional slow write does not make a disk count as slow.
type slowWrites struct {
	score   int           // at most maxSlowScore
	began   time.Duration // start of the write that raised the score from 0
	ended   time.Duration // end of the latest slow write
	longest time.Duration // the longest slow write since began
	tried   time.Duration // time of the latest transfer attempt; 0 if none
}

// maxSlowScore bounds the score, so this many fast writes in a row always reset it.
const maxSlowScore = 8

func (d *slowWrites) record(began, ended time.Duration, slow bool) {
	switch {
	case slow && d.score == 0:
		d.score, d.began, d.ended, d.longest = 1, began, ended, ended-began
	case slow:
		d.score, d.ended, d.longest = min(d.score+1, maxSlowScore), ended, max(d.longest, ended-began)
	case d.score > 0:
		d.score--
	}
}

// persists reports whether writes have been slow for slowFor. out is true if the write in progress is already slow.
func (d *slowWrites) persists(now time.Duration, out bool) bool {
	score, ended := d.score, d.ended
	if out {
		score, ended = score+1, now
	}
	return d.score > 0 && score >= minSlowWrites && ended-d.began >= slowFor
}

// mayTransfer reports whether a leadership transfer may be attempted now, and if so records the attempt.
func (d *slowWrites) mayTransfer(now time.Duration) bool {
	if d.tried != 0 && now-d.tried < transferBackoff {
		return false
	}
	d.tried = now
	return true
}
