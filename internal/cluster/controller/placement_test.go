package controller

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/property"
)

func nodeIDs(ids ...api.NodeID) []api.NodeID { return ids }

// newClusterView returns a cluster of nodes 1 to n that was bootstrapped with the first initialNodes of them.
func newClusterView(initialNodes, n int) *ClusterView {
	s := &ClusterView{Balance: true, Now: 1 << 40}
	var nodes []api.Node
	for i := range n {
		s.Nodes = append(s.Nodes, NodeView{Node: api.NodeID(i + 1), Up: true, FreeBytes: 1000})
		if i < initialNodes {
			nodes = append(nodes, api.Node{ID: api.NodeID(i + 1)})
		}
	}
	s.Sets = Plan(1, nodes, api.AccessKey{}, new(api.Limits)).Sets
	return s
}

func TestReplicaPlacement(t *testing.T) {
	for _, c := range []struct {
		what              string
		initialNodes, now int
		change            func(*ClusterView)
		want              map[api.SetID][]api.NodeID // the final replicas of the sets that change
	}{
		{what: "a newly bootstrapped cluster", initialNodes: 3, now: 3},
		{what: "one of five nodes", initialNodes: 5, now: 5},
		{what: "a fourth node joins", initialNodes: 3, now: 4, want: map[api.SetID][]api.NodeID{1: nodeIDs(1, 4, 3), 2: nodeIDs(2, 3, 4)}},
		{what: "a second node joins one", initialNodes: 1, now: 2},
		{what: "two nodes join one", initialNodes: 1, now: 3, want: map[api.SetID][]api.NodeID{0: nodeIDs(1, 2, 3), 1: nodeIDs(1, 2, 3)}},
		{what: "a node drains, and another one takes its place", initialNodes: 3, now: 4,
			change: func(s *ClusterView) { s.Nodes[1].Draining = true },
			want:   map[api.SetID][]api.NodeID{0: nodeIDs(1, 4, 3), 1: nodeIDs(1, 4, 3), 2: nodeIDs(4, 3, 1), 3: nodeIDs(3, 1, 4)}},
		{what: "one of three drains, and there is no other", initialNodes: 3, now: 3, change: func(s *ClusterView) { s.Nodes[0].Draining = true }},
		{what: "it drains all the same, but one of the others does not answer", initialNodes: 3, now: 3,
			change: func(s *ClusterView) { s.Nodes[0].Draining, s.Nodes[0].Force, s.Nodes[1].Up = true, true, false }},
		{what: "it drains all the same", initialNodes: 3, now: 3,
			change: func(s *ClusterView) { s.Nodes[0].Draining, s.Nodes[0].Force = true, true },
			want:   map[api.SetID][]api.NodeID{0: nodeIDs(2, 3), 1: nodeIDs(2, 3), 2: nodeIDs(2, 3), 3: nodeIDs(3, 2)}},
		{what: "a node is away for long", initialNodes: 4, now: 4,
			change: func(s *ClusterView) { s.Nodes[3].ReplaceDue, s.Nodes[3].Up = true, false },
			want:   map[api.SetID][]api.NodeID{2: nodeIDs(2, 3, 1), 3: nodeIDs(3, 2, 1), 4: nodeIDs(3, 1, 2)}},
		{what: "a node is away for a moment", initialNodes: 3, now: 4, change: func(s *ClusterView) { s.Nodes[2].Up = false }},
		{what: "a joined node without room", initialNodes: 3, now: 4, change: func(s *ClusterView) { s.Nodes[3].Full = true }},
		{what: "zones of which one has two nodes", initialNodes: 4, now: 4, change: zones("a", "a", "b", "c"),
			want: map[api.SetID][]api.NodeID{0: nodeIDs(1, 4, 3), 1: nodeIDs(1, 4, 3), 3: nodeIDs(3, 4, 2), 4: nodeIDs(4, 1, 3)}},
		{what: "two zones", initialNodes: 4, now: 4, change: zones("a", "a", "b", "b")},
		{what: "a node is away for long, and another one since a moment", initialNodes: 4, now: 4,
			change: func(s *ClusterView) { s.Nodes[3].ReplaceDue, s.Nodes[3].Up, s.Nodes[0].Up = true, false, false }},
		{what: "a node is away for long, and with it its zone", initialNodes: 4, now: 4,
			change: func(s *ClusterView) {
				zones("a", "a", "b", "c")(s)
				s.Nodes[3].ReplaceDue, s.Nodes[3].Up = true, false
			}},
		{what: "a node drains, and the disk of another one has room for one set", initialNodes: 3, now: 5,
			change: func(s *ClusterView) {
				s.Balance = false
				s.Nodes[1].Draining, s.Nodes[3].FreeBytes, s.Nodes[4].FreeBytes = true, 50, 10
				s.Nodes[0].Stored = map[api.SetID]uint64{0: 1, 1: 30, 2: 30, 3: 5}
			},
			want: map[api.SetID][]api.NodeID{0: nodeIDs(1, 4, 3), 1: nodeIDs(1, 4, 3), 3: nodeIDs(3, 1, 5)}},
		{what: "a node is away for long, and the disks of the others would fill", initialNodes: 4, now: 4,
			change: func(s *ClusterView) {
				s.Nodes[3].ReplaceDue, s.Nodes[3].Up = true, false
				s.Nodes[3].Stored = map[api.SetID]uint64{2: 2000, 3: 2000, 4: 2000}
			}},
		{what: "the disks of two nodes are much fuller than those of others", initialNodes: 5, now: 5,
			change: func(s *ClusterView) {
				for i, sets := range map[int][]api.SetID{0: {0, 1, 4, 5}, 1: {0, 1, 2, 5}, 2: {0, 1, 2, 3}, 3: {0, 2, 3, 4}, 4: {0, 3, 4, 5}} {
					s.Nodes[i].Stored = map[api.SetID]uint64{}
					for _, set := range sets {
						s.Nodes[i].Stored[set] = map[api.SetID]uint64{1: 300, 5: 300}[set]
					}
				}
			},
			want: map[api.SetID][]api.NodeID{2: nodeIDs(2, 3, 1), 5: nodeIDs(5, 4, 2)}}, // and a small replica moves the other way
		{what: "nothing moves by itself", initialNodes: 3, now: 4, change: func(s *ClusterView) { s.Balance = false }},
	} {
		t.Run(c.what, func(t *testing.T) {
			s := newClusterView(c.initialNodes, c.now)
			if c.change != nil {
				c.change(s)
			}
			now := map[api.SetID][]api.NodeID{}
			for _, set := range s.Sets {
				now[set.ID] = set.Replicas
			}
			want := map[api.SetID][]api.NodeID{}
			for id, nodes := range now {
				want[id] = nodes
				if c.want[id] != nil {
					want[id] = c.want[id]
				}
			}
			moves, _ := s.Plan()
			for _, m := range moves {
				require.Equal(t, now[m.Set], m.Current)
				require.NotEmpty(t, m.Why)
				now[m.Set] = m.Wanted
			}
			require.Equal(t, want, now)
		})
	}
}

