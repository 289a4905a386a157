package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestCheckerExcusesOnlyPromotionsThatARestoreHasErased(t *testing.T) {
	here, other := &site{failoverConfirmed: true}, new(site)
	l := &unitHistory{forks: map[api.SwitchID]fork{18: {site: other, at: time.Second}, 34: {site: other, at: 3 * time.Second}}}
	require.EqualValues(t, 34, l.rivalPromotion(here, 17))
	other.restored = &siteCopy{at: 2 * time.Second}
	require.EqualValues(t, 18, l.rivalPromotion(here, 17), "the copy has the first promotion")
	other.restored.at = 0
	require.Zero(t, l.rivalPromotion(here, 17))
	here.failoverConfirmed = false
	require.EqualValues(t, 34, l.rivalPromotion(here, 17))
}
