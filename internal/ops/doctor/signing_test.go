package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestSigningIsBlamedOnlyIfItOccupiesTheProcessors(t *testing.T) {
	slowEndpoint := adminapi.BacklogSigning{PerSecond: 50, ProcessorPercent: 4, WaitedSeconds: 600}
	require.Empty(t, judgeSigning("node 2", slowEndpoint))

	busy := adminapi.BacklogSigning{PerSecond: 1100, ProcessorPercent: 80, WaitedSeconds: 90}
	found := judgeSigning("node 2", busy)
	require.Len(t, found, 1)
	require.Regexp(t, "1100 signatures a second took 80 % .* up to 1m30s", found[0].What)
	require.Regexp(t, "push.sign_for_queues.*RawMessageDelivery", found[0].Do)
	require.Contains(t, Judge(Health{}, Health{}, &adminapi.State{Node: 2, BacklogSigning: busy}), found[0])
}
