package store

import (
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/store/msgindex"
)

// There are two measures of the live bytes in a file. The weight is a cheap estimate that comes with every snapshot. The count is
// exact, and requires a walk over all references to the file. A message adds to the weight once for each queue that refers to it,
// but to the count only once. So for a file with messages of topics, only the count shows whether a rewrite is worthwhile.
//
// A file is counted after it has joined the archive, and after startup. It is counted again when it has lost so much weight that it
// may be sparse. The lost weight is an upper bound of the bytes that died:
//
//	weight  ├──────────────────────┤          then  ├───────────────┤ lost
//	count   ├────────────┤                    now   ├─────┤ at least …
//	                                                ├────────────┤ at most

// liveCount is the result of the latest count of a file. Only maintenance uses it.
type liveCount struct {
	live   int64  // bytes of live messages
	weight int64  // the file's weight at the time of the count
	upto   uint64 // liveEstimate.upto at that time
}

// countBatch is how many files one walk counts. The set of their live messages takes some tens of megabytes.
const countBatch = 16

// isSparse reports whether the file should be rewritten if it has this many live bytes.
func (p *archivedFile) isSparse(live int64) bool { return live*100 < p.payload()*sparsePercent }

// countedSparse reports whether a count at the snapshot with this index has shown the file to be sparse.
func (p *archivedFile) countedSparse(index uint64) bool {
	return p.liveCount != nil && p.liveCount.upto == index+1 && p.isSparse(p.liveCount.live)
}

// needsCount reports whether the file, given its current weight, may be sparse although no count has shown that yet.
func (p *archivedFile) needsCount(weight int64) bool {
	c := p.liveCount
	return c == nil || !p.isSparse(c.live) && p.isSparse(c.live-max(c.weight-weight, 0))
}

// countLiveBytes counts the archived files whose weight does not show whether they are sparse.
func (s *Store) countLiveBytes(w *liveEstimate, live Live) error {
	var unsure []*archivedFile
	for _, p := range s.archiveFiles.all() {
		if p.hi <= w.upto && p.needsCount(int64(w.weightOf(p))) {
			unsure = append(unsure, p)
		}
	}
	for batch := range slices.Chunk(unsure, countBatch) {
		if err := s.countBatched(batch, w, live); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) countBatched(files []*archivedFile, w *liveEstimate, live Live) error {
	found, seen := make([]mixture, len(files)), RefSet{}
	lo, hi := bounds(files)
	err := live.Each(lo, hi, func(run Run) error {
		if !covers(files, run.Index) {
			return nil
		}
		bytes := int64(run.Bytes) * int64(seen.addRun(run)) / int64(run.N)
		for i, p := range files {
			if p.lo <= run.Index && run.Index < p.hi {
				found[i].add(run, bytes)
			}
		}
		return nil
	})
	var partial *msgindex.PartialError
	if err != nil && !errors.As(err, &partial) {
		return err
	}
	for i, p := range files {
		if partial != nil && p.overlaps(partial.Ranges) {
			continue // the count may be too low; count again later, when the references may be repaired
		}
		p.liveCount = &liveCount{live: found[i].live, weight: int64(w.weightOf(p)), upto: w.upto}
		p.sortFrom.Store(new(s.sortFrom(p, &found[i])))
	}
	return nil
}

// liveBytes returns the file's approximate live bytes: its latest count or, if it has none, its weight.
func (p *archivedFile) liveBytes(weight uint64) int64 {
	if p.liveCount == nil {
		return int64(weight)
	}
	return p.liveCount.live
}
