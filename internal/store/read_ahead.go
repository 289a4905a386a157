package store

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/opencmq/cmq/internal/store/msgindex"
)

// A call of Live.Each decodes the whole snapshot, however few entries it asks for. A caller that went through the log
// in ranges of a fixed size would therefore take time in proportion to the backlog times the snapshot.

const (
	// minReadAhead is how many runs a walk may keep if the snapshot is small. They take 20 MiB.
	minReadAhead = 1 << 20
	// snapshotBytesPerRun raises that limit with the snapshot's size, so that all walks together decode only a few
	// bytes for each run.
	snapshotBytesPerRun = 8
)

// ReadAhead returns a Live for a caller that asks for ascending ranges. One walk over live answers many calls of Each.
// Its runs lack the fields for sorting. snapshotBytes is the size of the snapshot. The result is nil if live is nil.
func ReadAhead(live Live, snapshotBytes int) Live {
	if live == nil {
		return nil
	}
	return &readAhead{Live: live, limit: max(minReadAhead, snapshotBytes/snapshotBytesPerRun), width: math.MaxUint64}
}

type readAhead struct {
	Live
	limit int    // of len(runs), unless a single requested range has more
	width uint64 // how many entries the next walk tries to cover

	lo, hi  uint64                // Invariant: runs has all readable runs of the entries [lo, hi).
	runs    []keptRun             // in the order of Live.Each
	byIndex []uint32              // the positions in runs, in the order of the log
	damaged []msgindex.IndexRange // where the walk has skipped references
}

// keptRun is a Run without the fields for sorting.
type keptRun struct {
	index   uint64
	slot, n uint16
	bytes   uint32
}

// Each implements Live.
func (a *readAhead) Each(lo, hi uint64, f func(Run) error) error {
	if lo < a.lo || hi > a.hi {
		if err := a.walk(lo, hi); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(a.damaged, func(r msgindex.IndexRange) bool { return r.Lo < hi && lo < r.Hi }) {
		return a.Live.Each(lo, hi, f) // it reports the damage, unless that has been repaired since
	}
	end := a.runsBelow(hi)
	positions := slices.Sorted(slices.Values(a.byIndex[min(a.runsBelow(lo), end):end]))
	for _, i := range positions {
		r := a.runs[i]
		if err := f(Run{Index: r.index, Slot: r.slot, N: r.n, Bytes: r.bytes}); err != nil {
			return err
		}
	}
	if end == len(a.runs) { // the caller may keep the Live for long after its last range
		a.lo = max(a.lo, hi)
		a.runs = nil
		a.byIndex = nil
	}
	return nil
}

// runsBelow counts the kept runs of the entries below index.
func (a *readAhead) runsBelow(index uint64) int {
	return sort.Search(len(a.byIndex), func(i int) bool { return a.runs[a.byIndex[i]].index >= index })
}

// walk keeps the runs of the entries [lo, hi), and of as many later entries as the limit allows. Runs do not arrive in
// the order of the log. So whenever the limit is reached, walk gives up the later half of the runs.
func (a *readAhead) walk(lo, hi uint64) error {
	*a = readAhead{Live: a.Live, limit: a.limit, width: a.width}
	end := max(hi, lo+min(a.width, math.MaxUint64-lo))
	var runs []keptRun
	err := a.Live.Each(lo, end, func(r Run) error {
		if r.Index < end {
			runs = append(runs, keptRun{r.Index, r.Slot, r.N, r.Bytes})
		}
		if len(runs) >= a.limit && end > hi {
			end = max(hi, medianIndex(runs))
			runs = slices.DeleteFunc(runs, func(r keptRun) bool { return r.index >= end })
		}
		return nil
	})
	if partial, ok := errors.AsType[*msgindex.PartialError](err); ok {
		a.damaged = partial.Ranges
	} else if err != nil {
		return err
	}
	a.lo = lo
	a.hi = end
	a.width = 2 * min(end-lo, math.MaxUint64/2) // a walk to the end of the log would read the whole index each time
	a.runs = runs
	a.byIndex = make([]uint32, len(runs))
	for i := range a.byIndex {
		a.byIndex[i] = uint32(i)
	}
	slices.SortFunc(a.byIndex, func(i, k uint32) int { return cmp.Compare(runs[i].index, runs[k].index) })
	return nil
}

func medianIndex(runs []keptRun) uint64 {
	indexes := make([]uint64, len(runs))
	for i, r := range runs {
		indexes[i] = r.index
	}
	slices.Sort(indexes)
	return indexes[len(indexes)/2]
}
