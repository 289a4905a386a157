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
