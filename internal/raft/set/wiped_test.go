package set

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/segment"
)

// empty gives a node a new disk, with the directory that is created for joining an existing set.
func (c *testSet) empty(id api.NodeID) {
	m := c.members[id]
	m.up = false
	m.disk = vfs.NewDisk(rand.New(rand.NewPCG(uint64(c.now), uint64(id))))
	st, err := store.CreateLost(m.disk.Mount(), "set", c.options(id))
	require.NoError(c.t, err)
	require.NoError(c.t, st.Close())
}

// copied returns, in log order, the bodies of the live messages on the replica's disk.
func (m *member) copied(t *testing.T) (texts []string) {
	t.Helper()
	snapshot, err := m.st.LatestSnapshot()
	require.NoError(t, err)
	state := &list{}
	require.NoError(t, state.Restore(snapshot.Index, snapshot.Data(), nil))
	for _, run := range state.living() {
		got, err := m.st.Message(store.Ref{Index: run.Index})
		require.NoError(t, err, "entry %d", run.Index)
		texts = append(texts, string(got.Body))
	}
	for i := snapshot.Index + 1; i <= m.st.Log().LastIndex(); i++ {
		e, err := m.st.Log().Entry(i)
		require.NoError(t, err)
		if len(e.Data) > 0 && !bytes.HasPrefix(e.Data, []byte("dead")) {
			texts = append(texts, string(e.Data))
		}
	}
	return texts
}

func TestWipedReplicaIsSeededBeforeItVotes(t *testing.T) {
	for _, snapshots := range []int{8 << 10, 1 << 30} { // with and without truncated logs on the peers
		t.Run(fmt.Sprint(snapshots), func(t *testing.T) {
			c := newThreeNodeSet(t)
			c.snapshots = snapshots
			for id := range c.members {
				c.restart(id)
			}
			l := c.elect(1)
			c.fillUp(l, 300)
			c.tick(2)
			c.empty(2)
			c.boot(2)
			c.requireNotVoting(2)
			for n := 0; c.members[2].r.repair != nil; n++ {
				require.Less(t, n, 200)
				c.fillUp(c.leader(), 2)
				c.tick(1)
			}
			c.tick(60)
			c.requireIntact()
			require.False(t, c.members[2].st.Log().VoteInDoubt() || c.members[2].st.Log().EndInDoubt())
		})
	}
}

// Two wiped replicas are a majority, but must not decide anything. This holds for every start order of the three replicas.
func TestTwoWipedReplicasCopyTheThirdAndWait(t *testing.T) {
	orders := [][]api.NodeID{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {2, 3, 1}, {3, 1, 2}, {3, 2, 1}}
	for _, order := range orders {
		for _, running := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v, the last one running: %t", order, running), func(t *testing.T) {
				c := smallSnapshots(t)
				l := c.elect(1)
				c.fillUp(l, 300)
				c.tick(2)
				last := c.members[3]
				want := last.m.entries
				require.Greater(t, last.st.Log().FirstIndex(), uint64(2), "a part of it is not in the log any more")
				index := last.st.Log().LastIndex()
				for id := range c.members {
					if id != 3 || !running {
						c.crash(id)
					}
				}
				c.empty(1)
				c.empty(2)
				for _, id := range order {
					if !c.members[id].up {
						c.boot(id)
					}
					c.tick(50)
				}
				c.tick(1000)
				for _, m := range c.members {
					require.NoError(t, m.err)
					require.False(t, m.m.leading, "node %d", m.id)
				}
				require.Equal(t, index, last.st.Log().LastIndex())
				living := slices.DeleteFunc(slices.Clone(want), func(text string) bool { return text[:4] == "dead" })
				for _, m := range c.members {
					require.Equal(t, m != last, m.r.repair != nil, "node %d", m.id)
					require.Equal(t, living, m.copied(t), "node %d", m.id)
				}
			})
		}
	}
}

// Wiped replicas must not decide by themselves to start a new set.
func TestAllReplicasWipedWait(t *testing.T) {
	c := newThreeNodeSet(t)
	for id := range c.members {
		c.empty(id)
	}
	for id := range c.members {
		c.boot(id)
		c.requireNotVoting(id)
	}
	c.tick(1000)
	for _, m := range c.members {
		require.NoError(t, m.err)
		require.NotNil(t, m.r.repair)
	}
}

// The log says that an operator must decide, and names the command.
func TestWaitingForOperatorIsLogged(t *testing.T) {
	c := newThreeNodeSet(t)
	c.fillUp(c.elect(1), 10)
	c.tick(2)
	c.crash(2)
	c.crash(3)
	c.empty(2)
	var log bytes.Buffer
	c.log = slog.New(slog.NewTextHandler(&log, nil))
	c.boot(2)
	c.tick(20 * 60 * 5)
	require.Contains(t, log.String(), "cmq recover")
	require.LessOrEqual(t, bytes.Count(log.Bytes(), []byte("cmq recover")), 7, "about once a minute")
}

