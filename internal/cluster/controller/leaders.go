package controller

import (
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// The first node in a set's list of replicas is its preferred leader, and leads whenever it can. Leaders do most of the work, so the
// controller changes the preferred leader of a set when one node has much more work than the others. This file is the only place
// that chooses the preferred leader for balance. The nodes themselves transfer leadership to the preferred leader.

const (
	// LeaderOverloadDelay is how long a node must have been overloaded before a leadership is moved.
	LeaderOverloadDelay = 30 * time.Second
	// leaderCooldown is the minimum time between two changes of a set's preferred leader. It doubles each time leadership returns to
	// the previous node, up to maxCooldownDoublings times.
	leaderCooldown       = time.Minute
	maxCooldownDoublings = 6
	// minSetWeight is the minimum weight of a set, in messages per second. It keeps small differences between quiet sets from moving
	// leaders, and gives every node the same number of leaderships in an idle cluster.
	minSetWeight = 1000
)

// rate returns how many messages per second the leader of a set stores, delivers and deletes.
func (s *ClusterView) rate(set *api.Set) (rate uint64) {
	for i := range s.Nodes {
		rate = max(rate, s.Nodes[i].Leads[set.ID])
	}
	return rate
}

// weight returns the weight of a set for balancing leaders. It is not a measurement, so it is not shown to operators.
func (s *ClusterView) weight(set *api.Set) uint64 { return max(minSetWeight, s.rate(set)) }

// whyNewLeader explains a leader move to the operator. It compares the sets that the two nodes lead, and their measured rates.
func (s *ClusterView) whyNewLeader(from, to api.NodeID) string {
	sets, rates, all := map[api.NodeID]int{}, map[api.NodeID]uint64{}, 0
	for i := range s.Sets {
		if set := &s.Sets[i]; set.ID != api.ControllerSet {
			sets[s.leader(set)]++
			rates[s.leader(set)] += s.rate(set)
			all++
		}
	}
	return fmt.Sprintf("node %d leads %d of %d sets with %d messages a second, node %d leads %d with %d messages a second; node %d becomes the leader of this set",
		from, sets[from], all, rates[from], to, sets[to], rates[to], to)
}

// leader returns the node that will lead the set: the first replica that is up and not draining, or 0 if there is none.
// A change in progress counts as complete. Otherwise LeaderMove would correct the same overload once more.
func (s *ClusterView) leader(set *api.Set) api.NodeID {
	for _, id := range slices.Concat(set.Wanted, set.Replicas) {
		if p := s.node(id); p.Up && !p.Draining {
			return id
		}
	}
	return 0
}

// LeaderMove returns a move that gives a set of the busiest node another preferred leader, or nil if none is needed. The caller
// should execute it only after LeaderMove has kept returning a move for LeaderOverloadDelay.
func (s *ClusterView) LeaderMove() (best *Move) {
	work, total := map[api.NodeID]uint64{}, uint64(0)
	for i := range s.Nodes {
		if p := &s.Nodes[i]; !p.Up && !p.Unavailable { // the node may be restarting, and will soon lead its sets again
			return nil
		} else if p.Up && !p.Draining && s.replicaCount(p.Node) > 0 {
			work[p.Node] = 0
		}
	}
	for i := range s.Sets {
		if set := &s.Sets[i]; set.ID != api.ControllerSet {
			work[s.leader(set)] += s.weight(set)
			total += s.weight(set)
		}
	}
	from := api.NodeID(0)
	for _, p := range s.Nodes {
		if work[p.Node] > work[from] {
			from = p.Node
		}
	}
	if !s.Balance || from == 0 || 4*work[from]*uint64(len(work)) <= 5*total { // not more than 1.25 times the mean
		return nil
	}
	least := work[from] * 9 / 10
	for i := range s.Sets {
		set := &s.Sets[i]
		if set.ID == api.ControllerSet || s.leader(set) != from || set.Wanted != nil || s.Now < set.Preference.Since+leaderCooldownOf(&set.Preference).Milliseconds() {
			continue
		}
		for _, to := range set.Replicas {
			has, able := work[to]
			if p := s.node(to); !able || p.Full || to == from {
				continue
			}
			if then := max(work[from]-s.weight(set), has+s.weight(set)); then <= least {
				others := slices.DeleteFunc(slices.Clone(set.Replicas), func(id api.NodeID) bool { return id == to })
				best, least = &Move{set.ID, set.Replicas, append([]api.NodeID{to}, others...), s.whyNewLeader(from, to)}, then-1
			}
		}
	}
	return best
}

// leaderCooldownOf returns the minimum time for which the set keeps its current preferred leader.
func leaderCooldownOf(f *api.LeaderPreference) time.Duration {
	return leaderCooldown << min(f.Reversals, maxCooldownDoublings)
}
