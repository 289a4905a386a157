package set

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/segment"
)

// storage adapts a store to raft.Storage. Only the goroutine that drives the Replica uses it.
type storage struct {
	store    *store.Store
	snapshot store.Snapshot    // the newest snapshot, without its Parts; Index is 0 if there is none
	conf     *raftpb.ConfState // membership in that snapshot

	// The applied index and membership with which Raft starts: those of the snapshot or, after a repair, those of the machine.
	applied   uint64
	startConf *raftpb.ConfState
}

func openStorage(s *store.Store, snapshot store.Snapshot) (*storage, error) {
	conf := new(raftpb.ConfState)
	if err := proto.Unmarshal(snapshot.ConfState, conf); err != nil {
		return nil, fmt.Errorf("snapshot at index %d: the list of members cannot be read: %w", snapshot.Index, err)
	}
	snapshot.Parts = nil
	return &storage{store: s, snapshot: snapshot, conf: conf}, nil
}

func (s *storage) log() *segment.Log { return s.store.Log() }

// bytesFrom returns the approximate size of the log from an index on, counting sealed segments only.
func (s *storage) bytesFrom(index uint64) int64 {
	log := s.log()
	if index > log.LastIndex() {
		return 0
	}
	if index < log.FirstIndex() {
		return 1<<63 - 1
	}
	var bytes int64
	for _, info := range log.Sealed() {
		if info.Last >= index {
			bytes += info.End
		}
	}
	return bytes
}

// InitialState implements raft.Storage.
func (s *storage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	hs := s.store.Log().HardState()
	// The commit index on disk may be lower than the snapshot's index, because it is not synced separately. It never exceeds the
	// log: it is written in the same batch as the preceding entries. A log that has lost such entries has holes, and Raft is not
	// started on it.
	commit := max(hs.Commit, s.applied)
	term := max(hs.Term, s.snapshot.Term)
	return &raftpb.HardState{Term: &term, Vote: &hs.Vote, Commit: &commit}, s.startConf, nil
}

// Entries implements raft.Storage.
func (s *storage) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	entries, err := s.store.Log().Entries(lo, hi, maxSize)
	if err != nil {
		return nil, raftError(err)
	}
	return fetch.ToRaft(entries), nil
}

// Term implements raft.Storage. A log that has lost its beginning may not know the term of the entry before its first index. Raft
// needs that term if the log is empty, so it is taken from the snapshot at that index.
func (s *storage) Term(i uint64) (uint64, error) {
	t, err := s.store.Log().Term(i)
	if errors.Is(err, segment.ErrCompacted) && i == s.snapshot.Index && i > 0 {
		return s.snapshot.Term, nil
	}
	return t, raftError(err)
}

// FirstIndex implements raft.Storage.
func (s *storage) FirstIndex() (uint64, error) { return s.store.Log().FirstIndex(), nil }

// LastIndex implements raft.Storage.
func (s *storage) LastIndex() (uint64, error) { return s.store.Log().LastIndex(), nil }

// Snapshot implements raft.Storage. It returns only the metadata for a MsgSnap. The receiver downloads the snapshot's data
// separately.
func (s *storage) Snapshot() (*raftpb.Snapshot, error) {
	index, term := s.snapshot.Index, s.snapshot.Term
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{ConfState: s.conf, Index: &index, Term: &term}}, nil
}

// errLogUnreadable marks the errors with which Raft panics; see recoverDamage.
var errLogUnreadable = errors.New("the log cannot be read")

func raftError(err error) error {
	switch {
	case errors.Is(err, segment.ErrCompacted):
		return raft.ErrCompacted
	case errors.Is(err, segment.ErrUnavailable):
		return raft.ErrUnavailable
	case err != nil:
		return fmt.Errorf("%w: %w", errLogUnreadable, err)
	default:
		return nil
	}
}
