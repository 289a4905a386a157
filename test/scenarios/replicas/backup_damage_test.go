package replicas

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// TestBackupReplacesDamagedObjects checks that a backup reuses the intact objects of the previous generation, and copies the data of
// damaged objects again.
func TestBackupReplacesDamagedObjects(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const messages, size = 100, 60_000 // in total above the minimum size for reusing an object
		m := nodetest.New(t)
		n := m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers)
		m.AwaitReady()
		awaitNewestLevel(m, n)
		ctx, dir := m.Context(), t.TempDir()
		require.NoError(t, fixture.CreateQueue(m, n, "orders"))
		var bodies []string
		for i := range messages {
			body := fmt.Appendf(nil, "%03d%s", i, bytes.Repeat([]byte("x"), size))
			_, err := n.Calls().Send(ctx, "1", "orders", [][]byte{body}, 0)
			require.NoError(t, err)
			bodies = append(bodies, string(body))
		}
		h := n.Sets.Get(n.Meta.Table().Queue("1", "orders").Shards[0].Set)
		h.Host.Exec(func(set.Now) { h.Raft.PurgeLog() }) // takes a snapshot; messages after the snapshot are copied with the log
		<-time.After(time.Second)

		create := func() *backup.Result {
			r, err := backup.Create(ctx, fixture.BackupSource(n, func() {}), backup.Dir(dir), backup.Options{})
			require.NoError(t, err)
			return r
		}
		last := create()
		require.Greater(t, last.Copied, int64(messages*size))
		last = create()
		require.Less(t, last.Copied, int64(size), "intact objects are reused")
		require.Empty(t, last.Damage)

		flip := func(file string) error {
			data, err := os.ReadFile(file)
			require.NoError(t, err)
			data[len(data)/2] ^= 1
			return os.WriteFile(file, data, 0o600)
		}
		for why, damage := range map[string]func(file string) error{
			"its checksum is wrong": flip, "it has 10 bytes": func(file string) error { return os.Truncate(file, 10) }, "it is missing": os.Remove,
		} {
			object := last.Sets[1].Messages[0].Blob[0].Name
			require.NoError(t, damage(filepath.Join(dir, object)))
			last = create()
			v, err := backup.Verify(ctx, backup.Dir(dir), backup.Newest)
			require.NoError(t, err)
			require.NoError(t, v.Err(), why)
			require.Len(t, last.Damage, 1)
			require.Contains(t, last.Damage[0], object+" is damaged: "+why)
		}

		m.Stop(1)
		restoreOn(m, 1, backup.Dir(dir))
		n = m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers)
		m.AwaitReady()
		require.Equal(t, bodies, fixture.ReceiveBodies(m, n, "orders", messages))
	})
}
