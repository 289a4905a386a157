package set

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
)

// servingList is a list that counts as the machine of a data set.
type servingList struct{ *list }

func (servingList) Requests() (given, answered uint64) { return 0, 0 }
func (servingList) ServesIdleConsumers() bool          { return false }

// loadedSet is a set whose leader, node 1, gets an entry every loadStep. Followers answer in the order of their ids.
type loadedSet struct {
	*testSet
	leader  *member
	appends map[api.NodeID]int // requests with entries, by receiver
}

const loadStep = 5 * time.Millisecond

func newLoadedSet(t *testing.T, voters ...api.NodeID) *loadedSet {
	c := &loadedSet{testSet: newSet(t, voters...), appends: map[api.NodeID]int{}}
	c.leader = c.elect(1)
	c.leader.r.machine = servingList{c.leader.m}
	c.lose = func(_ api.NodeID, e Envelope) bool {
		if len(e.Raft.GetEntries()) > 0 {
			c.appends[e.To]++
		}
		return false
	}
	c.load(200)
	clear(c.appends)
	clear(c.seen)
	return c
}

func (c *loadedSet) pass(d time.Duration) {
	c.now += d - TickInterval
	c.tick(1)
}

// load proposes entries, and checks that each is committed without delay and is durable on a majority.
func (c *loadedSet) load(entries int) {
	for range entries {
		c.pass(loadStep)
		c.propose(c.leader, "e")
		require.Equal(c.t, c.leader.r.last, c.leader.r.applied)
		require.Greater(c.t, c.copies(), len(c.voters)/2)
	}
}

// loadUntilHeld proposes entries until the last follower lacks the given number.
func (c *loadedSet) loadUntilHeld(entries uint64) {
	for i := 0; c.leader.r.last-c.members[c.voters[len(c.voters)-1]].r.last != entries; i++ {
		require.Less(c.t, i, 100)
		c.load(1)
	}
}

// copies counts the logs that have the leader's latest entry.
func (c *loadedSet) copies() (n int) {
	for _, m := range c.members {
		if m.r.storage.log().LastIndex() == c.leader.r.last {
			n++
		}
	}
	return n
}

func TestOnlyAMajorityGetsEachEntrySeparately(t *testing.T) {
	for _, voters := range [][]api.NodeID{{1, 2}, {1, 2, 3}, {1, 2, 3, 4}, {1, 2, 3, 4, 5}} {
		c := newLoadedSet(t, voters...)
		c.load(200)
		majority := len(voters)/2 + 1
		for _, id := range voters[1:majority] {
			require.Equal(t, 200, c.appends[id])
		}
		for _, id := range voters[majority:] {
			require.LessOrEqual(t, c.appends[id], 20+200/maxThriftyEntries)
		}
		require.Equal(t, 5*(len(voters)-1), c.seen[raftpb.MsgHeartbeat])
	}
}

func TestEveryReplicaHasAnEntryAfterOneTick(t *testing.T) {
	c := newLoadedSet(t, 1, 2, 3)
	c.loadUntilHeld(3)
	c.tick(1)
	require.Equal(t, 3, c.copies())
	c.tick(1)
	c.same(c.leader.m.entries...)
}

func TestOccasionalEntriesGoToAllFollowers(t *testing.T) {
	c := newLoadedSet(t, 1, 2, 3)
	c.tick(20)
	for range 40 {
		c.propose(c.leader, "e")
		require.Equal(t, 3, c.copies())
		c.tick(1)
	}
}

func TestFailureOfTheFastestFollowerDelaysOneEntry(t *testing.T) {
	for name, fail := range map[string]func(*loadedSet){
		"crash":     func(c *loadedSet) { c.crash(2) },
		"hung disk": func(c *loadedSet) { c.hold[2] = true },
	} {
		c := newLoadedSet(t, 1, 2, 3)
		c.loadUntilHeld(1)
		fail(c)
		c.propose(c.leader, "late")
		require.True(t, c.leader.r.HasPendingProposal(), name)
		require.LessOrEqual(t, c.leader.r.wake(c.clock()), c.now+hedgeInterval, name)
		c.pass(hedgeAfter)
		require.False(t, c.leader.r.HasPendingProposal(), name)
		c.load(200)
	}
}

func TestHeldEntriesSurviveTheLeader(t *testing.T) {
	c := newLoadedSet(t, 1, 2, 3)
	c.loadUntilHeld(6)
	c.crash(1)
	c.testSet.leader()
	c.tick(2)
	c.same(c.leader.m.entries...)
}

func TestLeadershipMovesToAFollowerWithHeldEntries(t *testing.T) {
	c := newLoadedSet(t, 1, 2, 3)
	c.loadUntilHeld(8)
	require.True(t, c.leader.r.TransferTo(c.clock(), 3))
	c.work()
	require.True(t, c.members[3].r.Leading())
}

func TestFollowerRecoversFromALostBatch(t *testing.T) {
	c := newLoadedSet(t, 1, 2, 3)
	for _, lost := range []int{15, 90} { // the second exceeds maxInflight
		c.partitioned[[2]api.NodeID{1, 3}] = true
		c.load(lost)
		clear(c.partitioned)
		c.load(60)
		require.LessOrEqual(t, c.leader.r.last-c.members[3].r.last, uint64(TickInterval/loadStep))
	}
}
