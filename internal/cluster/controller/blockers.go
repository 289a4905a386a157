package controller

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// Blockers explains to the operator why necessary moves are not made: why replicas stay on unreachable or draining nodes, or why
// sets have too few replicas. The messages also say what the operator can do.
func (s *ClusterView) Blockers() []string {
	list := []string{}
	_, then := s.Plan()
	for i := range s.Nodes {
		switch p := &s.Nodes[i]; {
		case p.Draining:
			if why := then.drainBlocker(p); why != "" {
				list = append(list, why)
			}
		case p.Up && s.lacksKey(p):
			list = append(list, fmt.Sprintf("node %d has reported no storage key, so it gets no new replicas; %s",
				p.Node, api.AdviceStorageKey))
		case s.shouldReplace(p) && then.holds(p.Node) && then.usableNodes() < s.wantedReplicas(api.ControllerSet):
			list = append(list, fmt.Sprintf("node %d does not answer, and no other node can take all of its replicas; "+
				"start it, or use cmq node add and cmq node replace", p.Node))
		case p.Up || s.shouldReplace(p) || !s.holds(p.Node) || !s.Balance:
		case len(s.Nodes) < minNodesToReplace:
			list = append(list, fmt.Sprintf("node %d does not answer, and a cluster of fewer than %d nodes does not replace it automatically; "+
				"start it, or use cmq node add and cmq node replace", p.Node, minNodesToReplace))
		case !p.ReplaceDue:
			list = append(list, fmt.Sprintf("node %d does not answer: until it answers or cluster.replace_after has passed, replicas are moved only off draining nodes", p.Node))
		default:
			list = append(list, fmt.Sprintf("node %d has been unreachable for longer than cluster.replace_after, but is not replaced: another node or its whole zone is unreachable too", p.Node))
		}
	}
	if why := then.underReplicated(); why != "" {
		list = append(list, why)
	}
	if why := then.belowFiveReplicas(); why != "" {
		list = append(list, why)
	}
	return list
}

// drainBlocker returns the reason why a draining node still has replicas, or "" if it has none. Call it on the view that Plan
// returns.
func (s *ClusterView) drainBlocker(p *NodeView) string {
	var sets []api.SetID
	var unreachable api.NodeID
	copies := 0
	for i := range s.Sets {
		if set := &s.Sets[i]; slices.Contains(set.Replicas, p.Node) {
			sets, copies = append(sets, set.ID), max(copies, len(set.Replicas))
			for _, id := range set.Replicas {
				if !s.node(id).Up && id != p.Node {
					unreachable = id
				}
			}
		}
	}
	if len(sets) == 0 {
		return ""
	}
	if !slices.ContainsFunc(sets, func(id api.SetID) bool { return !slices.Contains(s.Lost, id) }) {
		return fmt.Sprintf("node %d cannot move its replicas of %s without a majority: start the lost nodes with their data, "+
			"or use cmq recover; cmq node keep %[1]d cancels the drain", p.Node, api.NameSets(sets))
	}
	why := ""
	spare := slices.IndexFunc(s.Nodes, func(o NodeView) bool { return !o.Up && !o.Draining })
	switch full := s.Stuck(p.Node); {
	case unreachable != 0:
		why = fmt.Sprintf("node %d, which has replicas of the same sets, does not answer; start that node", unreachable)
	case s.awaitsDrainTarget(p):
		why = fmt.Sprintf("node %d, the target of the drain, does not answer; start that node", p.DrainTarget)
	case full != nil:
		why = fmt.Sprintf("the replica of set %d fits on no other disk; free disk space on the other nodes", full.ID)
	case slices.ContainsFunc(s.Nodes, func(o NodeView) bool { return !o.Draining && s.lacksKey(&o) }):
		why = "a node without a storage key gets no replicas; give it a key"
	case spare >= 0:
		why = fmt.Sprintf("node %d, which could take them, does not answer; start or drain that node", s.Nodes[spare].Node)
	case copies > 1 && !p.Force:
		why = fmt.Sprintf("every other node already has these replicas; accept one replica fewer with cmq node drain %d --force", p.Node)
	default:
		why = "no other node can take them"
	}
	return fmt.Sprintf("node %d cannot move its replicas of %s: %s, or start another node with cluster.join: true; cmq node keep %d cancels the drain", p.Node, api.NameSets(sets), why, p.Node)
}

// underReplicated describes the sets that have fewer than three replicas, or returns "" if there are none.
func (s *ClusterView) underReplicated() string {
	var sets []api.SetID
	least := api.DefaultReplicas
	for i := range s.Sets {
		if n := len(s.Sets[i].Replicas); n < api.DefaultReplicas {
			sets, least = append(sets, s.Sets[i].ID), min(least, n)
		}
	}
	if len(sets) == 0 {
		return ""
	}
	copies := map[int]string{1: "one copy", 2: "two copies"}[least]
	do := "start more nodes; with three or more nodes, each set gets three replicas"
	if !s.Balance {
		do = "cluster.balance is off, so no replicas are added"
	} else if s.usableNodes() >= api.DefaultReplicas {
		do = "the other nodes have no disk space for more replicas, or have not reported their disk space yet"
	}
	return fmt.Sprintf("%s: %s; %s", api.NameSets(sets), copies, do)
}