// Nothing was ever stored, so the peers have only the set's initial snapshot.
func TestReplicaOfUnusedSetIsSeeded(t *testing.T) {
	c := newThreeNodeSet(t)
	c.empty(3)
	c.boot(3)
	c.tick(100)
	require.Nil(t, c.members[3].r.repair)
	require.True(t, c.members[3].st.Log().Original())
	c.fillUp(c.leader(), 3)
	c.tick(5)
	c.requireIntact()
}

// rebootstrap gives a node the directory of a new set, as release 0.1.0 does on a wiped disk.
func (c *testSet) rebootstrap(id api.NodeID) {
	m := c.members[id]
	m.up = false
	m.disk = vfs.NewDisk(newRand())
	conf := &raftpb.ConfState{}
	for _, v := range c.voters {
		conf.Voters = append(conf.Voters, uint64(v))
	}
	st, err := store.Create(m.disk.Mount(), "set", c.options(id), bootSnapshot(conf))
	require.NoError(c.t, err)
	require.NoError(c.t, st.Close())
	m.downgradeLog(c.t)
}

// downgradeLog converts a stopped replica's log to that of release 0.1.0, which does not record whether it is the replica's first
// log.
func (m *member) downgradeLog(t *testing.T) {
	t.Helper()
	for slot := range int64(2) {
		require.NoError(t, m.disk.Corrupt("/set/"+segment.HardStateFile, slot*4096, 64, func(p []byte) {
			p[52] &^= 1 << 3
			codec.PutChecksum(p)
		}))
	}
}

// Two wiped nodes of release 0.1.0 have bootstrapped the set again while the third had the last copy. The third keeps its data and
// keeps running.
func TestRebootstrappedSetDoesNotReplaceOldData(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(2)
	require.True(t, l.r.TransferTo(c.clock(), 2))
	c.work()
	c.fillUp(c.leader(), 10)
	c.tick(2)
	last := c.members[3]
	want := last.copied(t)
	require.NotEmpty(t, want)
	c.crash(3)
	c.rebootstrap(1)
	c.rebootstrap(2)
	c.boot(1)
	c.boot(2)
	c.propose(c.leader(), "new")
	c.tick(2)
	index := c.leader().r.applied
	require.Less(t, index, last.r.applied)
	c.boot(3)
	// The outcome depends on the order of messages. In the worst case, the comparison of states detects the difference.
	last.r.fence(c.clock(), index, []api.NodeID{1, 2})
	c.neverSettles = true
	for range 400 {
		c.now += TickInterval
		last.r.Tick(c.clock())
		c.turn(last)
		for _, id := range []api.NodeID{1, 2} {
			if m := c.members[id]; m.err == nil {
				m.r.Tick(c.clock())
				c.turn(m)
			}
		}
	}
	require.NoError(t, last.err)
	require.Equal(t, want, last.copied(t))
}

// The set started on node 1 alone, and snapshots from that time still exist. Seeded from one of them, node 1 would be a majority by
// itself.
func TestOutdatedMembershipDoesNotFormMajority(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		t.Run(fmt.Sprintf("started again in between: %t", restarted), func(t *testing.T) {
			c := newSet(t, 1)
			l := c.elect(1)
			c.fillUp(l, 10)
			c.join(2, 3)
			c.fillUp(c.leader(), 10)
			c.tick(20)
			c.requireIntact()
			for _, id := range []api.NodeID{2, 3} {
				require.Equal(t, []uint64{1}, c.members[id].r.storage.conf.GetVoters(), "its snapshot has the old membership")
			}
			c.crash(1)
			c.fillUp(c.leader(), 10)
			c.empty(1)
			c.boot(1)
			// The replica's requests are answered, but it gets no Raft message from a leader. Entries that the peers commit
			// meanwhile must not be lost.
			c.lose = func(from api.NodeID, e Envelope) bool {
				require.False(t, from == 1 && e.Raft.GetType() == raftpb.MsgApp, "node 1 leads")
				return e.To == 1 && (e.Raft != nil || restarted && e.Response != nil && e.Response.Kind == fetch.LogEnd)
			}
			if restarted {
				c.tick(50)
				require.Equal(t, []uint64{1}, c.members[1].r.storage.conf.GetVoters())
				c.crash(1)
				restarted = false
				c.boot(1)
			}
			c.tick(200)
			require.Nil(t, c.members[1].r.repair)
			c.lose = nil
			c.fillUp(c.leader(), 10)
			c.tick(100)
			c.requireIntact()
		})
	}
}

