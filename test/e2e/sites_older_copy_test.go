//go:build integration

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/cluster"
)

// awaitSiteStatus waits until want accepts the link in cmq site status, and the command succeeds or fails as succeeds says.
func awaitSiteStatus(t *testing.T, c *cluster.Cluster, succeeds bool, want func(*adminapi.LinkHealth) bool) {
	t.Helper()
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		out, err := c.Try(t.Context(), "site", "status")
		var status adminapi.SitesStatus
		// While the node is still starting, the command prints an error object, which has no sites.
		if json.Unmarshal(out, &status) != nil || len(status.Sites) == 0 || !want(&status.Sites[0].Link) || succeeds != (err == nil) {
			return fmt.Errorf("the status is not as wanted: %v %s", err, out)
		}
		return nil
	}))
}

// TestSiteOfThreeStartsFromOlderCopies follows "Copies of stopped nodes" in docs/operate/backup.md at the active site: two nodes are copied one after
// the other, and later all three disks are lost. The other site must keep the messages and the queue that came after the copies.
func TestSiteOfThreeStartsFromOlderCopies(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	north, south := start(t, cluster.Options{Site: 1}), start(t, cluster.Options{Site: 2})
	up := func(l *adminapi.LinkHealth) bool { return l.Up }
	north.Link(south)
	north.CreateQueueWith(ctx, "pay", client.Settings{Site: client.SiteSync})
	awaitSiteStatus(t, north, true, up)

	copies := t.TempDir()
	for i, n := range north.Nodes[:2] {
		north.Kill(n)
		require.NoError(t, os.CopyFS(filepath.Join(copies, fmt.Sprint(i)), os.DirFS(n.Dir)))
		north.Start(n)
		north.WaitReady(n)
	}
	north.CreateQueueWith(ctx, "later", client.Settings{Site: client.SiteSync})
	awaitSiteStatus(t, north, true, up)
	confirmed := map[string]string{}
	for _, queue := range []string{"pay", "later"} {
		require.NoError(t, cluster.Eventually(time.Minute, func() (err error) {
			confirmed[queue], err = north.SDK(false, longTimeout).Queue(queue).Send(ctx, "after the copies")
			return err
		}))
	}

	north.KillAll()
	for i, n := range north.Nodes {
		require.NoError(t, os.RemoveAll(n.Dir))
		if i < 2 {
			require.NoError(t, os.CopyFS(n.Dir, os.DirFS(filepath.Join(copies, fmt.Sprint(i)))))
		}
		north.Start(n)
	}
	awaitSiteStatus(t, north, false, func(l *adminapi.LinkHealth) bool { return l.WentBack })
	awaitSiteStatus(t, south, false, func(l *adminapi.LinkHealth) bool { return l.OtherWentBack })
	for i := range north.Nodes {
		_, err := north.Client(i, false, client.WithRetries(0)).Queue("pay").Send(ctx, "from the past")
		require.Error(t, err)
	}

	north.KillAll()
	south.Run("site", "switch", "--to", "site-2", "--force", "--old-site-is-stopped", "--yes")
	south.Run("site", "unlink", "--yes")
	for queue, id := range confirmed {
		var came []string
		require.NoError(t, cluster.Eventually(time.Minute, func() error {
			messages, err := south.SDK(false, longTimeout).Queue(queue).BatchReceive(ctx, client.MaxBatch, time.Second)
			for _, m := range messages {
				came = append(came, m.ID)
				require.Equal(t, "after the copies", m.Body)
			}
			return err
		}))
		require.Contains(t, came, id, queue)
	}
}
