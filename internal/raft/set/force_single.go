package set

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/repair"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Recoverable is a Machine that can continue from an older state.
type Recoverable interface {
	Machine
	// SkipNumbers advances every number in the state that another set or a client may remember from the lost history.
	SkipNumbers(api.NumberGap)
}

// ForceSingleVoter makes a replica the only voter of its set, after a majority of the replicas has been lost permanently. It applies
// the whole log, including entries that may be uncommitted, because no replica is left that could tell. The log and the machine's
// numbers then continue after the gap, in a term that the lost replicas cannot have reached.
//
// The store must have been opened as that of a single replica, and no Replica may be running on it. adjust, if not nil, may change
// the machine's state to match the recovery.
//
// After a crash at any point, the replica is either unchanged or the only voter. In the first case ForceSingleVoter can be called
// again.
func ForceSingleVoter(st *store.Store, m Recoverable, node api.NodeID, gap api.NumberGap, adjust func()) error {
	index, term, err := ReplayLog(st, m)
	if err != nil {
		return err
	}
	before, err := st.LatestSnapshot()
	if err != nil {
		return err
	}
	snapshot := store.Snapshot{Index: index, Term: term, Time: m.Time(), ConfState: before.ConfState}
	if err := takeSnapshot(m, &snapshot, st.SaveSnapshot); err != nil {
		return err
	}
	if st.Log().WrongState() { // no peer is left whose state could replace the diverged one
		if err := st.Log().SetWrongState(false); err != nil {
			return err
		}
	}
	if adjust != nil {
		adjust()
	}
	m.SkipNumbers(gap)
	if err := takeSnapshot(m, &snapshot, func(store.Snapshot) error { return nil }); err != nil {
		return err
	}
	snapshot.Index += gap.Entries
	snapshot.ConfState = mustMarshal(&raftpb.ConfState{Voters: []uint64{uint64(node)}})
	hard := segment.HardState{Term: st.Log().HardState().Term + repair.TermIncrement, Commit: snapshot.Index}
	if err := resetToSnapshot(st, snapshot, hard, index); err != nil {
		return err
	}
	return st.SaveSnapshot(snapshot) // a store always has two snapshots, in case one is unreadable
}

// resetToSnapshot atomically replaces the state with a snapshot, and the log with an empty log that follows the snapshot. The old
// entries up to index committed count as committed.
func resetToSnapshot(st *store.Store, snapshot store.Snapshot, hard segment.HardState, committed uint64) error {
	staging, err := st.Stage(snapshot.Index, snapshot.Term, store.SnapshotSum(snapshot.Data()))
	if err != nil {
		return err
	}
	if err := staging.Finish(snapshot, hard); err != nil {
		return err
	}
	return st.Install(staging, committed)
}

// ReplayLog applies the whole log to the machine, committed or not. It returns the index and term of the last entry.
func ReplayLog(st *store.Store, m Machine) (index, term uint64, err error) {
	defer func() {
		if p := recover(); p != nil { // a machine panics on an entry that it cannot apply
			err = fmt.Errorf("the log cannot be applied: %v", p)
		}
	}()
	snapshot, err := st.LatestSnapshot()
	if err != nil {
		return 0, 0, err
	}
	if err := m.Restore(snapshot.Index, snapshot.Data(), snapshot.Refs); err != nil {
		return 0, 0, fmt.Errorf("snapshot at index %d: %w", snapshot.Index, err)
	}
	index, term = snapshot.Index, snapshot.Term
	for last := st.Log().LastIndex(); index < last; {
		e, err := st.Log().Entry(index + 1)
		if err != nil {
			return 0, 0, err
		}
		data := e.Data
		if raftpb.EntryType(e.Type) != raftpb.EntryNormal || len(data) == 0 {
			data = nil
		}
		m.Apply(e.Index, e.Term, data)
		index, term = e.Index, e.Term
	}
	return index, term, nil
}

// takeSnapshot synchronously encodes the machine's state into snapshot and passes it to save.
func takeSnapshot(m Machine, snapshot *store.Snapshot, save func(store.Snapshot) error) error {
	m.StartSnapshot()
	for !m.StepSnapshot(maintain.SliceBytes) {
	}
	job := m.TakeSnapshot()
	parts, files, _, err := job.Run(func(int) error { return nil })
	if err == nil {
		snapshot.Parts, snapshot.Refs = parts, files
		err = save(*snapshot)
	}
	job.Done(err)
	return err
}