// TestBlockersIncludeAdvice checks that every blocked move is reported together with advice.
func TestBlockersIncludeAdvice(t *testing.T) {
	drain := func(force bool, nodes ...int) func(*ClusterView) {
		return func(s *ClusterView) {
			for _, i := range nodes {
				s.Nodes[i-1].Draining, s.Nodes[i-1].Force = true, force
			}
		}
	}
	for _, c := range []struct {
		what              string
		initialNodes, now int
		change            func(*ClusterView)
		want              []string // a substring of each line
	}{
		{"all is well", 4, 5, func(*ClusterView) {}, nil},
		{"a node does not answer", 4, 5, func(s *ClusterView) { s.Nodes[1].Up = false }, []string{"node 2 does not answer"}},
		{"three nodes do not wait for a replacement", 3, 3, func(s *ClusterView) { s.Nodes[1].Up = false },
			[]string{"node 2 does not answer, and a cluster of fewer than 4 nodes does not replace it automatically"}},
		{"not even after the timeout", 3, 3, func(s *ClusterView) { s.Nodes[1].Up, s.Nodes[1].ReplaceDue = false, true },
			[]string{"start it, or use cmq node add and cmq node replace"}},
		{"it is replaced", 3, 4, func(s *ClusterView) { s.Nodes[1].Up, s.Nodes[1].ReplaceDue = false, true }, nil},
		{"and another one is away", 3, 4, func(s *ClusterView) { s.Nodes[1].Up, s.Nodes[1].ReplaceDue, s.Nodes[2].Up = false, true, false },
			[]string{"node 2 has been unreachable for longer than cluster.replace_after", "node 3 does not answer"}},
		{"a drain goes on", 3, 4, drain(false, 1), nil},
		{"a drain has no other node", 3, 3, drain(false, 1), []string{"node 1 cannot move its replicas of sets 0, 1, 2, 3: every other node already has these replicas; accept one replica fewer with cmq node drain 1 --force"}},
		{"the first of several drains was not to leave fewer copies", 4, 4, func(s *ClusterView) { drain(false, 1)(s); drain(true, 2, 3)(s) },
			[]string{"node 1 cannot move its replicas", "one copy"}},
		{"the last copies", 1, 1, drain(true, 1), []string{"no other node can take them", "one copy"}},
		{"another node has to answer first", 3, 3, func(s *ClusterView) { drain(true, 1)(s); s.Nodes[1].Up = false }, []string{"node 2, which has replicas of the same sets, does not answer; start that", "node 2"}},
		{"no disk has room", 3, 4, func(s *ClusterView) { drain(false, 1)(s); s.Nodes[3].Full = true }, []string{"the replica of set 0 fits on no other disk"}},
		{"restored into one node", 1, 1, func(*ClusterView) {}, []string{"sets 0, 1: one copy; start more nodes"}},
		{"and the others have come", 1, 3, func(*ClusterView) {}, nil},
		{"which get nothing by themselves", 1, 3, func(s *ClusterView) { s.Balance = false }, []string{"cluster.balance is off"}},
	} {
		t.Run(c.what, func(t *testing.T) {
			s := newClusterView(c.initialNodes, c.now)
			c.change(s)
			have := s.Blockers()
			require.Len(t, have, len(c.want), "%q", have)
			for i, part := range c.want {
				require.Contains(t, have[i], part)
			}
		})
	}
}

