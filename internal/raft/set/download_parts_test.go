package set

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
)

func TestDownloadStartsOverAfterAPartThatDoesNotFit(t *testing.T) {
	c := smallSnapshots(t)
	c.fillUp(c.elect(1), 100)
	c.tick(50)
	enlarged := false
	c.lose = func(_ api.NodeID, e Envelope) bool {
		if a := e.Response; !enlarged && a != nil && a.Kind == fetch.Snapshot && len(a.Data) > 0 {
			a.Data, enlarged = slices.Concat(a.Data, make([]byte, 1<<20)), true
		}
		return false
	}
	bad := c.members[2]
	bad.r.fence(c.clock(), 20, []api.NodeID{1, 3})
	c.tick(int(5 * time.Second / TickInterval))
	require.True(t, enlarged)
	require.Nil(t, bad.r.repair)
}
