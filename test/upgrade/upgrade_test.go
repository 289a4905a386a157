package upgrade

import (
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/cluster"
)

func TestUpgrade(t *testing.T) {
	released, this := buildRelease(t, "0.1.0"), buildThis(t)
	t.Run("node by node", func(t *testing.T) {
		t.Parallel()
		roll(t, released, this)
	})
	t.Run("a node alone", func(t *testing.T) {
		t.Parallel()
		singleNode(t, released, this)
	})
}

// settings make small files, so that some leave the log.
const settings = "storage: {segment_bytes: 1048576, cache_bytes: 1048576}"

// singleNode is a node that has nobody to wait for.
func singleNode(t *testing.T, released, this string) {
	c := cluster.Start(t, cluster.Options{Binary: released, Nodes: 1, Config: settings})
	c.CreateQueue(t.Context(), "work")
	q, n := c.SDK(false).Queue("work"), c.Nodes[0]
	_, err := q.Send(t.Context(), "from the release before")
	require.NoError(t, err)
	stop(t, c, n)
	n.Binary = this
	c.Start(n)
	c.WaitReady(n)
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		out, err := exec.Command(this, "cluster", "version", "--admin", n.Admin).CombinedOutput()
		if err == nil && !strings.Contains(string(out), "level 2 is in force") {
			err = errors.New(string(out))
		}
		return err
	}))
	m, err := q.Receive(t.Context(), 0)
	require.NoError(t, err)
	require.Equal(t, "from the release before", m.Body)
}

// roll goes from release 0.1.0 to this program and, as long as the new level is not in force, back. CMQ_UPGRADE_ROUNDS is how often all
// nodes go back; without it one does.
func roll(t *testing.T, released, this string) {
	c := cluster.Start(t, cluster.Options{Binary: released, Config: settings})
	l := startLoad(t, c)
	run := func(binary string, nodes ...*cluster.Node) {
		for _, n := range nodes {
			stop(t, c, n)
			n.Binary = binary
			c.Start(n)
			c.WaitReady(n)
			l.sameStates()
		}
	}
	level := func(n *cluster.Node, args ...string) (string, error) {
		out, err := exec.Command(this, append([]string{"cluster", "version", "--admin", n.Admin}, args...)...).CombinedOutput()
		return string(out), err
	}
	one, two, three := c.Nodes[0], c.Nodes[1], c.Nodes[2]

	run(this, three)
	out, err := level(three, "--finalize")
	require.Error(t, err)
	require.Contains(t, out, "node 1 runs cmq 0.1.0, which knows levels up to 1: install 0.2.0 or newer")
	out, err = level(one)
	require.Error(t, err)
	require.Contains(t, out, "upgrade that node first")
	run(this, one, two)

	for range cluster.Size(t, "CMQ_UPGRADE_ROUNDS", 0) {
		run(released, c.Nodes...)
		run(this, c.Nodes...)
	}
	run(released, two)
	stop(t, c, two)
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		if out, err := level(one, "--finalize"); err == nil {
			return cluster.Final(errors.New(out))
		} else if !strings.Contains(out, "node 2 cannot be reached: start it") {
			return errors.New(out) // it was not missed yet
		}
		return nil
	}))
	two.Binary = this
	c.Start(two)
	c.WaitReady(two)

	q := c.SDK(false).Queue("clock")
	week := 7 * 24 * time.Hour
	_, err = q.SendDelayed(t.Context(), "too late for its retention", week)
	require.ErrorContains(t, err, "finish the upgrade of the cluster")
	out, err = level(one, "--finalize")
	require.NoError(t, err, out)
	require.Contains(t, out, "level 2 is in force")
	_, err = q.SendDelayed(t.Context(), "in time, by the new rules", week)
	require.NoError(t, err)
	l.sameStates()

	turnedAway(t, c, two, released)
	run(this, one)
	l.nothingIsLost()
}

func stop(t *testing.T, c *cluster.Cluster, n *cluster.Node) {
	c.Signal(n, syscall.SIGTERM)
	require.Zero(t, n.Ended(), n.Log())
}

// turnedAway wants a program that does not know the level in force to refuse the data and change nothing, and the others to refuse it when
// it comes with an empty disk.
func turnedAway(t *testing.T, c *cluster.Cluster, n *cluster.Node, binary string) {
	this, kept := n.Binary, n.Dir+".kept"
	stop(t, c, n)
	before := files(t, n.Dir)
	n.Binary = binary
	c.Start(n)
	require.NotZero(t, n.Ended())
	require.Contains(t, n.Log(), "this data needs cmq 0.2.0 or newer")
	require.Equal(t, before, files(t, n.Dir))

	require.NoError(t, os.Rename(n.Dir, kept))
	c.Start(n)
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		if !strings.Contains(n.Log(), "this program is too old") {
			return errors.New(n.Log())
		}
		return nil
	}))
	c.Kill(n)
	require.NoError(t, os.RemoveAll(n.Dir))
	require.NoError(t, os.Rename(kept, n.Dir))
	n.Binary = this
	c.Start(n)
	c.WaitReady(n)
}

// files are the sums of what is in a directory.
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
