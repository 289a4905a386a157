package replicas

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// stoppedClusterWithMessages runs a node, sends n messages to a queue, and stops the node.
func stoppedClusterWithMessages(t *testing.T, n int) (c *nodetest.Cluster, dataDir string) {
	c = nodetest.Start(t, 1, nodetest.OnUnsyncedDisk(t))
	dataDir = c.Node(1).Options.DataDir
	ctx := nodetest.Context(t)
	_, err := c.Node(1).Router.CreateQueue(ctx, "1", "q", api.QueueSettings{})
	require.NoError(t, err)
	for i := range n {
		_, err := c.Node(1).Calls().Send(ctx, "1", "q", [][]byte{body(i)}, 0)
		require.NoError(t, err)
	}
	c.Stop(1)
	return c, dataDir
}

func body(i int) []byte { return fmt.Appendf(nil, "message number %d of a queue", i) }

// receiveAll receives messages until the queue returns no more.
func receiveAll(ctx context.Context, c *nodetest.Cluster) (bodies []string) {
	wait := time.Duration(0)
	for {
		got, err := c.Node(1).Calls().Receive(ctx, "1", "q", 16, &wait, 0)
		require.NoError(c.T, err)
		if len(got) == 0 {
			return bodies
		}
		for _, m := range got {
			bodies = append(bodies, string(m.Body))
		}
	}
}

// hashTree returns a hash of the content of every file in a directory, except the empty lock files.
func hashTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == "LOCK" {
			return err
		}
		p, err := os.ReadFile(path)
		out[path] = fmt.Sprintf("%d %x", len(p), sha256.Sum256(p))
		return err
	}))
	return out
}

// damageBody flips a bit of a message in the files of set 1.
func damageBody(t *testing.T, dir string, text []byte) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "set-001", "*"))
	require.NoError(t, err)
	for _, name := range files {
		p, err := os.ReadFile(name)
		require.NoError(t, err)
		if i := bytes.Index(p, text); i >= 0 {
			p[i+len(text)/2] ^= 1
			require.NoError(t, os.WriteFile(name, p, 0o600))
			return
		}
	}
	t.Fatalf("%q is in no file", text)
}

// TestOnlyReplicaQuarantinesADamagedMessage checks that the damaged message is reported, counted and skipped, and that the queue
// keeps working.
func TestOnlyReplicaQuarantinesADamagedMessage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, dataDir := stoppedClusterWithMessages(t, 20)
		damageBody(t, dataDir, body(7))
		c.Restart(1)
		ctx := nodetest.Context(t)
		c.AwaitReady()
		want := make([]string, 0, 20)
		for i := range 20 {
			if i != 7 {
				want = append(want, string(body(i)))
			}
		}
		require.Equal(t, want, receiveAll(ctx, c))
		require.Eventually(t, func() bool {
			resp, err := nodetest.HTTPClient().Get("http://" + c.Machine(1).Addr.Admin + "/metrics")
			require.NoError(t, err)
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			return bytes.Contains(text, []byte(`cmq_messages_quarantined_total{set="1"} 1`))
		}, nodetest.TestTimeout, 10*time.Millisecond)
	})
}

