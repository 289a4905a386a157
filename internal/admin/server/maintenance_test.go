package server

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/drift"
)

func TestSilentNodeStillCountsAsEncrypting(t *testing.T) {
	var h maintenanceHandlers
	encrypts := func(site drift.Site) bool {
		h.collectSettings = func(context.Context) drift.Site { return site }
		return h.anyNodeEncrypts(t.Context())
	}
	answers := func(value string) drift.Site {
		return drift.Site{Nodes: []drift.Node{{ID: 2, Settings: []drift.Setting{{Name: drift.StorageEncryption, Value: value}}}}}
	}
	silent := drift.Site{Unchecked: []api.NodeID{2}}
	require.False(t, encrypts(answers("off")))
	require.False(t, encrypts(silent))
	require.True(t, encrypts(answers("on")))
	require.True(t, encrypts(silent))
	require.False(t, encrypts(drift.Site{}), "the node was removed")
	silent.Recorded = map[api.NodeID]api.NodeStorage{2: {Mode: api.EncryptionOn}}
	require.True(t, encrypts(silent), "this process has no answer of the node")
}
