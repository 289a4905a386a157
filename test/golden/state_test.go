//go:build integration

package golden

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/encryption"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

// state is a replica's state, read from a snapshot and the following log without changing the files.
type state struct {
	from, to uint64         // indexes of the snapshot and of the last entry
	table    *meta.Table    // of set 0
	data     *broker.Broker // of a data set
	entries  [][]byte       // the batches after the snapshot
	levels   [2]api.Level   // at the indexes from and to
	refusals []refusal      // of set 0, after the snapshot
}

// refusal is a metadata command that was refused when it was applied.
type refusal struct {
	index uint64
	text  string
}

// snapshotFiles returns the paths of a replica's snapshots.
func snapshotFiles(t testing.TB, node string, set api.SetID) []string {
	files, err := filepath.Glob(filepath.Join(datadir.SetDir(node, set), "*.image"))
	require.NoError(t, err)
	return files
}

// digest returns a value that differs between different states.
func (s *state) digest() string {
	if s.table != nil {
		return fmt.Sprintf("%x", s.table.Digest())
	}
	return fmt.Sprintf("%x %x", s.data.Digest(), s.data.Sum())
}

// read reads the state of a set from a node's directory. If older is set, it starts from the older of the two snapshots.
func read(t testing.TB, storageKeys *secret.Ring, node string, set api.SetID, older bool) *state {
	return readEach(t, storageKeys, node, set, older, func(*state) {})
}

// readEach is like read, and calls applied with the state after each entry.
func readEach(
	t testing.TB, storageKeys *secret.Ring, node string, set api.SetID, older bool, applied func(*state),
) *state {
	overlay := vfs.NewOverlay(vfs.OS())
	defer overlay.Close()
	shadow, err := encryption.Unlock(overlay, storageKeys, node)
	require.NoError(t, err)
	dir := datadir.SetDir(node, set)
	owner, err := store.Owner(shadow, dir)
	require.NoError(t, err)
	if older {
		snapshots := snapshotFiles(t, node, set)
		require.Len(t, snapshots, 2, dir)
		require.NoError(t, shadow.Remove(slices.Max(snapshots)))
	}
	opt := store.Options{Cluster: owner.Cluster, Set: owner.Set, Replica: owner.Replica}
	if set != api.ControllerSet {
		opt.Message, opt.Usable = engine.StoredMessage, engine.UsableEntry
	}
	st, err := store.Open(shadow, dir, opt)
	require.NoError(t, err)
	defer st.Close()
	snapshot, err := st.LatestSnapshot()
	require.NoError(t, err)
	s := &state{from: snapshot.Index, to: st.Log().LastIndex()}
	if set == api.ControllerSet {
		table := meta.New()
		if data := snapshot.Data(); len(data) > 0 {
			table, err = meta.DecodeState(data)
			require.NoError(t, err)
		}
		s.levels[0] = api.Level(table.Level())
		s.replay(t, st.Log(), func(index, _ uint64, data []byte) {
			if data == nil {
				return
			}
			b, err := meta.ParseBatch(data)
			require.NoError(t, err)
			for i, result := range table.ApplyBatch(b) {
				if result.Err != nil {
					text := fmt.Sprint(meta.Summary(b.Commands[i]), ": ", result.Err)
					s.refusals = append(s.refusals, refusal{index, text})
				}
			}
			s.table = table.Freeze()
			applied(s)
		})
		s.levels[1] = api.Level(table.Level())
		s.table = table.Table()
		return s
	}
	m := engine.New(engine.Config{
		Set: set, Node: api.NodeID(owner.Replica), Logger: slog.New(slog.DiscardHandler), FS: shadow, Dir: dir,
		Refs: msgindex.Options{Cluster: owner.Cluster, Set: owner.Set},
	})
	require.NoError(t, m.Restore(snapshot.Index, snapshot.Data(), snapshot.Refs))
	s.data = m.Broker()
	s.levels[0] = api.Level(s.data.Level())
	s.replay(t, st.Log(), func(index, term uint64, data []byte) {
		m.Apply(index, term, data)
		applied(s)
	})
	s.levels[1] = api.Level(s.data.Level())
	return s
}

// replay calls apply for each entry after the snapshot, in the form that state machines take.
func (s *state) replay(t testing.TB, log *segment.Log, apply func(index, term uint64, data []byte)) {
	for i := s.from + 1; i <= s.to; i++ {
		e, err := log.Entry(i)
		require.NoError(t, err)
		data := e.Data
		if raftpb.EntryType(e.Type) != raftpb.EntryNormal || len(data) == 0 {
			data = nil
		}
		if data != nil {
			s.entries = append(s.entries, slices.Clone(data))
		}
		apply(e.Index, e.Term, data)
	}
}