// TestBadDirectoriesAreRefused checks that the error names the file and the remedy, and that nothing on the disk is changed.
func TestBadDirectoriesAreRefused(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		harm func(t *testing.T, opt *node.Options)
		want []string // parts of the error: the file, the problem, the remedy
	}{
		"of another cluster": {
			func(_ *testing.T, opt *node.Options) { opt.Cluster = "other" },
			[]string{"identity.json", `node 1 of cluster "test", not to node 1 of cluster "other"`, "give this node its own data directory", `set cluster.name to "test"`},
		},
		"of another node": {
			func(_ *testing.T, opt *node.Options) { opt.ID, opt.Nodes = 2, []api.Node{{ID: 2}} },
			[]string{"identity.json", "node 1 of cluster", "give this node its own data directory"},
		},
		"without its identity": {
			func(t *testing.T, opt *node.Options) {
				require.NoError(t, os.Remove(filepath.Join(opt.DataDir, "identity.json")))
			},
			[]string{"contains set-000 but no identity.json", "restore that file from a backup"},
		},
		"with another text for its identity": {
			func(t *testing.T, opt *node.Options) {
				require.NoError(t, os.WriteFile(filepath.Join(opt.DataDir, "identity.json"), []byte("what?"), 0o600))
			},
			[]string{"identity.json cannot be read", "restore it from a backup"},
		},
		"of a newer format": {
			func(t *testing.T, opt *node.Options) {
				name := filepath.Join(opt.DataDir, "set-001", "MANIFEST")
				p, err := os.ReadFile(name)
				require.NoError(t, err)
				p[8]++
				codec.PutChecksum(p)
				require.NoError(t, os.WriteFile(name, p, 0o600))
			},
			[]string{"set-001/MANIFEST has format version 2", "start the newer version of cmq again"},
		},
		"without a set": {
			func(t *testing.T, opt *node.Options) {
				require.NoError(t, os.RemoveAll(filepath.Join(opt.DataDir, "set-001")))
			},
			[]string{"set-001 is missing, though this node has run before", "restore the whole data directory", "set-001.lost"},
		},
		"without the controller's set": {
			func(t *testing.T, opt *node.Options) {
				require.NoError(t, os.RemoveAll(filepath.Join(opt.DataDir, "set-000")))
			},
			[]string{"set-000 is missing, though this node has run before", "restore the whole data directory"},
		},
		"with an empty set": {
			func(t *testing.T, opt *node.Options) {
				dir := filepath.Join(opt.DataDir, "set-001")
				require.NoError(t, os.RemoveAll(dir))
				require.NoError(t, os.Mkdir(dir, 0o700))
			},
			[]string{"set-001 is missing, though this node has run before", "restore the whole data directory"},
		},
		"without the log": {
			func(t *testing.T, opt *node.Options) {
				files, err := filepath.Glob(filepath.Join(opt.DataDir, "set-001", "*.seg"))
				require.NoError(t, err)
				for _, name := range files {
					require.NoError(t, os.Remove(name))
				}
			},
			[]string{"set-001/0000000001.seg is damaged: the file is missing", "from an up-to-date backup", "0000000001.seg.lost"},
		},
		"with a log of zero length": {
			func(t *testing.T, opt *node.Options) {
				require.NoError(t, os.Truncate(filepath.Join(opt.DataDir, "set-001", "0000000001.seg"), 0))
			},
			[]string{"set-001/0000000001.seg is damaged: the file is too short to be a segment", "from an up-to-date backup"},
		},
		"without snapshots": {
			func(t *testing.T, opt *node.Options) {
				files, err := filepath.Glob(filepath.Join(opt.DataDir, "set-001", "*.image"))
				require.NoError(t, err)
				for _, name := range files {
					require.NoError(t, os.Remove(name))
				}
			},
			[]string{"no snapshot can be read", ".image: the file is missing", "restore the whole data directory from a backup"},
		},
		"with the log of another set": {
			func(t *testing.T, opt *node.Options) {
				// The encryption of the first key has replaced the metadata's first segment.
				segments, err := filepath.Glob(filepath.Join(opt.DataDir, "set-000", "*.seg"))
				require.NoError(t, err)
				p, err := os.ReadFile(segments[0])
				require.NoError(t, err)
				require.NoError(t, os.WriteFile(filepath.Join(opt.DataDir, "set-001", "0000000001.seg"), p, 0o600))
			},
			[]string{"set-001/0000000001.seg belongs to", "set 0", "put the correct file or directory back"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				c, dataDir := stoppedClusterWithMessages(t, 5)
				var before map[string]string
				_, err := c.TryRestart(1, nodetest.WithoutPeers, func(opt *node.Options) {
					row.harm(t, opt)
					before = hashTree(t, dataDir)
				})
				require.Error(t, err)
				for _, want := range row.want {
					require.ErrorContains(t, err, want)
				}
				require.Equal(t, before, hashTree(t, dataDir))
			})
		})
	}
}

// TestHalfRecoveredDirectoryIsRefused checks that a node does not start until cmq recover has finished. Otherwise some sets would
// wait for the lost nodes.
func TestHalfRecoveredDirectoryIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, dataDir := stoppedClusterWithMessages(t, 1)
		dir, err := datadir.Claim(vfs.OS(), dataDir, datadir.Identity{Cluster: "test", Node: 1})
		require.NoError(t, err)
		id := dir.Identity()
		id.Recovering = true
		require.NoError(t, dir.Write(id))
		require.NoError(t, dir.Close())
		_, err = c.TryRestart(1)
		require.ErrorContains(t, err, "cmq recover or cmq backup restore was interrupted")
	})
}
