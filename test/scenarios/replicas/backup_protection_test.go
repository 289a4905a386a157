package replicas

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// awaitNewestLevel waits until a single node has raised the feature level of its cluster.
func awaitNewestLevel(m *nodetest.Cluster, n *nodetest.Node) {
	require.Eventually(m.T, func() bool { return n.Meta.Table().Level() == api.NewestLevel }, nodetest.StepTimeout, time.Millisecond)
}

// restoreOn restores a backup on a new disk.
func restoreOn(m *nodetest.Cluster, id api.NodeID, from backup.Destination) *backup.Restored {
	m.EmptyDisks(id)
	r, err := backup.Restore(m.Context(), from, backup.Target{FS: m.Machine(id).Disk.Mount(), Dir: "data", Node: id})
	require.NoError(m.T, err)
	return r
}

// backupOfOneNode runs a one-node cluster with these options, and returns its backup and the messages of its queue "orders". If
// asRelease02 is true, the backup has only the manifest and the fields that release 0.2.0 wrote.
func backupOfOneNode(m *nodetest.Cluster, options nodetest.Option, asRelease02 bool) (backup.Dir, []string) {
	t, dir := m.T, m.T.TempDir()
	n := m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers, options)
	m.AwaitReady()
	awaitNewestLevel(m, n)
	bodies := fillQueue(m, n, "orders")
	require.Eventually(t, func() bool { return n.Options.Secret == nil || len(n.Meta.Table().EncryptionKeysOf(1)) > 0 }, nodetest.StepTimeout, time.Millisecond)
	_, err := backup.Create(m.Context(), fixture.BackupSource(n, func() {}), backup.Dir(dir), backup.Options{})
	require.NoError(t, err)
	m.Stop(1)
	if asRelease02 {
		file, fields := filepath.Join(dir, "backup.json"), map[string]json.RawMessage{}
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(data, &fields))
		for _, name := range []string{"generation", "keep", "protections"} {
			delete(fields, name)
		}
		data, err = json.Marshal(fields)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, data, 0o600))
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "generations")))
	}
	return backup.Dir(dir), bodies
}

// admitsOnlyWith checks that node 1 rejects node 2, which has other credentials, and replicates its messages to node 3, which has them.
func admitsOnlyWith(m *nodetest.Cluster, credentials nodetest.Option, bodies []string) {
	refused := func() uint64 { return m.Node(1).Network.Transport().Counters().Refused.Load() }
	before := refused()
	outsider := joinCluster(m, 2, 1, fixture.NewSecret(m.T))
	require.Eventually(m.T, func() bool { return refused() > before+5 || outsider.Identity.Load().Member() }, nodetest.StepTimeout, time.Millisecond)
	require.Zero(m.T, outsider.Identity.Load().ID, "a stranger has joined")
	m.Stop(2)
	joinCluster(m, 3, 1, credentials)
	m.AwaitReady()
	require.Equal(m.T, bodies, fixture.ReceiveBodies(m, m.Node(3), "orders", len(bodies)))
}

var peerCredentials = map[string]func(testing.TB) nodetest.Option{
	"cluster.secret_file": fixture.NewSecret, "peer.cert_file": fixture.NewNodeCertificates,
}

func TestRestoredClusterAdmitsOnlyNodesWithCredentials(t *testing.T) {
	t.Parallel()
	for setting, newCredentials := range peerCredentials {
		for _, asRelease02 := range []bool{false, true} {
			t.Run(fmt.Sprint(setting, ", backup of 0.2.0: ", asRelease02), func(t *testing.T) {
				nodetest.Run(t, func(t *testing.T) {
					m, credentials := nodetest.New(t), newCredentials(t)
					place, bodies := backupOfOneNode(m, credentials, asRelease02)
					restoreOn(m, 1, place)
					m.StartNode(1, []api.NodeID{1, 2, 3}, credentials)
					m.AwaitReady()
					admitsOnlyWith(m, credentials, bodies)
				})
			})
		}
	}
}

func TestRestoredNodeGetsItsFirstSecretAndGrows(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, three := nodetest.New(t), []api.NodeID{1, 2, 3}
		place, bodies := backupOfOneNode(m, nodetest.WithoutSecret, false)
		require.Empty(t, restoreOn(m, 1, place).SecretKeys)
		for _, id := range three {
			m.StartNode(id, three)
		}
		m.AwaitReady()
		require.Equal(t, bodies, fixture.ReceiveBodies(m, m.Node(3), "orders", len(bodies)))
	})
}

func TestRecoveredClusterAdmitsOnlyNodesWithCredentials(t *testing.T) {
	t.Parallel()
	for setting, newCredentials := range peerCredentials {
		t.Run(setting, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				m, three, credentials := nodetest.New(t), []api.NodeID{1, 2, 3}, newCredentials(t)
				for _, id := range three {
					m.StartNode(id, three, credentials)
				}
				m.AwaitReady()
				bodies := fillQueue(m, m.Node(1), "orders")
				m.AwaitReplicated()
				m.Stop(three...)
				m.EmptyDisks(2, 3)
				fixture.RecoverFrom(m, 1)
				m.StartNode(1, three, credentials)
				m.AwaitReady()
				admitsOnlyWith(m, credentials, bodies)
			})
		})
	}
}

// TestInterruptedRestoreIsNotUsed checks that neither a node nor cmq recover mistakes a partial restore for a complete cluster.
func TestInterruptedRestoreIsNotUsed(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := nodetest.New(t)
		place, bodies := backupOfOneNode(m, func(*node.Options) {}, false)
		m.EmptyDisks(1)
		to := backup.Target{FS: m.Machine(1).Disk.Mount(), Dir: "data", Node: 1, Progress: func(string) { m.Machine(1).Disk.Crash(vfs.LoseAll) }}
		_, err := backup.Restore(m.Context(), place, to)
		require.ErrorIs(t, err, vfs.ErrCrashed)

		_, err = m.TryStartNode(1, []api.NodeID{1}, nodetest.WithoutPeers)
		require.ErrorContains(t, err, "cmq backup restore was interrupted")
		_, err = fixture.SurveyForRecovery(m, 1)
		require.ErrorContains(t, err, "cmq backup restore was interrupted")

		_, err = backup.Restore(m.Context(), place, backup.Target{FS: m.Machine(1).Disk.Mount(), Dir: "data", Node: 1})
		require.NoError(t, err)
		n := m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers)
		m.AwaitReady()
		require.Equal(t, bodies, fixture.ReceiveBodies(m, n, "orders", len(bodies)))
	})
}
