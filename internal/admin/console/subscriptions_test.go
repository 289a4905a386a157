package console

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestFailedMessagesDoNotHoldUpAReplay(t *testing.T) {
	row := subscriptionRow{Problems: []api.Problem{api.ProblemFailed, api.ProblemPaused, api.ProblemLost}}
	require.Equal(t, []api.Problem{api.ProblemPaused}, row.ReplayObstacles())
	require.Equal(t, api.ProblemFailed, row.Problems[0], "the page also lists all problems")
}
