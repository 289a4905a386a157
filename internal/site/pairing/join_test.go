package pairing

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestRefusedCodeIsToldFromOtherRefusals(t *testing.T) {
	const ofRelease020 = "north does not know this code: it was used, or a newer one was made; get one there with: cmq site link"
	require.EqualError(t, notInvited("north"), api.ErrSite(ofRelease020).Error(), "the text is part of the protocol")
	require.True(t, isNotInvited(api.ErrSite(ofRelease020)))

	require.False(t, isNotInvited(nil))
	require.False(t, isNotInvited(api.ErrUnknownOutcome))
	require.False(t, isNotInvited(refuse("the link code is more than an hour old; get a new code at %s with: cmq site link", "north")))
}
