package set

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/fetch"
)

const rootFile = "/set/MANIFEST"

// removeFiles removes the files with the given suffixes from a stopped replica's disk.
func (c *testSet) removeFiles(id api.NodeID, endings ...string) {
	m := c.members[id]
	for _, name := range m.disk.Files() {
		for _, end := range endings {
			if strings.HasSuffix(name, end) {
				require.NoError(c.t, m.disk.RemoveExternally(name))
			}
		}
	}
}

// A replica without its manifest is repaired from its remaining files and from its peers, while the peers continue and afterwards.
func TestReplicaWithoutManifestIsRepaired(t *testing.T) {
	for name, row := range map[string]struct {
		harm   func(c *testSet, early *vfs.SavedCopy)
		repair bool // the replica may neither vote nor acknowledge at first
	}{
		"the root is missing": {func(c *testSet, _ *vfs.SavedCopy) { c.removeFiles(2, "MANIFEST") }, false},
		"the root is an older copy": {func(c *testSet, early *vfs.SavedCopy) {
			require.NoError(c.t, c.members[2].disk.Restore(early, rootFile))
		}, false},
		"root and archive are missing":   {func(c *testSet, _ *vfs.SavedCopy) { c.removeFiles(2, "MANIFEST", ".arc") }, false},
		"root and snapshots are missing": {func(c *testSet, _ *vfs.SavedCopy) { c.removeFiles(2, "MANIFEST", ".image") }, true},
		"root and log are missing":       {func(c *testSet, _ *vfs.SavedCopy) { c.removeFiles(2, "MANIFEST", ".seg") }, true},
		"root and side file are missing": {func(c *testSet, _ *vfs.SavedCopy) { c.removeFiles(2, "MANIFEST", "hardstate") }, true},
		"only the root is left":          {func(c *testSet, _ *vfs.SavedCopy) { c.removeFiles(2, "hardstate", ".seg", ".image", ".arc") }, true},
		"only the archive is left":       {func(c *testSet, _ *vfs.SavedCopy) { c.removeFiles(2, "MANIFEST", "hardstate", ".seg", ".image") }, true},
		"an old root and no archive": {func(c *testSet, early *vfs.SavedCopy) {
			require.NoError(c.t, c.members[2].disk.Restore(early, rootFile))
			c.removeFiles(2, ".arc")
		}, false},
		"an old root, its log is long gone": {func(c *testSet, early *vfs.SavedCopy) {
			c.removeFiles(2, ".seg")
			require.NoError(c.t, c.members[2].disk.Restore(early, rootFile))
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := smallSnapshots(t)
			l := c.elect(1)
			c.fillUp(l, 200)
			c.tick(2)
			m := c.members[2]
			early, err := m.disk.Save(rootFile)
			require.NoError(t, err)
			c.fillUp(l, 400)
			c.tick(2)
			c.crash(2)
			c.fillUp(l, 5)
			row.harm(c, early)
			c.boot(2)
			if row.repair {
				require.NotNil(t, m.r.repair)
				c.requireNotVoting(2)
			}
			c.fillUp(c.leader(), 5)
			c.tick(1300)
			require.Nil(t, m.r.repair)
			require.Empty(t, m.lost())
			c.fillUp(c.leader(), 5)
			c.tick(2)
			c.requireIntact()
			c.crash(2)
			c.boot(2)
			require.Nil(t, m.r.repair)
			require.Empty(t, m.st.Damage())
			c.tick(100)
			c.requireIntact()
		})
	}
}

// The log has a hole, so the replica starts in repair and cannot take a snapshot yet.
func TestManifestIsRecreatedAfterRepair(t *testing.T) {
	c := newThreeNodeSet(t)
	c.fillUp(c.elect(1), 100)
	c.tick(2)
	c.crash(2)
	c.removeFiles(2, "MANIFEST")
	c.bootDamaged(2, span{lo: 30, hi: 35})
	m := c.members[2]
	require.NotNil(t, m.r.repair)
	require.NotEmpty(t, m.st.Damage())
	c.tick(20)
	require.Nil(t, m.r.repair)
	require.Empty(t, m.st.Damage())
	c.requireIntact()
}

// Each replica has lost its manifest and different other files, so none can be the only source.
func TestReplicasWithoutManifestsRepairEachOther(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 600)
	c.tick(2)
	for id, endings := range map[api.NodeID][]string{1: {".arc"}, 2: {".image"}, 3: {"hardstate"}} {
		c.crash(id)
		c.removeFiles(id, append(endings, "MANIFEST")...)
	}
	for _, id := range []api.NodeID{1, 2, 3} {
		c.boot(id)
	}
	c.tick(1300)
	c.fillUp(c.leader(), 5)
	c.tick(1300)
	for _, m := range c.members {
		require.Nil(t, m.r.repair, "node %d", m.id)
		require.Empty(t, m.lost(), "node %d", m.id)
	}
	c.requireIntact()
}

// The replica continues after its snapshot. Only the snapshot has the term of the last entry.
func TestReplicaContinuesAfterLosingWholeLog(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 200)
	c.tick(2)
	m := c.members[2]
	m.r.files.RequestSnapshots(1)
	c.tick(5)
	require.Equal(t, m.m.index, m.r.storage.snapshot.Index)
	// The leader knows that node 2 has the snapshot's entry, and no later one.
	c.lose = func(from api.NodeID, _ Envelope) bool { return from == 2 }
	c.fillUp(l, 10)
	c.crash(2)
	c.removeFiles(2, ".seg")
	c.boot(2)
	require.NotNil(t, m.r.repair)
	// The log grows beyond the end that was reported to node 2.
	requested := false
	c.lose = func(from api.NodeID, e Envelope) bool {
		requested = requested || from == 2 && e.Request != nil && e.Request.Kind == fetch.Entries
		return e.To == 2 && e.Response != nil && e.Response.Kind == fetch.Entries
	}
	for i := 0; !requested; i++ {
		require.Less(t, i, 200)
		c.tick(1)
	}
	c.fillUp(l, 10)
	sent := 0
	c.lose = func(from api.NodeID, e Envelope) bool {
		if from == 2 && e.Raft != nil {
			sent++
		}
		return sent > 5000
	}
	c.tick(200)
	require.Nil(t, m.r.repair)
	require.Less(t, sent, 1000, "leader and follower do not go in circles")
	c.lose = nil
	c.fillUp(c.leader(), 5)
	c.tick(1300)
	require.Empty(t, m.lost())
	c.requireIntact()
}
