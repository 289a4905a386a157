package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestOnlyConsumersThatWaitForSeveralEntriesAreIdle(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	for range idleAfterEntries + 1 {
		r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: time.Minute}})
	}
	for range idleAfterEntries {
		r.send("soon")
		require.False(t, r.m.ServesIdleConsumers())
	}
	r.send("late")
	require.True(t, r.m.ServesIdleConsumers())
	for range rememberIdleEntries {
		r.send("backlog")
	}
	require.False(t, r.m.ServesIdleConsumers())
}