// TestPlanReportsDiskSpaceAndRisk checks that a plan tells in advance which set fits on no disk, how much must be copied, and which
// failures cannot be tolerated.
func TestPlanReportsDiskSpaceAndRisk(t *testing.T) {
	s := newClusterView(3, 4)
	s.Balance = false
	s.Nodes[0].Stored = map[api.SetID]uint64{0: 1, 1: 30, 2: 30, 3: 30}
	s.Nodes[1].Draining, s.Nodes[3].FreeBytes = true, 70
	moves, then := s.Plan()
	require.Len(t, moves, 3)
	require.EqualValues(t, 9, then.Nodes[3].FreeBytes)
	require.EqualValues(t, 3, then.Stuck(2).ID)
	require.Nil(t, s.Stuck(4))
	all, done := s.CopyProgress(&moves[1])
	require.Equal(t, []uint64{30, 0}, []uint64{all, done})
	require.Empty(t, s.Risk(&moves[1]))
	s.Nodes[2].Up = false
	require.NotEmpty(t, s.Risk(&moves[1]))
	lacks, room := s.MissingBytes(2, 4)
	require.Equal(t, []uint64{91, 70}, []uint64{lacks, room})

	s.Nodes[2].Up, s.Nodes[1].Force = true, true
	_, then = s.Plan()
	require.NotNil(t, then.Stuck(2), "that there is no room does not mean that there may be fewer copies")
}

// zones assigns a zone to each node.
func zones(of ...string) func(*ClusterView) {
	return func(s *ClusterView) {
		for i := range s.Nodes {
			s.Nodes[i].Zone = of[i]
		}
	}
}

// TestPlansTerminate checks, for random nodes and placements, that the sequence of moves ends, and that each set then spans as many
// zones as possible.
func TestPlansTerminate(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		nodes := rapid.IntRange(1, 9).Draw(t, "nodes")
		s := newClusterView(rapid.IntRange(1, nodes).Draw(t, "founders"), nodes)
		s.ReplicationFactor = rapid.SampledFrom([]int{0, 3, 5}).Draw(t, "factor")
		useful, there := 0, map[string]bool{} // nodes that can have replicas, and their zones
		for i := range s.Nodes {
			p := &s.Nodes[i]
			p.FreeBytes, p.Stored = rapid.Uint64Range(500, 1000).Draw(t, "room"), map[api.SetID]uint64{}
			p.Zone = rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "zone")
			p.Draining = i > 0 && rapid.IntRange(0, 4).Draw(t, "draining") == 0
			there[p.Zone] = there[p.Zone] || !p.Draining
			if !p.Draining {
				useful++
			}
		}
		delete(there, "")
		count := 0
		for _, in := range there {
			if in {
				count++
			}
		}
		s.Next = api.SetID(len(s.Sets))
		for i := range s.Sets {
			size := rapid.Uint64Range(0, 50).Draw(t, "size")
			for _, id := range s.Sets[i].Replicas {
				s.Nodes[id-1].Stored[api.SetID(i)] = size
			}
		}
		for m, moves := s.NextMove(), 0; m != nil; m, moves = s.NextMove(), moves+1 {
			require.Less(t, moves, 10*nodes, "%v", m)
			require.NotEqual(t, m.Current, m.Wanted)
			if int(m.Set) < len(s.Sets) {
				require.Equal(t, s.Sets[m.Set].Replicas, m.Current)
			}
			s.applyMove(m)
		}
		if useful >= api.DefaultReplicas {
			require.GreaterOrEqual(t, len(s.Sets)-1, useful, "each node can lead one")
		}
		for _, set := range s.Sets {
			in := map[string]bool{}
			for _, id := range set.Replicas {
				in[s.node(id).Zone] = true
			}
			require.GreaterOrEqual(t, len(in), min(len(set.Replicas), count), "set %d is on %v", set.ID, set.Replicas)
		}
	})
}

func TestOneChangeAtATime(t *testing.T) {
	s := newClusterView(3, 5)
	m := s.NextMove()
	require.NotNil(t, m)
	at := int(m.Set)
	s.Sets[at].Wanted = m.Wanted
	require.Nil(t, s.NextMove())
	for i := range s.Nodes {
		if id := s.Nodes[i].Node; slices.Contains(m.Wanted, id) && !slices.Contains(m.Current, id) {
			s.Nodes[i].Unavailable = true
		}
	}
	back := s.NextMove()
	require.Equal(t, s.Sets[at].Replicas, back.Wanted, "who was to get a replica is gone")
}
