package set

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store"
)

// The manifest and the first log segments were damaged. The remaining log starts after the snapshot and does not know the term of
// the preceding entry. Raft must still start.
func TestEmptyLogTakesPreviousTermFromSnapshot(t *testing.T) {
	conf := &raftpb.ConfState{Voters: []uint64{1, 2, 3}}
	st, err := store.Create(vfs.NewDisk(newRand()).Mount(), "set", store.Options{}, store.Snapshot{Index: 12, ConfState: mustMarshal(conf)})
	require.NoError(t, err)
	defer st.Close()
	snapshot, err := st.LatestSnapshot()
	require.NoError(t, err)
	snapshot.Term = 3
	s, err := openStorage(st, snapshot)
	require.NoError(t, err)
	s.applied, s.startConf = 12, conf
	term, err := s.Term(12)
	require.NoError(t, err)
	require.EqualValues(t, 3, term)
	_, err = s.Term(11)
	require.ErrorIs(t, err, raft.ErrCompacted)
	_, err = raft.NewRawNode(&raft.Config{ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: s, Applied: 12, MaxInflightMsgs: 1, AsyncStorageWrites: true, Logger: raftLogger{slog.New(slog.DiscardHandler)}})
	require.NoError(t, err)
}
