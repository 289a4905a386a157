package set

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/confchange"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/opencmq/cmq/internal/api"
)

// TestStepsToTheWantedMembers applies each step as Raft would. The simulator tests the steps on real replicas.
func TestStepsToTheWantedMembers(t *testing.T) {
	for _, c := range []struct {
		have       []uint64
		wanted     []api.NodeID
		leader     api.NodeID
		steps      int
		successors []uint64 // expected targets of the one leadership transfer
	}{
		{have: []uint64{1, 2, 3}, wanted: []api.NodeID{1, 2, 3}, leader: 1},
		{have: []uint64{1, 2, 3}, wanted: []api.NodeID{1, 3, 4}, leader: 1, steps: 4},
		{have: []uint64{1, 2, 3}, wanted: []api.NodeID{1, 3, 4}, leader: 2, steps: 4, successors: []uint64{1, 3}},
		{have: []uint64{1}, wanted: []api.NodeID{1, 2, 3}, leader: 1, steps: 4},
		{have: []uint64{1}, wanted: []api.NodeID{2}, leader: 1, steps: 4, successors: []uint64{2}},
		{have: []uint64{1, 2, 3}, wanted: []api.NodeID{1, 2}, leader: 1, steps: 3},
		{have: []uint64{1, 2, 3}, wanted: []api.NodeID{4, 5, 6}, leader: 3, steps: 8, successors: []uint64{4, 5, 6}},
	} {
		t.Run(fmt.Sprintf("%v to %v", c.have, c.wanted), func(t *testing.T) {
			conf, m, steps := &raftpb.ConfState{Voters: c.have}, &membership{wanted: c.wanted}, 0
			var asked []uint64
			for {
				s := m.next(conf, c.leader, func(_, _ []uint64) bool { return true })
				if s == nil {
					break
				}
				if len(s.successors) > 0 && asked == nil {
					asked = s.successors
					c.leader = api.NodeID(s.successors[0])
					continue
				}
				steps++
				require.LessOrEqual(t, steps, 10)
				conf = applyChange(t, conf, s.change)
			}
			require.Equal(t, c.steps, steps)
			require.Equal(t, c.successors, asked)
			var want []uint64
			for _, id := range c.wanted {
				want = append(want, uint64(id))
			}
			require.Equal(t, want, conf.Voters)
			require.Empty(t, conf.Learners)
			require.Nil(t, m.next(conf, c.leader, nil))
		})
	}
}

// applyChange returns the membership after a change.
func applyChange(t *testing.T, conf *raftpb.ConfState, cc *raftpb.ConfChangeV2) *raftpb.ConfState {
	trk := tracker.MakeProgressTracker(1, 0)
	cfg, progress, err := confchange.Restore(confchange.Changer{Tracker: trk, LastIndex: 1}, conf)
	require.NoError(t, err)
	trk.Config, trk.Progress = cfg, progress
	changer := confchange.Changer{Tracker: trk, LastIndex: 1}
	if cc.LeaveJoint() {
		trk.Config, trk.Progress, err = changer.LeaveJoint()
	} else if auto, joint := cc.EnterJoint(); joint {
		trk.Config, trk.Progress, err = changer.EnterJoint(auto, cc.Changes...)
	} else {
		trk.Config, trk.Progress, err = changer.Simple(cc.Changes...)
	}
	require.NoError(t, err)
	return trk.ConfState()
}

// A set that grows from one voter to three never stays at two.
func TestNoLearnerIsPromotedUntilAllCaughtUp(t *testing.T) {
	m := &membership{wanted: []api.NodeID{1, 2, 3}}
	conf := &raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{2, 3}}
	require.Nil(t, m.next(conf, 1, func(newcomers, _ []uint64) bool {
		require.Equal(t, []uint64{2, 3}, newcomers)
		return false
	}))
	m.wanted = []api.NodeID{1} // cancelled
	require.Equal(t, "removing a non-voting replica", m.next(conf, 1, nil).description)
}

// A set grows from one replica to three, and all three crash before anything else is written. The two new replicas continue without
// the first.
func TestNewVotersKnowThatTheyVote(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.propose(l, "a")
	for _, wanted := range [][]api.NodeID{{1}, {1, 2, 3}} {
		l.r.SetTargetMembers(wanted)
		for range 200 {
			if m := l.r.Status(c.clock()).Members; !m.Changing && slices.Equal(m.Voters, wanted) {
				break
			}
			c.tick(1)
		}
		require.Equal(t, wanted, l.r.Status(c.clock()).Members.Voters)
	}
	c.tick(1)
	for _, id := range c.voters {
		c.crash(id)
	}
	c.boot(2)
	c.boot(3)
	c.propose(c.leader(), "b")
	require.Equal(t, []string{"a", "b"}, c.members[3].m.entries)
}
