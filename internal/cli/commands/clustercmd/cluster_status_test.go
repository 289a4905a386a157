package clustercmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/ops/doctor"
)

// TestNodeThatDoesNotAnswer checks that an unreachable node has a short row in cmq cluster status, with the reason below the table.
func TestNodeThatDoesNotAnswer(t *testing.T) {
	s := nodeStatusOf(&doctor.NodeAnswer{Node: 3, Error: strings.Repeat("connection refused ", 10)})
	require.Equal(t, []string{"3", "does not answer", ""}, s.row())
}

func TestWaitingReplaysAreGroupedByReason(t *testing.T) {
	text := waitingReplaysText([]adminapi.WaitingReplay{
		{Subscription: "a", WaitsFor: api.ReplayAwaitsQuota},
		{Subscription: "b", WaitsFor: api.ReplayAwaitsDiskSpace},
		{Subscription: "c", WaitsFor: api.ReplayAwaitsQuota},
	})
	require.Regexp(t, `(?s)disk space.*subscription b.*rewind window.*quota.*subscription a.*subscription c`, text)
	require.Equal(t, 2, strings.Count(text, "replays that wait for"))
	require.Equal(t, 2, strings.Count(text, "other sends can then be refused"))
}
