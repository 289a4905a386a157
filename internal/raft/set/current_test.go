package set

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
)

func TestFollowerWithHeartbeatsButWithoutEntriesIsNotCurrent(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	age := func(id api.NodeID) time.Duration { return c.clock().Mono - c.members[id].r.Status(c.clock()).CurrentAt }
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.To == 3 && e.Raft.GetType() == raftpb.MsgApp }
	c.fillUp(l, 5)
	c.tick(30)
	require.EqualValues(t, 1, c.members[3].r.Leader())
	require.Greater(t, age(3), time.Second)

	c.lose = nil
	c.tick(10)
	for id := range c.members {
		require.LessOrEqual(t, age(id), 200*time.Millisecond, "node %d", id)
	}
}
