package controller

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

func TestMoreNodesGetMoreSets(t *testing.T) {
	s := newClusterView(3, 5)
	s.Sets[0].Replicas = nodeIDs(1, 2, 3, 4, 5) // set 0 grows first
	s.Next = 4
	moves, then := s.Plan()
	require.EqualValues(t, 4, moves[0].Set)
	require.Nil(t, moves[0].Current)
	require.EqualValues(t, 4, moves[0].Wanted[0], "who has nothing yet leads it")
	require.Len(t, then.Sets, 6)
	for _, p := range then.Nodes {
		require.Equal(t, 1, then.leads(p.Node), "node %d", p.Node)
		require.Equal(t, 3, then.replicaCount(p.Node), "node %d", p.Node)
	}
	for _, m := range moves[1:] {
		require.True(t, m.Current == nil || m.Current[0] == m.Wanted[0], "%v: who leads stays", m)
	}
	s.CreatingSet = true
	require.Nil(t, s.NextMove(), "one after the other")
}

// TestNewSetWaitsForItsZones checks that a briefly full disk does not cause two replicas of a new set to be placed in one zone.
func TestNewSetWaitsForItsZones(t *testing.T) {
	s := newClusterView(3, 5)
	s.Sets[0].Replicas = nodeIDs(1, 2, 3, 4, 5) // set 0 grows first
	s.Next = 4
	for i, zone := range []string{"a", "b", "c", "a", "b"} {
		s.Nodes[i].Zone = zone
	}
	s.Nodes[2].Full = true
	m := s.NextMove()
	require.True(t, m == nil || m.Current != nil, "%+v", m)
	s.Nodes[2].Full = false
	m = s.NextMove()
	require.Nil(t, m.Current)
	require.Contains(t, m.Wanted, api.NodeID(3))
	s.Nodes[2].Full, s.Nodes[2].Draining = true, true
	require.Len(t, s.newSetMove().Wanted, 3, "there are only two zones")
}

func TestSetCreationIsAborted(t *testing.T) {
	s := newClusterView(3, 3)
	s.Now = 1 << 40
	for i := range s.Nodes {
		s.Nodes[i].Directory = uint64(i + 1)
	}
	m := &meta.PendingSet{Set: 4, Since: s.Now, Members: s.Incarnations(nodeIDs(2, 3, 1))}
	require.Empty(t, s.AbortReason(m))
	for what, change := range map[string]func(*ClusterView){
		"a node has another disk":    func(s *ClusterView) { s.Nodes[0].Directory = 9 },
		"a node has gone":            func(s *ClusterView) { s.Nodes[0].Unavailable = true },
		"a node was removed":         func(s *ClusterView) { s.Nodes = s.Nodes[1:] },
		"one does not come to it":    func(s *ClusterView) { s.Now += 2 * setCreationTimeout.Milliseconds() },
		"a node is to lose replicas": func(s *ClusterView) { s.Nodes[2].Draining = true },
	} {
		other := *s
		other.Nodes = append([]NodeView{}, s.Nodes...)
		change(&other)
		require.NotEmpty(t, other.AbortReason(m), what)
	}
	require.Equal(t, []meta.NodeIncarnation{{Node: api.NodeID(2), Directory: 2}}, s.Incarnations(nodeIDs(2)))
}
