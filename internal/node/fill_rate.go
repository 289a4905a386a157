package node

import (
	"sync"
	"time"
)

const (
	// fillSample is after how many Monitor.Intervals the free space is noted, and fillSamples how many notes are kept: by default an hour of them.
	fillSample  = 6
	fillSamples = 60
	// fillLeast is after how many notes something is said, and fillHorizon how soon the disk must be full.
	fillLeast   = 10
	fillHorizon = 30 * 24 * time.Hour
)

// fillRate tells when a disk will be full if it goes on as in the last hour.
type fillRate struct {
	every time.Duration // between notes

	mu    sync.Mutex
	next  time.Time
	notes []uint64 // free bytes
}

func (f *fillRate) note(now time.Time, free uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Before(f.next) {
		return
	}
	if f.next = f.next.Add(f.every); f.next.Before(now) { // the first note, or the clock was put forward
		f.next = now.Add(f.every)
	}
	if f.notes = append(f.notes, free); len(f.notes) > fillSamples {
		f.notes = f.notes[1:]
	}
}

// known reports whether there are enough notes for a forecast.
func (f *fillRate) known() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.notes) >= fillLeast
}

// fullIn says when there will be no more free than the mark; nil: not soon, or not known.
func (f *fillRate) fullIn(mark uint64) *int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := len(f.notes)
	if n < fillLeast {
		return nil
	}
	steepest := uint64(0) // is left out: one large file is no trend
	for i, before := range f.notes[:n-1] {
		steepest = max(steepest, before-min(before, f.notes[i+1]))
	}
	first, last := f.notes[0]-min(f.notes[0], steepest), f.notes[n-1]
	if last <= mark || last >= first {
		return nil
	}
	took := time.Duration(n-2) * f.every
	left := float64(last-mark) / float64(first-last) * took.Seconds()
	if left > fillHorizon.Seconds() {
		return nil
	}
	return new(int64(left))
}
