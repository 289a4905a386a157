package set

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// A report shows the leader's view of its peers, and the data that a replica in repair is missing.
func TestReport(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.fillUp(l, 100)
	c.tick(2)
	r := l.r.Report(c.clock())
	require.Equal(t, []api.NodeID{1, 2, 3}, r.Voters)
	require.True(t, r.Warm)
	require.Len(t, r.Peers, 2)
	for i, p := range r.Peers {
		require.Equal(t, api.NodeID(i+2), p.Node)
		require.True(t, p.Known && p.Active)
		require.Equal(t, "replicate", p.State)
		require.Equal(t, l.r.storage.log().LastIndex(), p.Match)
	}

	c.crash(2)
	c.bootDamaged(2, span{lo: 30, hi: 35}, span{lo: 60, hi: 61})
	m := c.members[2]
	r = m.r.Report(c.clock())
	require.GreaterOrEqual(t, r.Lost, uint64(6)) // plus any adjacent entries that cannot be verified
	require.False(t, r.VoteUnknown || r.TailUnknown || r.SnapshotLost || r.WrongState)
	for _, p := range r.Peers {
		require.Empty(t, p.State, "no leader, no progress")
	}
}

func TestDelayedDataIsNoClockOffset(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	var delayed Message
	c.lose = func(_ api.NodeID, e Envelope) bool {
		if e.To == 2 && len(e.Raft.GetEntries()) > 0 {
			delayed = e.Message
		}
		return false
	}
	c.fillUp(l, 10)
	c.tick(50)
	follower := c.members[2].r
	follower.Step(c.clock(), 1, delayed)
	r := follower.Report(c.clock())
	require.InDelta(t, 0, r.ClockOffset, 200)
	require.InDelta(t, 0, r.Peers[0].ClockOffset, 200)
}

func TestReportOfAWrongState(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.fillUp(l, 10)
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Request != nil } // it cannot download a snapshot
	c.members[3].m.corruption = 1
	c.propose(l, "dead")
	c.tick(100)
	r := c.members[3].r.Report(c.clock())
	require.True(t, r.WrongState)
	require.False(t, r.VoteUnknown || r.TailUnknown || r.SnapshotLost)
	require.Zero(t, r.Lost)
}
