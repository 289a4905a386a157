package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

const (
	// maxFoldLanes is the largest number of lanes that one fold merges. minFoldLanes is the smallest number worth the entry that a
	// fold costs.
	maxFoldLanes = 1024
	minFoldLanes = 512
	// foldSpan limits the due times of the lanes in one fold to 1/foldSpan of the rewind window. However long the window is, at most
	// a few thousand lanes then remain in groups too small to fold.
	foldSpan = 16
)

// folder starts the folds of all shards.
type folder struct {
	*replicaState
	enqueue func(*Call)
	byShard map[api.ShardID]*folding // nil unless this replica leads
}

// folding is the leader's state for folding the lanes of one shard: merging many delayed lanes whose messages are all deleted into
// one lane.
type folding struct {
	from     int64 // lanes with an earlier due time have been examined
	next     int   // number of fully deleted lanes at which the shard is examined again
	busy     bool  // references are being read, or the request is in flight
	inFlight bool  // a fold may have been proposed, so the shard's lanes are unknown until it is applied
	count    int   // completed folds
	lanes    []command.Folded
	runs     []command.Run
}

// fold starts a fold if the shard has many lanes whose messages are all deleted. Messages that only a rewind could bring back then
// take no memory. Their locations and send times are read from the references and become part of the log entry.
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
	f.next = min(f.next, n+least)
	if f.busy || n < f.next {
		return
	}
	a, _, _ := fo.b.Attributes(id)
	f.lanes = fo.b.Foldable(id, f.from, least, maxFoldLanes, max(a.Rewind/foldSpan, time.Second).Milliseconds())
	if len(f.lanes) == 0 {
		f.from, f.next = 0, n+least
		return
	}
	f.busy, f.from = true, f.lanes[len(f.lanes)-1].Lane+1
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
	case err != nil || len(f.lanes) < 2:
		fo.cfg.Logger.Debug("the index entries of deleted delayed messages were not compacted this time; no message is affected", "set", fo.cfg.Set, "shard", id, "err", err)
		f.busy = false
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
