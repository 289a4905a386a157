package set

import (
	"sort"
	"time"

	"github.com/opencmq/cmq/internal/observe/slow"
)

const (
	// samplesKept is the minimum number of samples that a full timeline retains. samplesPerThreshold is the maximum number of
	// samples within one slow-request threshold. A request's waits are thus known to a sixteenth of the threshold, for requests that
	// take up to 64 times the threshold.
	samplesKept         = 1024
	samplesPerThreshold = 16
	// pauseThreshold is the gap between loop iterations above which the process counts as paused, because it missed a tick. The
	// ticks that an idle replica skips are added to it.
	pauseThreshold = 2 * TickInterval
	// loadEntries is the number of entries that a request must have waited behind to be attributed to load. None of them may have
	// taken a quarter of the request's time.
	loadEntries = 8
)

// timeline records how a loop has spent its time. It keeps running totals and samples them periodically. A request's waits are the
// difference between the totals at its arrival and at its reply.
type timeline struct {
	sums       timeSample
	waitingFor *time.Duration // the total to which the time until the next iteration is added
	maxGap     time.Duration  // a longer time until the next iteration means that the process was paused
	samples    []timeSample   // ascending; once full, between samplesKept and twice as many
}

// timeSample holds the totals at one moment.
type timeSample struct {
	at                                          time.Duration
	disk, followers, loop, paused, leader, idle time.Duration
	entries                                     uint64 // the applied index
}

// turn records a loop iteration and what the replica waits for afterwards. Samples are at least step apart.
func (t *timeline) turn(began, ended, step time.Duration, r *Replica) {
	s := &t.sums
	if gap := began - s.at; t.waitingFor != nil && gap > t.maxGap {
		s.paused += gap
	} else if t.waitingFor != nil {
		*t.waitingFor += gap
	}
	s.at = began
	t.addSample(step)
	s.at, s.loop, s.entries = ended, s.loop+ended-began, r.applied
	t.addSample(step)
	t.maxGap = pauseThreshold + time.Duration(r.NextTick()-r.tickNumber-1)*TickInterval
	switch {
	case r.disk != nil || r.full != nil:
		t.waitingFor = &s.disk
	case r.HasPendingProposal():
		t.waitingFor = &s.followers
	case r.leading && r.linger.target == 0 && r.machine.Waiting() > 0:
		t.waitingFor = &s.leader // a leadership transfer is in progress
	default:
		t.waitingFor = &s.idle
	}
}

func (t *timeline) addSample(step time.Duration) {
	if n := len(t.samples); n > 0 && t.sums.at-t.samples[n-1].at < step {
		return
	}
	if len(t.samples) == 2*samplesKept {
		t.samples = t.samples[:copy(t.samples, t.samples[samplesKept:])]
	}
	t.samples = append(t.samples, t.sums)
}

// since returns the waits of a request that arrived at the given time and is answered now. Unaccounted time is distributed in
// proportion to the known waits.
func (t *timeline) since(arrival time.Duration) []slow.Wait {
	samples := t.samples[max(sort.Search(len(t.samples), func(i int) bool { return t.samples[i].at > arrival })-1, 0):]
	from, now := &samples[0], &t.sums
	took := now.at - arrival
	if now.entries-from.entries >= loadEntries && longestEntry(samples, now) < took/4 {
		return []slow.Wait{{For: slow.Load, Took: took}}
	}
	waits := []slow.Wait{
		{For: slow.Processor, Took: now.loop - from.loop},
		{For: slow.Disk, Took: now.disk - from.disk},
		{For: slow.Followers, Took: now.followers - from.followers},
		{For: slow.Paused, Took: now.paused - from.paused},
		{For: slow.Election, Took: now.leader - from.leader},
	}
	known := time.Duration(0)
	for _, w := range waits {
		known += w.Took
	}
	if known == 0 || from.at <= arrival && known < took { // the request woke an idle loop, which then waited for a processor
		waits[0].Took, known = waits[0].Took+took-known, took
	}
	for i := range waits {
		waits[i].Took = time.Duration(float64(waits[i].Took) * float64(took) / float64(known))
	}
	return waits
}

// longestEntry estimates the longest non-idle period since the first sample in which no entry was applied.
func longestEntry(samples []timeSample, now *timeSample) (longest time.Duration) {
	last := &samples[0]
	for i := range len(samples) + 1 {
		m := now
		if i < len(samples) {
			m = &samples[i]
		}
		longest = max(longest, m.at-last.at-(m.idle-last.idle))
		if m.entries != last.entries {
			last = m
		}
	}
	return longest
}

// recordTurn adds a loop iteration to the timeline, and records the requests that it answered late.
func (h *Host) recordTurn(began, ended time.Duration) {
	m, ok := h.r.machine.(ArrivalReporter)
	if !ok {
		return
	}
	arrivals, threshold := m.TakeArrivals(), h.cfg.Slow.Threshold()
	if threshold == 0 || !h.r.leading && len(arrivals) == 0 && len(h.timeline.samples) == 0 {
		return
	}
	h.timeline.turn(began, ended, threshold/samplesPerThreshold, h.r)
	late, first := 0, ended
	for _, at := range arrivals {
		if ended-at >= threshold {
			late, first = late+1, min(first, at)
		}
	}
	if late > 0 {
		h.cfg.Slow.Note(h.r.set, late, h.timeline.since(first)...)
	}
}
