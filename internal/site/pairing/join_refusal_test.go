package pairing

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// A run of cmq site link that removed the link after any other error could undo a concurrent run that has succeeded.
func TestOnlyARefusalByTheHostUndoesTheLink(t *testing.T) {
	require.True(t, refusesEveryRun(refuse("both clusters are called north")))
	for _, err := range []error{nil, notInvited("north"), hostNotReached{refuse("north: no answer")}, api.ErrSiteDown, api.ErrUnknownOutcome} {
		require.False(t, refusesEveryRun(err), "%v", err)
	}
}
