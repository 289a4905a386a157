//go:build integration

package upgrade

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// upgradeAlone checks that a single node raises its feature level by itself, because it has no other node to wait
// for.
func upgradeAlone(t *testing.T) {
	released, this := binaries(t)
	c := cluster.Start(t, cluster.Options{Binary: released, Nodes: 1, Config: settings})
	q, n := createQueue(t, c.SDK(false), "work", shortLock()), c.Nodes[0]
	id := send(t, q, "from the older release", client.SendOptions{})
	stop(t, c, n)
	start(c, n, this)
	awaitNewestLevel(t, n)
	require.Equal(t, "from the older release", receive(t, q, id).Body)
}

// upgrade is a cluster of three nodes under load, which began with a release.
type upgrade struct {
	t              *testing.T
	c              *cluster.Cluster
	load           *load
	released, this string // paths of the programs
}

func startUpgrade(t *testing.T, config string) *upgrade {
	u := &upgrade{t: t}
	u.released, u.this = binaries(t)
	u.c = cluster.Start(t, cluster.Options{Binary: u.released, Config: config})
	u.load = startLoad(t, u.c)
	return u
}

// restart restarts the nodes with a program, one after the other. After each restart, the states of the replicas must be equal.
func (u *upgrade) restart(binary string, nodes ...*cluster.Node) {
	u.t.Helper()
	for _, n := range nodes {
		u.canStop(n, "")
		stop(u.t, u.c, n)
		start(u.c, n, binary)
		u.load.requireSameStates()
	}
}

// canStop asks an upgraded node, if one runs, whether n can stop. It waits for yes, or for a refusal with this reason.
func (u *upgrade) canStop(n *cluster.Node, reason string) {
	u.t.Helper()
	i := slices.IndexFunc(u.c.Nodes, func(o *cluster.Node) bool { return o.Binary == u.this && o.Pid() != 0 })
	if i < 0 {
		return
	}
	eventually(u.t, func() error {
		_, err := command(u.this, "node", "can-stop", fmt.Sprint(n.ID), "--admin", u.c.Nodes[i].Admin)
		switch {
		case reason == "":
			return err
		case err == nil:
			return cluster.Final(fmt.Errorf("node %d can stop, though %s", n.ID, reason))
		case strings.Contains(err.Error(), reason):
			return nil
		}
		return err
	})
}

// finalizeIsRefused asks a node to finalize until the node refuses for this reason. It may give others first, while it finds out which nodes run.
func (u *upgrade) finalizeIsRefused(n *cluster.Node, reason string) {
	u.t.Helper()
	eventually(u.t, func() error {
		out, err := command(u.this, "cluster", "version", "--finalize", "--admin", n.Admin)
		switch {
		case err == nil:
			return cluster.Final(fmt.Errorf("it was not refused: %s", out))
		case strings.Contains(err.Error(), reason):
			return nil
		}
		return err
	})
}

// goBack takes one node of an upgraded cluster back to the release. In the soak test, all nodes go back and forward several times before.
func (u *upgrade) goBack(n *cluster.Node) {
	for range rounds(u.t) {
		u.restart(u.released, u.c.Nodes...)
		u.restart(u.this, u.c.Nodes...)
	}
	u.restart(u.released, n)
}

// goForward upgrades that node again. While it is stopped, the first node must not finalize.
func (u *upgrade) goForward(n *cluster.Node) {
	stop(u.t, u.c, n)
	u.finalizeIsRefused(u.c.Nodes[0], fmt.Sprintf("node %d cannot be reached: start it", n.ID))
	u.canStop(u.c.Nodes[0], fmt.Sprintf("node %d does not answer", n.ID))
	start(u.c, n, u.this)
}

// finish checks a finalized cluster: the release cannot run in it, a node can restart, and no message is lost.
func (u *upgrade) finish() {
	u.load.requireSameStates()
	requireRejected(u.t, u.c, u.c.Nodes[1], u.released)
	u.load.stopSenders() // delays and locks run out during the last restart
	u.restart(u.this, u.c.Nodes[0])
	u.load.nothingIsLost()
}

// newSecret creates a cluster secret and returns the path of its file.
func newSecret(t *testing.T, binary string) string {
	path := filepath.Join(t.TempDir(), "secret")
	_, err := command(binary, "cluster", "secret", path)
	require.NoError(t, err)
	return path
}

// requireRejected checks a program that does not support the cluster's feature level. It must refuse the data directory without
// changing it, and the other nodes must reject it when it joins with an empty disk.
func requireRejected(t *testing.T, c *cluster.Cluster, n *cluster.Node, binary string) {
	this, kept := n.Binary, n.Dir+".kept"
	stop(t, c, n)
	before := files(t, n.Dir)
	n.Binary = binary
	c.Start(n)
	require.NotZero(t, n.Ended())
	require.Contains(t, n.Log(), "start cmq "+newestRelease+" or newer; nothing was changed")
	require.Equal(t, before, files(t, n.Dir))

	require.NoError(t, os.Rename(n.Dir, kept))
	c.Start(n)
	awaitInLog(t, n, "install cmq "+newestRelease+" or newer")
	c.Kill(n)
	require.NoError(t, os.RemoveAll(n.Dir))
	require.NoError(t, os.Rename(kept, n.Dir))
	start(c, n, this)
}

func awaitInLog(t *testing.T, n *cluster.Node, text string) {
	t.Helper()
	eventually(t, func() error {
		if !strings.Contains(n.Log(), text) {
			return fmt.Errorf("the log of node %d lacks %q:\n%s", n.ID, text, n.Log())
		}
		return nil
	})
}

// files returns the checksum of each file in a directory.
func files(t *testing.T, dir string) map[string][sha256.Size]byte {
	all := map[string][sha256.Size]byte{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		all[path] = sha256.Sum256(data)
		return err
	}))
	return all
}
