package set

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
)

func TestDivergedMinorityIsFencedAndReseeded(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(2)
	bad := c.members[2]
	c.fillUp(l, 500)
	bad.m.entries[3] = "dead and wrong"
	c.fillUp(l, 300)
	for range 400 {
		c.propose(l, "dead")
	}
	c.tick(2)
	require.Equal(t, 1, bad.r.generation, "it was fenced")
	c.tick(1400)
	require.Nil(t, bad.r.repair)
	require.NoError(t, bad.err)
	c.requireIntact()
}

func TestDivergedLeaderIsFenced(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(2)
	c.fillUp(l, 10)
	l.m.corruption = 1
	for range 1000 {
		c.propose(l, "dead")
	}
	c.tick(2)
	require.Equal(t, 1, l.r.generation, "it was fenced")
	c.tick(1400)
	require.Nil(t, l.r.repair)
	require.NotEqual(t, l.id, c.leader().id)
	c.requireIntact()
}

// The snapshot that a fenced replica installs must reach the start of its log. Otherwise the entries that it acknowledged in between
// would be lost.
func TestFencedReplicaKeepsItsLog(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 300)
	c.tick(2)
	bad := c.members[2]
	for range 2 {
		c.fillUp(l, 60)
		bad.r.files.RequestSnapshots(2)
		c.tick(50)
	}
	log := bad.st.Log()
	last := log.LastIndex()
	require.Greater(t, log.FirstIndex(), l.r.storage.snapshot.Index+1, "the peers' snapshots are older")
	bad.r.fence(c.clock(), 20, []api.NodeID{1, 3})
	c.requireNotVoting(2)
	c.tick(200)
	require.Nil(t, bad.r.repair)
	require.GreaterOrEqual(t, log.LastIndex(), last)
	c.fillUp(c.leader(), 5)
	c.tick(1300)
	c.requireIntact()
}

func TestThreeDifferentStatesHaltTheSet(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(2)
	c.members[2].m.corruption, c.members[3].m.corruption = 1, 2
	for range 1000 {
		c.propose(l, "dead")
	}
	c.tick(50)
	for _, m := range c.members {
		require.ErrorContains(t, m.err, "the correct state is unknown")
	}
}

// A replica sends a wrong checksum and is then restarted with a correct state. Its old checksum must not stop the set when another
// replica diverges.
func TestDigestFromBeforeRestartIsDiscarded(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.tick(2)
	healed, bad := c.members[2], c.members[3]
	healed.m.corruption, bad.m.corruption = 1, 2
	c.lose = func(from api.NodeID, e Envelope) bool { return e.Digest != nil && (from == 3 || e.To == 3) }
	const index = digestEvery // an index that all replicas compare by themselves
	for l.r.applied < index {
		c.propose(l, "dead")
	}
	c.tick(2)
	require.NotEqual(t, l.r.digests.sums[index][1], l.r.digests.sums[index][2], "node 2 sent a wrong checksum")
	healed.m.corruption = 0
	c.propose(l, "dead")
	healed.r.files.RequestSnapshots(2)
	c.tick(40)
	c.crash(2)
	c.boot(2)
	c.tick(2)
	require.NotContains(t, healed.r.digests.sums[index], api.NodeID(2), "it does not know what sum it had then")
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Digest != nil && e.Digest.Index != index }
	c.tick(400)
	for _, m := range c.members {
		require.NoError(t, m.err)
	}
	c.lose = nil
	c.tick(400)
	for _, m := range c.members {
		require.NoError(t, m.err)
	}
	require.Equal(t, 1, bad.r.generation, "it is fenced")
	require.Nil(t, bad.r.repair)
	c.fillUp(c.leader(), 5)
	c.tick(100)
	c.requireIntact()
}

func TestDifferenceWithoutAMajorityIsWaitedOut(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(2)
	c.members[2].m.corruption = 1
	c.crash(3)
	for range 1000 {
		c.propose(l, "dead")
	}
	c.tick(50)
	require.NoError(t, l.err)
	require.NoError(t, c.members[2].err)
	require.True(t, l.m.leading)
	c.boot(3)
	c.tick(100)
	require.Equal(t, 1, c.members[2].r.generation, "now it is known who is wrong")
	require.Zero(t, l.r.generation)
}

// In a mostly idle set, the leader starts a comparison every two seconds and does not wait for a thousand entries.
func TestWrongStateIsFoundWithinSeconds(t *testing.T) {
	for id := api.NodeID(1); id <= 3; id++ {
		t.Run(fmt.Sprintf("node %d", id), func(t *testing.T) {
			c := newThreeNodeSet(t)
			l := c.elect(1)
			c.fillUp(l, 20)
			c.tick(100)
			require.Zero(t, c.members[id].r.generation)
			bad := c.members[id]
			bad.m.entries[3] = "dead and wrong"
			c.propose(l, "dead")
			found := int((digestIdleInterval + 4*TickInterval) / TickInterval)
			c.tick(found)
			require.Equal(t, 1, bad.r.generation, "it is fenced")
			require.EqualValues(t, 1, bad.r.Status(c.clock()).WrongStates)
			c.tick(200)
			require.Nil(t, bad.r.repair)
			require.NoError(t, bad.err)
			for _, m := range c.members {
				require.Equal(t, bad.m.entries, m.m.entries)
				require.LessOrEqual(t, m.r.generation, 1)
			}
			require.EqualValues(t, 1, bad.r.Status(c.clock()).WrongStates, "once and for all")
			c.requireIntact()
		})
	}
}