// join adds nodes as a growing set does: they are seeded, catch up as learners, and then become voters.
func (c *testSet) join(ids ...api.NodeID) {
	c.t.Helper()
	for _, id := range ids {
		c.members[id] = &member{id: id}
		c.voters = append(c.voters, id)
		c.empty(id)
		c.boot(id)
		for n := 0; c.members[id].r.repair != nil; n++ {
			require.Less(c.t, n, 200)
			c.tick(1)
		}
	}
	for _, kind := range []raftpb.ConfChangeType{raftpb.ConfChangeAddLearnerNode, raftpb.ConfChangeAddNode} {
		for _, id := range ids {
			node := uint64(id)
			require.NoError(c.t, c.leader().r.rn.ProposeConfChange(&raftpb.ConfChange{Type: &kind, NodeId: &node}))
			c.tick(30)
		}
	}
	require.Len(c.t, c.leader().r.conf.GetVoters(), len(c.voters))
}

// The remaining replica cannot lead alone, but it has every entry that the two have committed.
func TestOneOfTwoIsSeededByTheOther(t *testing.T) {
	for _, running := range []bool{false, true} {
		t.Run(fmt.Sprintf("the other one running: %t", running), func(t *testing.T) {
			c := newSet(t, 1, 2)
			c.fillUp(c.elect(1), 100)
			c.tick(2)
			c.crash(1)
			if !running {
				c.crash(2)
				c.boot(2)
			}
			c.empty(1)
			c.boot(1)
			c.tick(200)
			c.fillUp(c.leader(), 5)
			c.tick(5)
			c.requireIntact()
			require.Len(t, c.leader().m.entries, 105)
		})
	}
}

// Node 2 has lost the end of its log and may have committed "b" together with node 1. Only node 3 answers. Its log conflicts with
// that entry and would win an election.
func TestNoEntryIsReplacedWithoutLeader(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.propose(l, "a")
	c.tick(2)
	term := l.r.term
	for id := range c.members {
		c.crash(id)
	}
	c.appendTo(2, term, "b")
	c.appendTo(3, term+1, "c")
	c.boot(2)
	second := c.members[2]
	second.r.repairMissingTail(1, second.r.last+1)
	c.boot(3)
	c.tick(400)
	require.NotNil(t, second.r.repair)
	require.Equal(t, []string{"a", "b"}, second.copied(t))
	require.Equal(t, []string{"a", "c"}, c.members[3].copied(t))
	c.boot(1)
	c.tick(200)
	c.same("a", "c")
}

// appendTo appends an entry to the log of a stopped node.
func (c *testSet) appendTo(id api.NodeID, term uint64, text string) {
	st, err := store.Open(c.members[id].disk.Mount(), "set", c.options(id))
	require.NoError(c.t, err)
	entry := segment.Entry{Index: st.Log().LastIndex() + 1, Term: term, Data: []byte(text)}
	require.NoError(c.t, st.Log().Append([]segment.Entry{entry}, segment.HardState{}, true))
	require.NoError(c.t, st.Close())
}

// A replica was down when the set started. Its vote is needed now that another replica is permanently down or waits for a leader to
// seed it.
func TestReplicaThatNeverHadAnEntryVotes(t *testing.T) {
	for _, emptied := range []bool{false, true} {
		t.Run(fmt.Sprintf("the other one comes back with an empty disk: %t", emptied), func(t *testing.T) {
			c := newThreeNodeSet(t)
			c.lose = func(_ api.NodeID, e Envelope) bool { return e.To == 3 }
			c.propose(c.elect(1), "a")
			c.tick(2)
			for id := range c.members {
				c.crash(id)
			}
			c.lose = nil
			c.boot(1)
			c.boot(3)
			require.Equal(t, uint64(1), c.members[3].r.last)
			if emptied {
				c.empty(2)
				c.boot(2)
			}
			c.propose(c.leader(), "b")
			c.tick(100)
			if emptied {
				c.same("a", "b")
			}
			require.Equal(t, []string{"a", "b"}, c.members[3].m.entries)
		})
	}
}

func TestLeaderDoesNotKeepProbingAFollowerThatLostAcknowledgedEntries(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.propose(l, "a")
	c.rebootstrap(3)
	l.r.PeerDown(c.clock(), 3)
	c.boot(3)
	rejections := 0
	c.lose = func(_ api.NodeID, e Envelope) bool {
		if e.Raft.GetReject() {
			rejections++
		}
		return false
	}
	c.propose(l, "b")
	require.Equal(t, 1, rejections)
	c.tick(100)
	c.same("a", "b")
}
