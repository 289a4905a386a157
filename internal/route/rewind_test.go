package route_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/route"
)

// belowRewindToMessage is the table of a cluster in which a node, or the linked site, may run release 0.5.0.
type belowRewindToMessage struct{ route.Table }

func (belowRewindToMessage) SharedLevel() api.SharedLevel { return api.FeatureRewindToMessage - 1 }

func TestRewindToAMessageIsRefusedDuringAnUpgrade(t *testing.T) {
	c, _ := withQueue(t, 1)
	c.table = func(t route.Table) route.Table { return belowRewindToMessage{t} }
	for _, call := range []*api.Rewind{{ID: 7}, {At: new(api.Position)}} {
		_, err := frontend.Ask(t.Context(), c.router(1), "me", "q", call)
		require.ErrorIs(t, err, api.ErrUpgradePending)
	}
	require.Empty(t, c.asked)
}
