package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/ops/inspect/inspecttest"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// copiesOfThree returns the directories of all nodes of a cluster. Node 1 has the newest copy, with three messages.
func copiesOfThree(t *testing.T) (dirs []string) {
	for node := range api.NodeID(3) {
		w := inspecttest.NewOn(t, node+1, 1, 2, 3)
		for range 3 - node {
			w.Send(w.Work, 1, 30)
		}
		w.Kill()
		dirs = append(dirs, w.Dir)
	}
	return dirs
}

func duplicate(t *testing.T, dirs []string) (copies []string) {
	for _, dir := range dirs {
		to := filepath.Join(t.TempDir(), "copy")
		require.NoError(t, os.CopyFS(to, os.DirFS(dir)))
		copies = append(copies, to)
	}
	return copies
}

func restoreCopies(fsys vfs.FS, dirs ...string) error {
	p, err := Survey(fsys, Request{Dirs: dirs, FromCopies: true})
	if err != nil {
		return err
	}
	return p.Apply()
}

// requireRestored checks that only node 1 has replicas, and that they have skipped the lost history.
func requireRestored(t *testing.T, dirs []string) {
	t.Helper()
	require.EqualValues(t, 3, queues(t, dirs[0])["work"].Active)
	for _, s := range survey(t, dirs[0]).Sets {
		require.Greater(t, s.newest.Index, uint64(api.IndexIncrement))
	}
	for i, dir := range dirs {
		id := identity(t, dir)
		require.Equal(t, identity(t, dirs[0]).ID, id.ID)
		require.False(t, id.Recovering)
		require.Empty(t, id.FromCopies)
		require.ElementsMatch(t, []datadir.HeldReplica{{Set: 0, Replicas: ids{1}}, {Set: 1, Replicas: ids{1}}}, id.Sets)
		if i > 0 {
			require.NoDirExists(t, datadir.SetDir(dir, 0))
			require.NoDirExists(t, datadir.SetDir(dir, 1))
		}
	}
}

func TestEachRestoreOfTheSameCopiesCreatesAnotherCluster(t *testing.T) {
	first := copiesOfThree(t)
	second := duplicate(t, first)
	require.NoError(t, restoreCopies(vfs.OS(), first...))
	require.NoError(t, restoreCopies(vfs.OS(), second...))
	requireRestored(t, first)
	require.NotEqual(t, identity(t, first[0]).ID, identity(t, second[0]).ID)

	require.NoError(t, restoreCopies(vfs.OS(), first...), "a finished restore is repeated")
	requireRestored(t, first)
}

func TestInterruptedRestoreIsFinishedOnlyByTheSameCommand(t *testing.T) {
	original := copiesOfThree(t)
	for n := 0; ; n++ {
		dirs := duplicate(t, original)
		if restoreCopies(&crashingFS{vfs.OS(), n}, dirs...) == nil {
			return
		}
		for _, dir := range dirs {
			if identity(t, dir).Recovering {
				_, err := Survey(vfs.OS(), Request{Dirs: dirs})
				require.ErrorContains(t, err, "--from-copies was interrupted")
				require.ErrorContains(t, restoreCopies(vfs.OS(), dir), "the same directories of nodes 1, 2, 3")
			}
		}
		require.NoError(t, restoreCopies(vfs.OS(), dirs[2], dirs[1], dirs[0]), "after %d steps", n)
		after, err := Survey(vfs.OS(), Request{Dirs: dirs, FromCopies: true})
		require.NoError(t, err)
		require.EqualValues(t, 1, after.Sets[1].Successor.Node)
		for _, s := range after.Sets {
			require.Equal(t, ids{s.Successor.Node}, s.Voters, "set %d after %d steps", s.ID, n)
			require.Greater(t, s.Successor.Index, uint64(api.IndexIncrement))
			for _, dir := range dirs {
				if path := datadir.SetDir(dir, s.ID); path != s.Successor.Dir {
					require.NoDirExists(t, path)
				}
			}
		}
	}
}

func TestRestoreRefusesCopiesThatLackASet(t *testing.T) {
	dirs := copiesOfThree(t)[:1]
	require.NoError(t, os.RemoveAll(datadir.SetDir(dirs[0], 1)))
	before := inspecttest.Fingerprint(t, dirs[0])
	require.ErrorContains(t, restoreCopies(vfs.OS(), dirs...), "also pass the copy of one of nodes 1, 2, 3")
	require.Error(t, restoreCopies(vfs.OS(), dirs[0], filepath.Join(t.TempDir(), "missing")))
	for _, r := range []Request{{FromCopies: true, ID: 1}, {FromCopies: true, Elsewhere: ids{2}}, {AllowLostSets: true}} {
		r.Dirs = dirs
		_, err := Survey(vfs.OS(), r)
		require.ErrorContains(t, err, "--from-copies")
	}
	require.Equal(t, before, inspecttest.Fingerprint(t, dirs[0]))

	p, err := Survey(vfs.OS(), Request{Dirs: dirs, FromCopies: true, AllowLostSets: true})
	require.NoError(t, err)
	require.NoError(t, p.Apply())
}

func TestPlanNamesTheKeysThatOlderMetadataKeeps(t *testing.T) {
	dirs := copiesOfThree(t)
	for name, c := range map[string]struct {
		request Request
		keys    bool
	}{
		"copies":          {Request{Dirs: dirs, FromCopies: true}, true},
		"one survivor":    {Request{Dirs: dirs[:1]}, true},
		"nothing is lost": {Request{Dirs: dirs}, false},
	} {
		p, err := Survey(vfs.OS(), c.request)
		require.NoError(t, err)
		require.Equal(t, c.keys, strings.Contains(p.Text(), "\n  key AKIDtest of "), name)
	}
}
