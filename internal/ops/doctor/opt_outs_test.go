package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestSkippedDelaysAreListedUpToALimit(t *testing.T) {
	var n nodeStatus
	for range 102 {
		n.state.SkippedDelays.Add(adminapi.OptOut{Account: "1", Queue: "q", Topic: "t", Subscription: "s"})
	}
	list := unprotected([]*nodeStatus{&n})
	require.Len(t, list, 101)
	require.Contains(t, list[0].Do, "cmq subscription set t s --queue-delay")
	require.Equal(t, "2 more subscriptions skip a delay", list[100].What)
}

func TestCommandForAWindowKeepsSendersWorking(t *testing.T) {
	var n nodeStatus
	n.state.FIFOWithoutWindow.Add(adminapi.OptOut{Account: "1", Queue: "one", Shards: 1})
	n.state.FIFOWithoutWindow.Add(adminapi.OptOut{Account: "1", Queue: "two", Shards: 2})
	list := unprotected([]*nodeStatus{&n})
	require.Len(t, list, 2)
	require.Regexp(t, "cmq queue set one --dedup-window 5m --dedup-id-optional$", list[0].Do)
	require.Regexp(t, "cmq queue set two --dedup-window 5m --dedup-id-optional --dedup-per-group$", list[1].Do)
}
