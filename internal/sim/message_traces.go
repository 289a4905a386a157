package sim

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/trace"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// Each replica keeps the traces of its messages on its simulated disk, through crashes and full disks. At the end of the run the
// replicas fill each other's gaps. The traces of a sample of messages must then show what the clients did with them.

// tracesChecked is the number of operations per run that are looked up in the traces.
const tracesChecked = 12

func (p *replica) openTraces() *trace.Index {
	return trace.Open(trace.Config{
		FS: p.fs, Dir: datadir.TraceDir(dataDir, p.set), Logger: p.node.logger(),
		Room: func() (int64, bool) { return math.MaxInt64, p.node.diskSize >= 0 },
	})
}

// isTraceFile reports whether a file holds message traces. These files are never damaged: only a reader would detect the damage, so
// no deadline could be set for the repair.
func isTraceFile(name string) bool { return strings.Contains(name, ".trace") }

// caller returns the identity under which a client appears in traces.
func caller(id api.NodeID) api.CallerInfo { return api.CallerInfo{Key: fmt.Sprint("client ", id)} }

// shareTraces lets the replicas of a set fill each other's gaps, and returns the trace indexes that have no gaps afterwards.
func (w *world) shareTraces(id api.SetID) (indexes []*trace.Index) {
	for _, holder := range w.holders(id) {
		x := w.node(holder).replica(id).traces
		x.Seal()
		indexes = append(indexes, x)
	}
	for more := true; more; {
		more = false
		for _, x := range indexes {
			for _, other := range indexes {
				for _, gap := range x.Gaps() {
					if filled, _ := x.Import(other.Export(gap)); filled {
						w.stats.hit("gaps of traces filled")
						more = true
					}
				}
			}
		}
	}
	return slices.DeleteFunc(indexes, func(x *trace.Index) bool { return len(x.Gaps()) > 0 })
}

// checkTraces checks that a sample of acknowledged sends and receives appears in the traces of their messages.
func (w *world) checkTraces() {
	indexes := make(map[api.SetID][]*trace.Index)
	for _, id := range w.setIDs() {
		indexes[id] = w.shareTraces(id)
	}
	var seen []tracedOp
	traced := make(map[api.MsgID]bool)
	for _, op := range w.history.Ops {
		switch {
		case op.Outcome != check.OK:
		case op.Kind == check.Receive:
			for _, m := range op.Messages {
				if traced[m.ID] {
					seen = append(seen, tracedOp{op, m.ID, m.Count})
				}
			}
		case op.Kind == check.Send || op.Kind == check.Prepare || op.Kind == check.Publish:
			for i, id := range op.IDs {
				traced[id] = true
				if op.Kind != check.Publish && !mayBeDuplicate(op, i) {
					seen = append(seen, tracedOp{op, id, 0})
				}
			}
		}
	}
	rng := newStream(w.cfg.Seed, "traces")
	for range min(len(seen), tracesChecked) {
		s := pick(rng, seen)
		q, sets := w.queueNamed(s.op.Queue), w.setIDs()
		if w.home().relocator == nil && q.secondSet == 0 {
			sets = []api.SetID{q.set}
		}
		gaps := slices.ContainsFunc(sets, func(id api.SetID) bool { return len(indexes[id]) == 0 })
		if q.push != nil || w.exempt(gaps, "the traces of all replicas have gaps") {
			continue
		}
		var found []trace.Findings
		for _, id := range sets {
			found = append(found, pick(rng, indexes[id]).Find(trace.Query{ID: s.id, Set: id, Applied: w.broker(id).Index(), Nodes: func(uint64) []api.NodeID { return nil }}))
		}
		w.checkTrace(trace.Build(found...), q, s)
	}
}

// tracedOp is the send of a message, or its count-th delivery.
type tracedOp struct {
	op    *check.Op
	id    api.MsgID
	count int
}

func (w *world) checkTrace(t api.Trace, q *queue, s tracedOp) {
	kind := map[check.Kind]api.StepKind{check.Send: api.StepSent, check.Prepare: api.StepPrepared, check.Receive: api.StepReceived}[s.op.Kind]
	w.stats.hit("traces judged")
	if !slices.ContainsFunc(t.Steps, func(step api.Step) bool {
		return step.Kind == kind && step.At.Shard.Queue() == q.id && step.Count == s.count && step.By == caller(api.NodeID(firstActor+s.op.Client))
	}) {
		w.violation("trace", "message %d was %s in operation %d, by client %d, and its trace is %+v", s.id, kind, s.op.ID, s.op.Client, t)
	}
}
