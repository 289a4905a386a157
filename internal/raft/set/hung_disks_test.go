package set

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestLeaderWhoseFirstEntryHangsHandsOver(t *testing.T) {
	c := newThreeNodeSet(t)
	old, next := c.elect(1), c.members[2]
	c.tick(2)
	c.disks = map[api.NodeID]func() time.Duration{2: func() time.Duration {
		if next.r.rn.BasicStatus().Lead == 2 {
			return time.Hour
		}
		return time.Millisecond
	}}
	require.True(t, old.r.TransferTo(c.clock(), 2))
	c.tick(20)
	require.EqualValues(t, 2, old.r.leader)
	require.False(t, next.m.leading)
	c.tick(int(HungAfter / TickInterval))
	require.True(t, old.m.leading || c.members[3].m.leading)
}
