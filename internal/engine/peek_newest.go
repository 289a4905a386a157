package engine

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"sort"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// A backward peek lists the newest message first. A view lists lane after lane, and groups and delayed messages have lanes of their own,
// so the peek merges the runs of all lanes by arrival. No index orders the lanes by their last message, so each request looks up every
// run. It keeps only the newest runs, as many as one request can examine.
const maxMergedRuns = searchMessages

// arrival orders the messages of a shard. It increases within each lane.
type arrival struct {
	time int64
	rank uint64 // within a millisecond: the position in the main lane, to which commits add in any order; else the order in the log
}

func (a arrival) compare(b arrival) int {
	return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.rank, b.rank))
}

func rankInLog(index uint64, slot uint16) uint64 { return 1<<63 | index<<16 | uint64(slot) }

func (a arrival) position() *command.LaneSeq {
	p := api.ArrivalPosition(0, a.time, a.rank)
	return &command.LaneSeq{Lane: p.Lane, Seq: p.Seq}
}

// arrivalMerge holds the runs that a backward peek has not reached yet. It is a heap with the newest message on top.
type arrivalMerge struct {
	refs  *msgindex.Log
	shard api.ShardID
	from  arrival // the peek omits newer messages
	ahead int64   // the current offset of the shard's display clock, which makes the times of different sets comparable
	runs  []mergedRun
	floor arrival // the runs that end before it have been dropped
	taken int     // calls of takeNewest; from maxMergedRuns on, a dropped run may have the next message

	unlisted broker.Unlisted // of the messages that are not newer than from
}

type mergedRun struct {
	*broker.ViewRun
	last arrival
}

// continuesMerge reports whether the peek starts at a position that a merge has returned.
func (l *peekState) continuesMerge() bool { return l.request.Back && l.request.From.IsArrival() }

// mergeLanes lets w yield its runs, and those of all further views, by arrival. It leaves w unchanged if the peek goes lane by lane.
func (br *bodyReader) mergeLanes(r *Result, w *scanCursor) *api.Error {
	l := r.peek
	if from := l.from(); !w.back || from != nil && *from != (command.LaneSeq{Seq: math.MaxUint64}) {
		return nil
	}
	inOtherLane := func(run broker.ViewRun) bool { return run.Lane != w.runs[0].Lane }
	if !l.continuesMerge() && !l.request.ByArrival && w.next == nil && !slices.ContainsFunc(w.runs, inOtherLane) {
		return nil
	}
	merge := &arrivalMerge{refs: br.refs.Load(), shard: r.shard, from: arrival{time: api.LastArrival}, ahead: r.displayClock.Ahead()}
	if l.continuesMerge() {
		merge.from = arrival{l.request.From.ArrivalTime(), l.request.From.Seq}
	}
	merge.add(w.runs)
	for w.next != nil {
		if err := br.yield(l); err != nil {
			return err
		}
		view := l.viewFrom(w.next)
		if view == nil {
			return api.ErrMoved
		}
		w.runs, w.next = l.runsOf(view, searchRuns)
		merge.add(w.runs)
	}
	heap.Init(merge)
	w.runs, w.merge, l.merge = nil, merge, merge
	return nil
}

// add adds the messages of the runs that are not newer than m.from. It does not keep the order of the heap.
func (m *arrivalMerge) add(runs []broker.ViewRun) {
	for i := range runs {
		run := &runs[i]
		last := m.arrivalOf(run, run.N-1)
		if last.compare(m.from) > 0 {
			run.N--
			run.N = m.countUpTo(run, m.from)
			if run.N == 0 {
				continue
			}
			last = m.arrivalOf(run, run.N-1)
		}
		if run.InHeldLane {
			m.unlisted.Held = min(cmp.Or(m.unlisted.Held, run.Lane), run.Lane)
		}
		if mayMove(run) {
			m.unlisted.Waiting = min(cmp.Or(m.unlisted.Waiting, run.Lane), run.Lane)
		}
		if last.compare(m.floor) >= 0 {
			m.runs = append(m.runs, mergedRun{new(*run), last})
		}
	}
	if len(m.runs) > 2*maxMergedRuns {
		sort.Sort(m)
		m.runs, m.floor = m.runs[:maxMergedRuns+1], m.runs[maxMergedRuns].last
	}
}

// positionOf returns api.PeekedMessage.Arrival for a message of a run.
func (m *arrivalMerge) positionOf(run *broker.ViewRun, seq uint64) api.Position {
	a := m.arrivalOf(run, seq-run.Seq)
	return api.ArrivalPosition(m.shard.Ordinal(), a.time, a.rank)
}

// arrivalOf returns the arrival of message i of a run. A message that has been deleted meanwhile comes last. One with a damaged
// reference comes first, so that the peek has it repaired or fails, and does not omit it.
func (m *arrivalMerge) arrivalOf(run *broker.ViewRun, i uint64) arrival {
	if run.Lane == broker.PreparedLane { // it has not arrived yet, and comes after the others
		return arrival{0, rankInLog(run.Prepared.Index, run.Prepared.Slot)}
	}
	ref, held, err := m.refs.Resolve(msgindex.Key{Shard: uint64(m.shard), Lane: run.Lane}, run.Seq+i)
	switch {
	case err != nil:
		return m.from
	case !held:
		return arrival{}
	case run.Lane == 0:
		return arrival{max(ref.Time+m.ahead, 1), run.Seq + i}
	}
	return arrival{max(ref.Time+m.ahead, 1), rankInLog(ref.Index, ref.Slot)}
}

// countUpTo counts the messages of a run that are not newer than limit.
func (m *arrivalMerge) countUpTo(run *broker.ViewRun, limit arrival) uint64 {
	return uint64(sort.Search(int(run.N), func(i int) bool { return m.arrivalOf(run, uint64(i)).compare(limit) > 0 }))
}

// takeNewest removes and returns the newest messages, as many as are consecutive in one run.
func (m *arrivalMerge) takeNewest() broker.ViewRun {
	m.taken++
	rest := heap.Pop(m).(mergedRun).ViewRun
	taken := *rest
	if len(m.runs) == 0 {
		return taken
	}
	rest.N--
	rest.N = m.countUpTo(rest, m.runs[0].last)
	if rest.N > 0 {
		heap.Push(m, mergedRun{rest, m.arrivalOf(rest, rest.N-1)})
	}
	taken.Seq, taken.N = taken.Seq+rest.N, taken.N-rest.N
	return taken
}

func (m *arrivalMerge) Len() int           { return len(m.runs) }
func (m *arrivalMerge) Less(i, j int) bool { return m.runs[i].last.compare(m.runs[j].last) > 0 }
func (m *arrivalMerge) Swap(i, j int)      { m.runs[i], m.runs[j] = m.runs[j], m.runs[i] }
func (m *arrivalMerge) Push(run any)       { m.runs = append(m.runs, run.(mergedRun)) }

func (m *arrivalMerge) Pop() any {
	last := m.runs[len(m.runs)-1]
	m.runs = m.runs[:len(m.runs)-1]
	return last
}
