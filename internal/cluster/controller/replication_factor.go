package controller

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// factor returns how many replicas a data set should have.
func (s *ClusterView) factor() int { return cmp.Or(s.ReplicationFactor, api.DefaultReplicas) }

// wantedReplicas returns how many replicas a set should have. Set 0 is small and every change of the cluster needs it,
// so it gets five as soon as there are five nodes.
//
// Invariant: the result does not depend on which nodes respond. Otherwise an outage would lower the number of replicas
// just when they are needed.
func (s *ClusterView) wantedReplicas(set api.SetID) int {
	if set == api.ControllerSet && s.NodesInUse() >= api.MaxReplicas && s.CrowdedZone() == "" {
		return api.MaxReplicas
	}
	return s.factor()
}

// NodesInUse returns the number of nodes that are not draining, whether they respond or not.
func (s *ClusterView) NodesInUse() int {
	return count(s.Nodes, func(p NodeView) bool { return !p.Draining })
}

// CrowdedZone returns the zone whose loss three replicas survive and five do not, or "" if there is none. That is a
// zone with all nodes but two, which are in two other zones. While some node has no zone, the layout is not known.
func (s *ClusterView) CrowdedZone() string {
	nodes := map[string]int{}
	for i := range s.Nodes {
		if p := &s.Nodes[i]; !p.Draining {
			nodes[p.Zone]++
		}
	}
	if len(nodes) != api.DefaultReplicas || nodes[""] > 0 {
		return ""
	}
	for zone, n := range nodes {
		if 2*n > api.MaxReplicas && n == s.NodesInUse()-2 {
			return zone
		}
	}
	return ""
}

// addsReplicas reports whether sets with too few replicas get more. An operator who asks for five has asked for that.
func (s *ClusterView) addsReplicas() bool { return s.Balance || s.factor() > api.DefaultReplicas }

// hasMajority reports whether most of the nodes respond.
func (s *ClusterView) hasMajority(nodes []api.NodeID) bool { return 2*s.up(nodes) > len(nodes) }

// withMissingReplicas adds to nodes the replicas that the set lacks, as far as that makes the set more available.
func (s *ClusterView) withMissingReplicas(set *api.Set, nodes []api.NodeID) []api.NodeID {
	want := min(s.wantedReplicas(set.ID), s.usableNodes())
	if !s.addsReplicas() || (len(set.Replicas) == 1 && want == 2) { // of two replicas, neither may fail
		return nodes
	}
	grown := slices.Clone(nodes)
	for len(grown) < want {
		next, ok := s.bestNode(set, grown, 0)
		if !ok {
			break
		}
		grown = append(grown, next)
	}
	// Four replicas tolerate no more failures than three, and cannot survive the loss of any one of three zones.
	awaitsZone := s.majorityZone(grown) != "" && s.sharesZoneAvoidably(grown)
	if len(grown) < api.MaxReplicas || awaitsZone || !s.hasMajority(set.Replicas) {
		return grown[:min(len(grown), max(len(nodes), api.DefaultReplicas))]
	}
	return grown
}

// withoutSurplusReplicas returns the set's replicas, without those that exceed the wanted number.
func (s *ClusterView) withoutSurplusReplicas(set *api.Set) []api.NodeID {
	nodes := slices.Clone(set.Replicas)
	for len(nodes) > s.wantedReplicas(set.ID) && s.hasMajority(set.Replicas) {
		surplus := slices.MaxFunc(nodes, func(a, b api.NodeID) int {
			return slices.Compare(s.removalRank(set.ID, a, nodes), s.removalRank(set.ID, b, nodes))
		})
		nodes = slices.DeleteFunc(nodes, func(id api.NodeID) bool { return id == surplus })
	}
	return nodes
}

// removalRank lists the reasons to remove the replica on one of the nodes, the strongest first.
func (s *ClusterView) removalRank(set api.SetID, id api.NodeID, nodes []api.NodeID) []int {
	p, position, load := s.node(id), slices.Index(nodes, id), 0
	if set != api.ControllerSet {
		load = s.replicaCount(id)
	}
	return []int{
		oneIf(p.Draining), oneIf(!p.Up), oneIf(slices.Contains(p.Incomplete, set)), max(s.sameZone(id, nodes), 1),
		oneIf(p.Full), oneIf(position > 0), load, position,
	}
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

// shrinksOntoLostNode reports whether the change in progress keeps a replica on an unavailable node, and removes a
// working one as surplus.
func (s *ClusterView) shrinksOntoLostNode(set *api.Set) bool {
	lost := func(id api.NodeID) bool { return s.node(id).Unavailable }
	surplus := func(id api.NodeID) bool {
		return !slices.Contains(set.Wanted, id) && s.node(id).Up && !s.node(id).Draining
	}
	return len(set.Wanted) < len(set.Replicas) && slices.ContainsFunc(set.Wanted, lost) && slices.ContainsFunc(set.Replicas, surplus)
}

// belowFiveReplicas explains why replicated sets that should have five replicas have fewer, or returns "". Call it on
// the view that Plan returns.
func (s *ClusterView) belowFiveReplicas() string {
	var sets []api.SetID
	for i := range s.Sets {
		if set := &s.Sets[i]; len(set.Replicas) >= api.DefaultReplicas && len(set.Replicas) < s.wantedReplicas(set.ID) {
			sets = append(sets, set.ID)
		}
	}
	why := "the other nodes do not answer, or have no disk space for more replicas"
	switch zone := s.CrowdedZone(); {
	case zone != "" && s.factor() == api.DefaultReplicas:
		return fmt.Sprintf("set 0 keeps three replicas, because three of five would be in zone %s; add a node in another zone", zone)
	case len(sets) == 0:
		return ""
	case !s.addsReplicas():
		why = "cluster.balance is off, so no replicas are added"
	case s.NodesInUse() < api.MaxReplicas:
		why = "start more nodes, or run cmq cluster replicas 3"
	}
	return fmt.Sprintf("%s: fewer than five replicas; %s", api.NameSets(sets), why)
}
