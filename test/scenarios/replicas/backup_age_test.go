package replicas

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestBackupOlderThanTheRetentionKeepsItsMessages(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := nodetest.New(t)
		place, bodies := backupOfOneNode(m, func(*node.Options) {}, false)
		<-time.After(365 * 24 * time.Hour)
		restoreOn(m, 1, place)
		n := m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers)
		m.AwaitReady()
		<-time.After(2 * time.Minute) // the leader looks for expired messages meanwhile
		require.Equal(t, bodies, fixture.ReceiveBodies(m, n, "orders", len(bodies)))
	})
}
