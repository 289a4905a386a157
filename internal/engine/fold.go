package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/delay"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

const (
	// minFoldLanes is the number of fully deleted delayed lanes from which a shard's lanes are folded.
	minFoldLanes = 512
	// foldSpan divides the due times into the spans, in milliseconds, within which lanes are folded. A rewind takes all
	// messages of a folded lane or none, so this is its precision. The price is up to one lane a second in the window.
	foldSpan = 1000
	// foldGrowth is the part of its lanes, 1/foldGrowth, by which a shard must grow before they are searched again.
	foldGrowth = 8
)

func startOfFoldSpan(due int64) int64 { return due - due%foldSpan }

// mayBeFolded reports whether a delayed lane may be the result of a fold, which the state does not record. spread is
// the time between the sends of its first and its last message. It is false for a lane whose messages had one delay,
// because their sends are closer than the step to which their due time was rounded. The leader proposes only folds for
// which it is true. A folded lane has the last of its due times, so it is never the first of a span.
func mayBeFolded(lane, spread int64) bool {
	if step := delay.Step(time.Hour.Milliseconds()); lane%step == 0 {
		return lane%foldSpan != 0 && spread >= step
	}
	return spread > 0
}

// folder starts the folds of all shards.
type folder struct {
	*replicaState
	enqueue func(*Call)
	byShard map[api.ShardID]*folding // nil unless this replica leads
}

// folding is the leader's state for folding the lanes of one shard: merging the delayed lanes of one foldSpan whose
// messages are all deleted into one lane.
type folding struct {
	from     int64 // lanes with an earlier due time have been examined; 0 between two searches
	next     int   // number of fully deleted lanes at which the shard is examined again
	busy     bool  // references are being read, or the request is in flight
	inFlight bool  // a fold may have been proposed, so the shard's lanes are unknown until it is applied
	count    int   // completed folds
	lanes    []command.Folded
	runs     []command.Run
}

// fold starts a fold if the shard has many lanes whose messages are all deleted. The memory then no longer depends on
// the number of messages that only a rewind could bring back. Their locations and send times are read from the
// references and become part of the log entry.
func (fo *folder) fold(id api.ShardID) {
	n, least := fo.b.Spent(id), fo.cfg.minFoldLanes()
	if n < least || fo.space > set.SpaceOK || fo.b.Role(id) != broker.Active {
		return
	}
	if _, mirrored := fo.b.Mirror(id); mirrored { // a fold names storage locations, which differ at the mirror
		return
	}
	f := fo.byShard[id]
	if f == nil {
		f = new(folding)
		fo.byShard[id] = f
	}
	grown := n + max(least, n/foldGrowth)
	f.next = min(f.next, grown)
	if f.busy || n < f.next {
		return
	}
	f.lanes, f.from = fo.b.Foldable(id, f.from, foldSpan)
	if f.from == 0 {
		f.next = grown
	}
	if len(f.lanes) == 0 {
		return
	}
	f.busy = true
	refs, since, err := fo.refs.Load(), fo.b.Since(id), error(nil)
	fo.cfg.Go(func() { err = f.read(refs, id, since) }, func() { fo.proposeFold(id, f, err) })
}

// read looks up where the messages of the lanes are stored. It leaves out lanes with missing references. It also leaves out lanes
// with messages that a relocation copied here, up to the log index since, because those are not stored in send order.
func (f *folding) read(refs *msgindex.Log, id api.ShardID, since uint64) error {
	f.runs = nil
	lanes := f.lanes[:0]
	for _, l := range f.lanes {
		next, had := l.Floor, len(f.runs)
		err := refs.Runs(msgindex.Key{Shard: uint64(id), Lane: l.Lane}, l.Floor, l.Tail, func(r msgindex.Run) error {
			if r.Seq == next && r.Index > since {
				next += uint64(r.N)
				f.runs = append(f.runs, command.Run{Index: r.Index, Slot: r.Slot, N: r.N, Bytes: r.Bytes, Time: r.Time})
			}
			return nil
		})
		if err != nil {
			return err
		}
		if next != l.Tail {
			f.runs = f.runs[:had]
			continue
		}
		lanes = append(lanes, l)
	}
	f.lanes = lanes
	slices.SortFunc(f.runs, func(a, b command.Run) int { return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Slot, b.Slot)) })
	return nil
}

// proposeFold proposes a fold of the lanes that folding.read has accepted.
func (fo *folder) proposeFold(id api.ShardID, f *folding, err error) {
	switch {
	case fo.byShard[id] != f: // the shard was dropped, or this replica no longer leads
	case err != nil || len(f.lanes) < 2 || fo.space > set.SpaceOK:
		fo.cfg.Logger.Debug("the index entries of deleted delayed messages were not compacted this time; no message is affected", "set", fo.cfg.Set, "shard", id, "err", err)
		f.busy = false
	case !mayBeFolded(f.lanes[len(f.lanes)-1].Lane, f.runs[len(f.runs)-1].Time-f.runs[0].Time):
		f.busy = false
		fo.fold(id)
	default:
		req := api.Request{Shard: id, Call: &command.Fold{Folded: f.lanes, Runs: f.runs}}
		fo.enqueue(&Call{req: req, size: sizeOf(req) + 20*(len(f.lanes)+len(f.runs))})
	}
}

// completeFold allows the next fold and resumes the rewinds that waited for this one. It does so even if the broker skipped the fold
// because the lanes had changed.
func (m *Machine) completeFold(id api.ShardID) {
	f := m.folds.byShard[id]
	if f == nil {
		return
	}
	f.busy, f.inFlight, f.lanes, f.runs = false, false, nil, nil
	f.count++
	if s := m.views.byID[id]; s != nil && s.waitState != nil && !s.waitState.loading {
		m.resume(s, nil)
	}
}