// The majority resends its checksums to a diverged replica that missed them, even if the majority knows all checksums and the set is
// idle.
func TestLostDigestIsResent(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.tick(100)
	bad := c.members[2]
	bad.m.entries[3] = "dead and wrong"
	c.partitioned[[2]api.NodeID{3, 2}] = true
	c.propose(l, "dead")
	c.tick(200)
	require.Len(t, c.members[3].r.digests.sums[l.r.digests.latest], 3)
	require.Zero(t, bad.r.generation)
	clear(c.partitioned)
	c.tick(100)
	require.Equal(t, 1, bad.r.generation, "it is fenced")
}

// A diverged replica restores the same wrong state from its snapshot after a restart, and is detected again.
func TestWrongStateOutlivesARestartAndIsFound(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 100)
	bad := c.members[3]
	bad.m.entries[3] = "dead and wrong"
	c.partitioned[[2]api.NodeID{3, 1}], c.partitioned[[2]api.NodeID{3, 2}] = true, true // the peers do not learn of it yet
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Digest != nil }
	c.fillUp(l, 100)
	bad.r.files.RequestSnapshots(2)
	c.tick(40)
	require.Zero(t, bad.r.generation)
	c.crash(3)
	c.lose = nil
	clear(c.partitioned)
	c.boot(3)
	require.Contains(t, bad.m.entries, "dead and wrong")
	c.propose(l, "dead")
	c.tick(100)
	require.Equal(t, 1, bad.r.generation, "it is fenced")
	c.tick(400)
	require.Nil(t, bad.r.repair)
	require.NotContains(t, bad.m.entries, "dead and wrong")
	c.requireIntact()
}

// A fenced replica that is killed before it has installed a snapshot is still fenced after the restart. It neither votes nor serves
// its state. Only installing a peer's snapshot ends the fence, and does so permanently.
func TestFenceOutlivesARestart(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.tick(100)
	bad, other := c.members[2], c.members[3]
	bad.m.entries[3] = "dead and wrong"
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Request != nil && e.Request.Kind == fetch.Manifest }
	c.propose(l, "dead")
	c.tick(int((digestIdleInterval + 4*TickInterval) / TickInterval))
	require.NotNil(t, bad.r.repair, "it is fenced")
	require.True(t, bad.st.Log().WrongState())
	for range 2 {
		c.crash(2)
		c.boot(2)
		require.Nil(t, bad.r.rn, "it takes no part")
		require.True(t, bad.r.Report(c.clock()).WrongState)
		c.tick(20)
	}
	c.crash(1)
	c.tick(200)
	require.False(t, other.m.leading, "nobody votes for it")
	require.NotNil(t, bad.r.repair)
	var answer *fetch.Response
	bad.r.envelopes = nil
	bad.r.answer(c.clock(), 3, &fetch.Request{ID: 1, Kind: fetch.Manifest})
	for _, e := range bad.r.envelopes {
		if e.Response != nil {
			answer = e.Response
		}
	}
	require.NotNil(t, answer)
	require.Equal(t, fetch.Retry, answer.Verdict)
	require.Zero(t, answer.Index)
	c.boot(1)
	c.lose = nil
	c.tick(600)
	require.Nil(t, bad.r.repair)
	require.NotContains(t, bad.m.entries, "dead and wrong")
	require.False(t, bad.st.Log().WrongState())
	c.fillUp(c.leader(), 5)
	c.tick(200)
	c.requireIntact()
	c.crash(2)
	c.boot(2)
	require.NotNil(t, bad.r.rn, "it is a normal one")
	require.NotContains(t, bad.m.entries, "dead and wrong")
}

// If the leader's chosen index arrives late, the checksum comes from the recent ones. If it arrives early, the checksum is recorded
// when the entry is applied.
func TestLaggingReplicaComparesDigestAtChosenIndex(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.tick(50)
	c.hold[3] = true // it receives entries but applies none
	c.propose(l, "dead", "dead", "dead")
	c.tick(50)
	lag := c.members[3]
	require.Less(t, lag.r.applied, l.r.applied)
	require.NotContains(t, lag.r.digests.sums[l.r.digests.latest], api.NodeID(3))
	c.hold[3] = false
	c.tick(2)
	require.Contains(t, l.r.digests.sums[l.r.digests.latest], api.NodeID(3))
	require.Len(t, lag.r.digests.sums[l.r.digests.latest], 3)
}
