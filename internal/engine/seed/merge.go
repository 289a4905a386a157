package seed

import (
	"cmp"
	"container/heap"

	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// A lane reads several runs ahead, because the lanes take turns and their blocks may not fit into the cache of the message
// index together.
const (
	maxRunsPerLane = 32
	maxRunsAhead   = 1 << 16 // for all lanes of a seed, 2 MiB; but each lane has at least one run
)

// laneMerge visits the missing positions of a topic in the order of their bodies in the log, so that all positions that
// refer to one stored body come together.
//
// It only ever takes the first position of a lane, because the receiver skips a position below one that it has. If a
// lane refers to an older body after a newer one, that body is therefore visited again. Bodies are compared by location
// and not by id: a replayed copy has the id of its original, but other properties.
type laneMerge struct {
	lanes       laneHeap // Invariant: each has a run
	runsPerLane int
	taken       []*lane // reused by takeFirst
}

// lane has the missing positions of one lane: those of runs, and then those of unread.
type lane struct {
	key    msgindex.Key
	runs   []msgindex.Run
	unread []posRange
}

// begin reads the first runs of all lanes. missing must be sorted by lane and position.
func (m *laneMerge) begin(index *msgindex.Log, missing []posRange) *Unreadable {
	for len(missing) > 0 {
		n := 1
		for n < len(missing) && missing[n].key == missing[0].key {
			n++
		}
		m.lanes = append(m.lanes, &lane{key: missing[0].key, unread: missing[:n]})
		missing = missing[n:]
	}
	m.runsPerLane = min(max(maxRunsAhead/len(m.lanes), 1), maxRunsPerLane)
	for _, l := range m.lanes {
		if failed := l.readAhead(index, m.runsPerLane); failed != nil {
			m.lanes = nil
			return failed
		}
	}
	heap.Init(&m.lanes)
	return nil
}

func (m *laneMerge) done() bool { return len(m.lanes) == 0 }

// takeFirst removes the lanes whose next position refers to the oldest body, in the order of their keys. Their first runs
// begin with the same n bodies, to which no other lane refers next. The caller must then call advance.
func (m *laneMerge) takeFirst() (lanes []*lane, n uint16) {
	first := m.lanes[0].runs[0]
	m.taken = m.taken[:0]
	n = first.N
	for len(m.lanes) > 0 && m.lanes[0].runs[0].Index == first.Index {
		next := m.lanes[0].runs[0]
		if next.Slot != first.Slot {
			return m.taken, min(n, next.Slot-first.Slot)
		}
		n = min(n, next.N)
		m.taken = append(m.taken, heap.Pop(&m.lanes).(*lane))
	}
	return m.taken, n
}

// advance puts the lanes of takeFirst back, without their first n positions. After a failure the merge must not continue:
// the failed lane may need the bodies that follow, which would then be sent twice.
func (m *laneMerge) advance(index *msgindex.Log, n uint16) *Unreadable {
	for _, l := range m.taken {
		l.skip(n)
		if len(l.runs) == 0 && len(l.unread) == 0 {
			continue
		}
		if len(l.runs) == 0 {
			if failed := l.readAhead(index, m.runsPerLane); failed != nil {
				return failed
			}
		}
		heap.Push(&m.lanes, l)
	}
	return nil
}

// skip removes n positions of the first run.
func (l *lane) skip(n uint16) {
	r := &l.runs[0]
	if n == r.N {
		l.runs = l.runs[1:]
		return
	}
	r.Bytes -= r.Bytes / uint32(r.N) * uint32(n)
	r.Seq += uint64(n)
	r.Slot += n
	r.N -= n
}

// readAhead reads up to limit runs for a lane that has none. It fails only if it gets no run, so a failure is reported when
// its position is due.
func (l *lane) readAhead(index *msgindex.Log, limit int) *Unreadable {
	l.runs = nil
	for len(l.unread) > 0 && len(l.runs) < limit {
		at := &l.unread[0]
		err := index.Runs(l.key, at.lo, at.hi, func(r msgindex.Run) error {
			if r.Seq != at.lo {
				return errNotHeld
			}
			l.runs = append(l.runs, r)
			at.lo += uint64(r.N)
			if len(l.runs) == limit {
				return errBufferFull
			}
			return nil
		})
		if at.lo == at.hi {
			l.unread = l.unread[1:]
			continue
		}
		if len(l.runs) > 0 {
			return nil
		}
		return &Unreadable{at: *at, err: cmp.Or(err, errNotHeld)}
	}
	return nil
}

// ref returns the location of the i-th body of the lane's first run.
func (l *lane) ref(i uint16) store.Ref {
	return store.Ref{Index: l.runs[0].Index, Slot: l.runs[0].Slot + i}
}

// laneHeap orders lanes by the location of their next body, and then by key.
type laneHeap []*lane

func (h laneHeap) Len() int      { return len(h) }
func (h laneHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *laneHeap) Push(l any)   { *h = append(*h, l.(*lane)) }

func (h laneHeap) Less(i, j int) bool { return h[i].before(h[j]) }

func (l *lane) before(other *lane) bool {
	a, b := &l.runs[0], &other.runs[0]
	switch {
	case a.Index != b.Index:
		return a.Index < b.Index
	case a.Slot != b.Slot:
		return a.Slot < b.Slot
	case l.key.Shard != other.key.Shard:
		return l.key.Shard < other.key.Shard
	}
	return l.key.Lane < other.key.Lane
}

func (h *laneHeap) Pop() any {
	last := len(*h) - 1
	l := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return l
}
