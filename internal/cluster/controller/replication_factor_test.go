package controller

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// settledAt returns the view after all moves to a replication factor.
func settledAt(s *ClusterView, factor int) *ClusterView {
	s.ReplicationFactor = factor
	_, after := s.Plan()
	return after
}

func TestNumberOfReplicas(t *testing.T) {
	for name, row := range map[string]struct {
		nodes, from, to  int
		lost, drained    []api.NodeID
		zones            string
		controller, data int // replicas at the end
		waits            string
	}{
		"four nodes":                {nodes: 4, to: 3, controller: 3, data: 3},
		"five nodes":                {nodes: 5, to: 3, controller: 5, data: 3},
		"three to five":             {nodes: 7, from: 3, to: 5, controller: 5, data: 5},
		"five to three":             {nodes: 7, from: 5, to: 3, controller: 5, data: 3},
		"five on four nodes":        {nodes: 4, to: 5, controller: 3, data: 3, waits: "run cmq cluster replicas 3"},
		"a drain leaves four nodes": {nodes: 5, from: 3, to: 3, drained: nodeIDs(2), controller: 3, data: 3},
		"a lost node lowers no number": {
			nodes: 5, from: 3, to: 3, lost: nodeIDs(2), controller: 5, data: 3, waits: "no other node can take all",
		},
		"nor do two":                  {nodes: 5, from: 5, to: 5, lost: nodeIDs(1, 2), controller: 5, data: 5, waits: "node 2 does not"},
		"two lost nodes are replaced": {nodes: 7, from: 5, to: 5, lost: nodeIDs(1, 2), controller: 5, data: 5},
		"three are not":               {nodes: 8, from: 5, to: 5, lost: nodeIDs(1, 2, 3), controller: 5, data: 5, waits: "is not replaced"},
		"two lost nodes are given up": {
			nodes: 5, from: 5, to: 3, lost: nodeIDs(1, 2), drained: nodeIDs(1, 2), controller: 3, data: 3,
		},
		"the only spare node is lost": {
			nodes: 6, from: 3, to: 3, lost: nodeIDs(6), drained: nodeIDs(1), controller: 5, data: 3,
			waits: "node 6, which could take them",
		},
		"zones, growing":   {nodes: 7, from: 3, to: 5, zones: "aaaabbc", controller: 5, data: 5},
		"zones, shrinking": {nodes: 5, from: 5, to: 3, zones: "aabbc", controller: 5, data: 3},
		"a crowded zone":   {nodes: 5, from: 3, to: 3, zones: "aaabc", controller: 3, data: 3, waits: "would be in zone a"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newClusterView(3, row.nodes)
			for i, zone := range row.zones {
				s.Nodes[i].Zone = string(zone)
			}
			s = settledAt(s, row.from)
			for _, id := range row.lost {
				s.Nodes[id-1].Up, s.Nodes[id-1].ReplaceDue = false, true
			}
			for _, id := range row.drained {
				s.Nodes[id-1].Draining = true
			}
			s = settledAt(s, row.to)
			require.Len(t, s.Sets[0].Replicas, row.controller)
			for _, set := range s.Sets[1:] {
				require.Len(t, set.Replicas, row.data)
			}
			for _, set := range s.Sets {
				require.Empty(t, s.majorityZone(set.Replicas))
				require.True(t, row.waits != "" || s.up(set.Replicas) == len(set.Replicas), "%v", set)
			}
			waits := strings.Join(s.Blockers(), "\n")
			require.Contains(t, waits, row.waits)
			require.Equal(t, row.waits == "", waits == "", waits)
		})
	}
}

func TestShrinkingSetChoosesAgainWhenANodeIsLost(t *testing.T) {
	s := settledAt(newClusterView(5, 5), 5)
	s.ReplicationFactor = 3
	m := s.NextMove()
	require.Equal(t, m.Current[0], m.Wanted[0], "the leader stays")
	lost := &s.Nodes[m.Wanted[1]-1]
	s.Sets[m.Set].Wanted, lost.Up, lost.Unavailable = m.Wanted, false, true
	require.Equal(t, m.Current, s.NextMove().Wanted)
	s.Sets[m.Set].Wanted = nil
	require.NotContains(t, s.NextMove().Wanted, lost.Node)
}
