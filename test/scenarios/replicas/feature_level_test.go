package replicas

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/upgrade"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// TestNewClusterHasTheNewestLevel checks that all sets have the level, and that every node has recorded it so that no older release
// opens the data.
func TestNewClusterHasTheNewestLevel(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3)
		url := "http://" + c.Machine(2).Addr.Admin + adminapi.GetLevels.Path
		for range 2 { // finalizing is idempotent
			resp, err := nodetest.HTTPClient().Post(url, "", nil)
			require.NoError(t, err)
			require.Equal(t, http.StatusOK, resp.StatusCode)
			var l adminapi.Levels
			require.NoError(t, json.NewDecoder(resp.Body).Decode(&l))
			require.NoError(t, resp.Body.Close())
			require.Equal(t, api.ClusterLevel(api.NewestLevel), l.Level)
			require.Empty(t, l.Behind)
			require.Len(t, l.Nodes, 3)
		}
		for _, id := range c.IDs() {
			require.Eventually(t, func() bool { return c.Node(id).Identity.Load().Level == api.NewestLevel }, nodetest.TestTimeout, time.Millisecond)
		}

		req, err := http.NewRequest(http.MethodPost, url, nil)
		require.NoError(t, err)
		req.Header.Set("Sec-Fetch-Site", "cross-site")
		resp, err := nodetest.HTTPClient().Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, http.StatusForbidden, resp.StatusCode, "a web page asks")
	})
}

func TestUnknownLevelIsRefusedAtTheStart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1)
		c.Stop(1)
		disk := c.Machine(1).Disk.Mount()
		name := filepath.Join(nodetest.DataDir, "identity.json")
		var id map[string]any
		data, err := vfs.ReadFile(disk, name)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(data, &id))
		id["level"], id["release"] = 99, "0.99.0"
		data, err = json.Marshal(id)
		require.NoError(t, err)
		require.NoError(t, vfs.WriteFile(disk, name, data))
		_, err = c.TryRestart(1)
		require.ErrorContains(t, err, "start cmq 0.99.0 or newer; nothing was changed")
		after, err := vfs.ReadFile(disk, name)
		require.NoError(t, err)
		require.Equal(t, data, after)
	})
}

// A restored cluster begins with one node. If the configuration names more, the operator decides when the upgrade is finalized.
func TestOnlyAConfiguredSingleNodeFinalizesAutomatically(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		var log fixture.LogBuffer
		m := nodetest.New(t)
		single := m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers, func(o *node.Options) { o.Logger = log.Logger(t) })
		m.AwaitReady()
		require.Eventually(t, func() bool { return single.Identity.Load().Level == api.NewestLevel }, nodetest.StepTimeout, time.Millisecond)
		require.Contains(t, log.String(), "older releases cannot open this data directory")

		table := single.Meta.Table()
		require.True(t, single.Upgrade.FinalizesAutomatically(table))
		restored := upgrade.New(upgrade.Config{Seeds: []api.Node{{ID: 1}, {ID: 2}, {ID: 3}}})
		require.False(t, restored.FinalizesAutomatically(table))
	})
}
