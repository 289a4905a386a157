package maintain

import (
	"errors"
	"maps"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// laneDamage is a range of positions in a lane whose references are unreadable.
type laneDamage struct {
	key    msgindex.Key
	lo, hi uint64
}

// handleDamagedRefs requests unreadable references from the peers.
func (s *scrubber) handleDamagedRefs(m *Maintainer, now Now, lanes []laneDamage) {
	for _, d := range lanes {
		s.stats.Damaged++
		if d.lo == d.hi {
			m.snapshotter.request(1)
			continue
		}
		m.Logger.Error("the message index is damaged",
			"shard", d.key.Shard, "lane", d.key.Lane, "from", d.lo, "to", d.hi)
		s.refsFetches++
		m.FetchRefs(d.key, d.lo, d.hi, func(err error) {
			s.refsFetches--
			if errors.Is(err, ErrUnsure) && m.Loop.HasPeers() { // the next pass finds the damage again
				s.setUnlisted()
				s.next = min(s.next, now.Mono+unlistedPause)
			}
		})
	}
}

// FetchRefs repairs the damaged references of positions [lo, hi). It copies them from a peer that can read them, or
// else reconstructs them from the remains on all replicas. done is called on the loop.
//
// ErrLost means that nothing more can be recovered than the machine has now. ErrUnsure means that this is not known: a
// replica that may have the references did not answer, or an operator may still restore the missing file of a single
// replica.
func (m *Maintainer) FetchRefs(key msgindex.Key, lo, hi uint64, done func(error)) {
	refs, ok := m.Machine.(References)
	if !ok {
		done(ErrUnsure)
		return
	}
	f := &refsFetch{
		m: m, refs: refs, laneDamage: laneDamage{key, lo, hi}, done: done, damagedBytes: map[api.NodeID][]byte{},
	}
	f.ask(lo)
}

// refsFetch is the state of one FetchRefs call.
type refsFetch struct {
	laneDamage
	m            *Maintainer
	refs         References
	runs         []msgindex.Run // received so far from a peer that can read the whole range
	partial      []msgindex.Run // from peers that could read only a part
	damagedBytes map[api.NodeID][]byte
	done         func(error)
}

// ask requests the positions starting at from. All references on disk belong to the newest local snapshot, so its index
// is the anchor. A peer that has not applied that index could omit references without noticing.
func (f *refsFetch) ask(from uint64) {
	f.m.Fetcher.Add(&fetch.Task{
		Kind: fetch.References, Shard: f.key.Shard, Lane: f.key.Lane, Lo: from, Hi: f.hi,
		Anchor: f.m.Loop.State().SnapshotIndex, MaxRounds: 2,
		OnData: func(_ Now, _ api.NodeID, a *fetch.Response) fetch.Outcome {
			f.runs = append(f.runs, a.Runs...)
			if n := len(a.Runs); n >= serve.MaxRuns {
				last := a.Runs[n-1]
				f.ask(last.Seq + uint64(last.N))
				return fetch.Complete
			}
			f.refs.RepairRefs(f.key, f.lo, f.hi, f.runs)
			f.repaired()
			return fetch.Complete
		},
		OnOtherResponse: f.recordPartial,
		OnGiveUp:        func(_ Now, definitive bool) { f.salvage(definitive) },
	})
}

// repaired ends a successful fetch. The next snapshot stores the references.
func (f *refsFetch) repaired() {
	f.m.completer.refsRepaired()
	f.m.snapshotter.request(1)
	f.done(nil)
}

// recordPartial stores the response of a peer that can read only a part of the range.
func (f *refsFetch) recordPartial(from api.NodeID, a *fetch.Response) {
	if _, again := f.damagedBytes[from]; again || (len(a.Runs) == 0 && len(a.Data) == 0) {
		return
	}
	f.partial, f.damagedBytes[from] = append(f.partial, a.Runs...), a.Data
}

// salvage reconstructs the references from the collected remains. definitive is true if every other replica has
// reported what it has.
func (f *refsFetch) salvage(definitive bool) {
	runs := append(f.partial, f.runs...)
	wrecks := make([][]byte, 0, len(f.damagedBytes))
	for _, node := range slices.Sorted(maps.Keys(f.damagedBytes)) {
		wrecks = append(wrecks, f.damagedBytes[node])
	}
	f.m.Loop.Start(&disk.Job{
		Class: disk.Reader, Bytes: fetch.PartBytes,
		Work: func() error { return f.refs.SalvageRefs(f.key, f.lo, f.hi, runs, wrecks) },
		Done: func(_ Now, err error) {
			var damage *msgindex.DamageError
			switch {
			case err == nil:
				f.m.Logger.Info("a part of the message index that was damaged on every replica "+
					"was rebuilt from the intact parts", "shard", f.key.Shard, "lane", f.key.Lane,
					"from", f.lo, "to", f.hi)
				f.repaired()
			case errors.As(err, &damage) && definitive && !(damage.Whole && f.m.Store.FileMayBeRestored(damage.File)):
				f.done(ErrLost)
			default:
				f.done(ErrUnsure)
			}
		},
	})
}
