package set

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestLeaderCanTransferWhileItsHeartbeatsAreInFlight(t *testing.T) {
	for name, transfer := range map[string]func(*Replica, Now) bool{
		"to any follower": (*Replica).Transfer,
		"to a given one":  func(r *Replica, now Now) bool { return r.TransferTo(now, 2) },
	} {
		for ticks := range 12 { // one of them ends with Raft's quorum check
			c := newThreeNodeSet(t)
			leader := c.elect(1)
			c.tick(20 + ticks)
			c.lose = func(api.NodeID, Envelope) bool { return true }
			c.tick(1)
			require.True(t, transfer(leader.r, c.clock()), "%s, after %d ticks", name, ticks)
		}
	}
}

func TestLeaderDoesNotTransferToAFollowerThatHasStoppedAnswering(t *testing.T) {
	start := func() (*testSet, *Replica) {
		c := newThreeNodeSet(t)
		leader := c.elect(1)
		c.tick(20)
		c.lose = func(_ api.NodeID, e Envelope) bool { return e.To == 2 }
		return c, leader.r
	}
	c, leader := start()
	c.tick(leader.cfg.ElectionTicks)
	for range 40 {
		c.tick(1)
		require.False(t, leader.TransferTo(c.clock(), 2), "its requests for votes are no answers")
	}

	c, leader = start()
	leader.PeerDown(c.clock(), 2)
	require.False(t, leader.TransferTo(c.clock(), 2))

	c, leader = start()
	c.tick(int(idleStride))
	require.True(t, leader.Transfer(c.clock()))
	c.work()
	require.Same(t, c.members[3], c.leader(), "only node 3 has answered the latest heartbeat")
}
