package queue

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// run is n messages in consecutive positions of one lane that have the same delivery history.
type run struct {
	lane  int64
	seq   uint64
	n     uint64
	count uint32 // deliveries so far
	first int64  // time of the first delivery; 0: there was none
}

func (r run) compare(o run) int {
	return cmp.Or(cmp.Compare(r.lane, o.lane), cmp.Compare(r.seq, o.seq))
}

// split splits the run into the positions below at and the rest. Either part may be empty (n = 0).
func (r run) split(at uint64) (below, above run) {
	below, above = r, r
	below.n = 0
	if at > r.seq {
		below.n = min(r.n, at-r.seq)
	}
	above.seq, above.n = r.seq+below.n, r.n-below.n
	return below, above
}

// returned holds the messages whose lock ended without a delete, ordered by (lane, position). n is their number. Shard.Receive
// describes when they are delivered again.
type returned struct {
	tree *sorted.Tree[run] // nil: empty; allocated at first use, because most shards are idle
	n    uint64

	inGroups uint64 // the messages in the lanes of groups, which come last
}

// count changes the number of messages for a run that was added (sign 1) or removed (sign -1).
func (t *returned) count(r run, sign int64) {
	t.n += r.n * uint64(sign)
	if api.IsGroupLane(r.lane) {
		t.inGroups += r.n * uint64(sign)
	}
}

// ungrouped counts the messages in the main lane and the delayed lanes.
func (t *returned) ungrouped() uint64 { return t.n - t.inGroups }

func (t *returned) add(r run) {
	if r.n == 0 {
		return
	}
	if t.tree == nil {
		less := func(a, b run) bool { return a.compare(b) < 0 }
		t.tree = sorted.NewTree(less)
	}
	t.count(r, 1)
	sorted.AsTree(t.tree).Set(t.joined(r))
}

// joined removes the runs that are adjacent to r and have the same history, and returns them merged with r. Messages that were
// received together and never deleted thus become one run again, and the runs depend only on their contents, not on the order of
// insertion.
func (t *returned) joined(r run) run {
	var before, after run
	sorted.AsTree(t.tree).Descend(r, func(v run) bool { before = v; return false })
	sorted.AsTree(t.tree).Ascend(r, func(v run) bool { after = v; return false })
	if before.continuedBy(r) {
		sorted.AsTree(t.tree).Delete(before)
		r.seq, r.n = before.seq, before.n+r.n
	}
	if r.continuedBy(after) {
		sorted.AsTree(t.tree).Delete(after)
		r.n += after.n
	}
	return r
}

// continuedBy reports whether o begins where r ends and has the same history.
func (r run) continuedBy(o run) bool {
	return r.n > 0 && o.n > 0 && r.lane == o.lane && r.seq+r.n == o.seq && r.count == o.count && r.first == o.first
}

// put reinserts the remainder of a run.
func (t *returned) put(r run) {
	if r.n > 0 {
		sorted.AsTree(t.tree).Set(r)
		t.count(r, 1)
	}
}

// pop removes and returns the first message, which must exist.
func (t *returned) pop() run {
	r, _ := sorted.AsTree(t.tree).PopMin()
	t.count(r, -1)
	one, rest := r.split(r.seq + 1)
	t.put(rest)
	return one
}

// below removes and visits, in order, the lane's messages whose positions are below limit.
func (t *returned) below(lane int64, limit uint64, visit func(run)) {
	for t.n > 0 {
		var r run
		sorted.AsTree(t.tree).Ascend(run{lane: lane}, func(f run) bool { r = f; return false })
		if r.n == 0 || r.lane != lane || r.seq >= limit {
			return
		}
		sorted.AsTree(t.tree).Delete(r)
		t.count(r, -1)
		under, rest := r.split(limit)
		t.put(rest)
		visit(under)
	}
}

// within removes and visits, in order, the lane's messages whose positions are in [lo, hi).
func (t *returned) within(lane int64, lo, hi uint64, visit func(run)) {
	for t.n > 0 && lo < hi {
		r := t.firstFrom(lane, lo)
		if r.n == 0 || r.seq >= hi {
			return
		}
		sorted.AsTree(t.tree).Delete(r)
		t.count(r, -1)
		under, rest := r.split(lo)
		taken, above := rest.split(hi)
		t.put(under)
		t.put(above)
		visit(taken)
		lo = taken.seq + taken.n
	}
}

// firstFrom returns the lane's first run that has a position at or after seq, or an empty run if there is none.
func (t *returned) firstFrom(lane int64, seq uint64) (found run) {
	at := run{lane: lane, seq: seq}
	sorted.AsTree(t.tree).Descend(at, func(r run) bool { found = r; return false })
	if found.lane == lane && found.seq+found.n > seq {
		return found
	}
	found = run{}
	sorted.AsTree(t.tree).Ascend(at, func(r run) bool { found = r; return false })
	if found.lane != lane {
		return run{}
	}
	return found
}

// eachOf visits the runs of one lane in order.
func (t *returned) eachOf(lane int64, visit func(run)) {
	if t.tree == nil {
		return
	}
	sorted.AsTree(t.tree).Ascend(run{lane: lane}, func(r run) bool {
		if r.lane == lane {
			visit(r)
		}
		return r.lane == lane
	})
}

// each visits all runs in order.
func (t *returned) each(visit func(run)) {
	if t.tree != nil {
		sorted.AsTree(t.tree).Scan(func(r run) bool { visit(r); return true })
	}
}
