//go:build integration

package upgrade

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
)

var update = flag.Bool("update", false, "write the outputs of the commands into docs/runbooks/upgrade.md")

// followRunbook upgrades one node from the release, rolls it back, then upgrades all nodes and finalizes.
func followRunbook(t *testing.T) {
	released, this := binaries(t)
	c := cluster.Start(t, cluster.Options{Binary: released, Name: "shop", Config: settings})
	c.CreateQueue(t.Context(), "orders")
	c.SendOnce("orders", "order 1")
	r := cluster.OpenRunbook(t, "upgrade.md", *update)
	r.Place("/backup/before-upgrade", filepath.Join(t.TempDir(), "backup"))
	require.NoError(t, os.Symlink(this, filepath.Join(r.Dir, "cmq-new")))
	for _, n := range c.Nodes { // each machine has its own program file, which the runbook replaces
		n.Binary = filepath.Join(t.TempDir(), "cmq")
		_, err := command("cp", released, n.Binary)
		require.NoError(t, err)
	}
	r.AddMachines(c, "node1", "node2", "node3")

	r.Run("1", "2", "3", "7")
	require.Equal(t, lastLevel, levelAt(t, c.Nodes[0]))
	r.Run("3", "4", "5", "6")
	for _, n := range c.Nodes {
		awaitNewestLevel(t, n)
	}
	c.RequireBodies("orders", "order 1")
}
