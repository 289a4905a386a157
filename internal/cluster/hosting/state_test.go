package hosting

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/raft/set"
)

// TestNodeIsReadyOnlyWithCompleteReplicas protects operators who replace disks one after another and wait for readiness in between.
func TestNodeIsReadyOnlyWithCompleteReplicas(t *testing.T) {
	for name, c := range map[string]struct {
		set.Status
		missing string
	}{
		"whole":       {set.Status{Leader: 2, CaughtUp: true}, ""},
		"leads":       {set.Status{Leader: 1}, ""},
		"emptied":     {set.Status{Repairing: true, Fetching: true}, "in repair: it is copying a snapshot"},
		"damaged":     {set.Status{Repairing: true, Last: 7}, "in repair: it has log entries up to 7"},
		"far behind":  {set.Status{Leader: 2, Fetching: true, CaughtUp: true}, "it is copying a snapshot"},
		"just behind": {set.Status{Leader: 2, Applied: 5}, "it has applied log entries up to 5"},
	} {
		if err := CheckCaughtUp(1, &c.Status); c.missing == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, c.missing, name)
		}
	}
}
