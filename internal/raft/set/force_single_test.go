package set

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/repair"
	"github.com/opencmq/cmq/internal/store"
)

// leftover returns a set of which only the stopped replica 1 remains. It has snapshots, and a log with an uncommitted entry.
func leftover(t *testing.T) (*testSet, *member) {
	c := smallSnapshots(t)
	m := c.elect(1)
	c.fillUp(m, 60)
	for _, other := range []*member{c.members[2], c.members[3]} {
		other.up = false
	}
	c.propose(m, "never confirmed")
	require.NotContains(t, m.m.entries, "never confirmed")
	m.up = false
	require.NoError(t, m.st.Close())
	return c, m
}

func (*list) SkipNumbers(api.NumberGap) {}

// forceSingleVoter does to a replica what cmq recover does.
func (c *testSet) forceSingleVoter(m *member) error {
	opt := c.options(m.id)
	opt.SingleReplica, opt.Voters = true, nil
	st, err := store.Open(m.disk.Mount(), "set", opt)
	if err != nil {
		return err
	}
	if err := ForceSingleVoter(st, &list{}, m.id, api.NewNumberGap(1, 0), nil); err != nil {
		return err
	}
	return st.Close()
}

// The last replica applies its whole log and leads without the lost replicas.
func TestLastReplicaBecomesSingleVoter(t *testing.T) {
	c, m := leftover(t)
	term, last, before := m.r.term, m.r.last, m.m.entries
	require.NoError(t, c.forceSingleVoter(m))
	c.voters = c.voters[:1]
	c.boot(1)
	require.Equal(t, len(before)+1, len(m.m.entries), "before it has asked anybody")
	require.Same(t, m, c.leader())
	require.Greater(t, m.r.term, term+repair.TermIncrement)
	c.fillUp(m, 20)
	require.Equal(t, last+api.IndexIncrement+1, m.m.indexes[len(before)+1]-1, "no lost message had the id of a new one") // one entry starts the term
	c.has(m)
	c.restart(1)
	require.Same(t, m, c.leader())
	require.Contains(t, m.m.entries, "never confirmed")
}

// Falling back to the older snapshot does not make the lost replicas voters again.
func TestSingleVoterIsInBothSnapshots(t *testing.T) {
	c, m := leftover(t)
	require.NoError(t, c.forceSingleVoter(m))
	c.voters = c.voters[:1]
	st, err := store.Open(m.disk.Mount(), "set", c.options(1))
	require.NoError(t, err)
	snapshots := st.Contents().Snapshots
	require.NoError(t, st.Close())
	require.Len(t, snapshots, 2)
	require.NoError(t, m.disk.Flip(fmt.Sprintf("set/%010d.image", snapshots[1].Number), 100, 3))
	c.boot(1)
	require.Same(t, m, c.leader())
	require.Contains(t, m.m.entries, "never confirmed")
}

// The test crashes ForceSingleVoter at every write.
func TestForceSingleVoterIsRepeatableAfterCrash(t *testing.T) {
	c, m := leftover(t)
	want, done := append(m.m.entries, "never confirmed"), false
	left := m.disk
	for n := 1; !done; n++ {
		for _, mode := range vfs.CrashModes() {
			m.disk = left.Fork(rand.New(rand.NewPCG(uint64(n), uint64(mode))))
			changes := 0
			m.disk.OnOp(func(op vfs.Op) error {
				if op.Kind.Changes() {
					changes++
					if changes == n {
						m.disk.Crash(mode)
						return vfs.ErrCrashed
					}
				}
				return nil
			})
			done = c.forceSingleVoter(m) == nil
			m.disk.OnOp(nil)
			m.disk.Crash(vfs.KillProcess)
			require.NoError(t, c.forceSingleVoter(m), "%v before change %d", mode, n)

			st, err := store.Open(m.disk.Mount(), "set", c.options(1))
			require.NoError(t, err)
			snapshot, err := st.LatestSnapshot()
			require.NoError(t, err)
			require.NoError(t, st.Close())
			conf, state := &raftpb.ConfState{}, &list{}
			require.NoError(t, proto.Unmarshal(snapshot.ConfState, conf))
			require.Equal(t, []uint64{1}, conf.Voters)
			require.NoError(t, state.Restore(snapshot.Index, snapshot.Data(), nil))
			require.Equal(t, want, state.entries)
		}
	}
}

// The lost nodes returned with new disks and copied the state, and the set continued without them. When the only voter then loses
// its disk, their copies are outdated and must not be treated as complete.
func TestStaleCopiesDoNotReplaceTheOnlyVoter(t *testing.T) {
	c, m := leftover(t)
	require.NoError(t, c.forceSingleVoter(m))
	c.boot(1)
	for _, id := range []api.NodeID{2, 3} {
		c.empty(id)
		c.boot(id)
	}
	c.tick(100)
	for _, id := range []api.NodeID{2, 3} {
		require.True(t, c.members[id].r.Status(c.clock()).Outside)
	}
	c.propose(m, "confirmed by one")
	c.crash(1)
	c.empty(1)
	c.boot(1)
	c.tick(1000)
	require.NotNil(t, m.r.repair, "an operator must decide")
	require.False(t, m.m.leading)
}
