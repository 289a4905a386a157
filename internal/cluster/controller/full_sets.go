package controller

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// A set is nearly full when one of its disks is nearlyFullPercent full, and a healthy set has more than twice the room.
// Two sets are compared by their fullest disks, without the nodes that they share: in a cluster of four or five nodes,
// any two sets share one. A queue therefore moves about once each time that the remaining room halves, and never in a
// cluster whose sets all use the same disks.

const (
	// nearlyFullPercent leaves room for the queues and topics that cannot continue on another set.
	nearlyFullPercent = 70
	// maxSpaceMoves is how many queues start to leave nearly full sets in one plan. Other steps need relocations too.
	maxSpaceMoves = meta.MaxRelocations / 2
)

// NearlyFullSets lists the nearly full data sets in ascending order.
func (s *ClusterView) NearlyFullSets() (list []api.SetID) {
	filled := func(id api.NodeID) bool {
		node := s.node(id)
		return node.fullness(0) >= nearlyFullPercent
	}
	for i := range s.Sets {
		set := &s.Sets[i]
		if set.ID == api.ControllerSet || !slices.ContainsFunc(set.Replicas, filled) {
			continue
		}
		if slices.ContainsFunc(s.limitingNodes(set), filled) {
			list = append(list, set.ID)
		}
	}
	return list
}

// limitingNodes returns the nodes because of which a set has less than half the room of some healthy set.
func (s *ClusterView) limitingNodes(set *api.Set) (nodes []api.NodeID) {
	for i := range s.Sets {
		other := &s.Sets[i]
		if !s.acceptsBacklog(other) {
			continue
		}
		ours, theirs := s.leastRoom(set, other), s.leastRoom(other, set)
		if ours != 0 && theirs != 0 && s.node(ours).FreeBytes < s.node(theirs).FreeBytes/2 {
			nodes = append(nodes, ours)
		}
	}
	return nodes
}

// leastRoom returns the node with the least free space among those that only the first set has, or 0. A node that is
// down counts with its last report, because it has to catch up.
func (s *ClusterView) leastRoom(set, without *api.Set) (least api.NodeID) {
	for _, id := range set.Replicas {
		if slices.Contains(without.Replicas, id) {
			continue
		}
		if least == 0 || s.node(id).FreeBytes < s.node(least).FreeBytes {
			least = id
		}
	}
	return least
}

// acceptsBacklog reports whether a data set has a running majority, and room on all of its running nodes.
func (s *ClusterView) acceptsBacklog(set *api.Set) bool {
	if set.ID == api.ControllerSet || slices.Contains(s.Lost, set.ID) || !s.hasMajority(set.Replicas) {
		return false
	}
	return !slices.ContainsFunc(set.Replicas, func(id api.NodeID) bool { return s.node(id).Up && s.node(id).Full })
}

// leaveNearlyFullSets plans to seal the shards of standard queues on nearly full sets, the fastest growing first. Idle
// queues move too, because other queues may fill the disks before their next send.
func (p *planner) leaveNearlyFullSets() {
	if len(p.nearlyFullSets) == 0 {
		return
	}
	var targets []api.SetID
	for i := range p.Sets {
		if set := &p.Sets[i]; p.sets[set.ID] != nil && p.acceptsBacklog(set) && len(p.limitingNodes(set)) == 0 {
			targets = append(targets, set.ID)
		}
	}
	queues := slices.DeleteFunc(p.Table.AllQueues(), func(q *api.Queue) bool {
		return !q.Standard() || !slices.ContainsFunc(q.ActiveShards(), p.onNearlyFullSet)
	})
	growth := map[api.QueueID]int64{}
	for _, set := range p.sets {
		for _, load := range set.Shards {
			growth[load.Shard.Queue()] += load.Bytes
		}
	}
	slices.SortStableFunc(queues, func(a, b *api.Queue) int { return cmp.Compare(growth[b.ID], growth[a.ID]) })
	limit := min(len(p.relocating)+maxSpaceMoves, meta.MaxRelocations)
	for _, q := range queues {
		if len(p.relocating) >= limit {
			return
		}
		if s := subjectOf(p.Table, q.ID); s != nil && p.mayLeave(s) {
			p.leave(s, targets)
		}
	}
}

func (p *planner) onNearlyFullSet(s api.Shard) bool { return slices.Contains(p.nearlyFullSets, s.Set) }

// mayLeave reports whether a standard queue may get another shard now. Sealing needs all of its active shards.
func (p *planner) mayLeave(q *subject) bool {
	if q.Placement.Pinned || q.limitsLocks() || q.deadLetters || p.relocating[q.ID] {
		return false
	}
	_, measured := p.Loads.ofShards(p.Now, q.ActiveShards())
	return measured && !slices.ContainsFunc(q.ActiveShards(), p.Table.OnLostSet)
}

// leave replaces each of the queue's nearly full sets by one of the targets, as long as there are unused ones.
func (p *planner) leave(q *subject, targets []api.SetID) {
	active := q.ActiveShards()
	sets := setsOf(slices.DeleteFunc(slices.Clone(active), p.onNearlyFullSet))
	slices.Sort(sets)
	sets = slices.Compact(sets)
	for i := range targets {
		to := targets[(uint64(q.ID)+uint64(i))%uint64(len(targets))] // spreads many queues over the targets
		if len(sets) < len(active) && !slices.Contains(sets, to) && p.Table.KeylessNode(to, q.Shards) == 0 {
			sets = append(sets, to)
		}
	}
	if len(sets) == 0 {
		return
	}
	why := nearlyFullReason(active[slices.IndexFunc(active, p.onNearlyFullSet)].Set)
	p.add(q, meta.Relocate{Way: api.Sealing, Sets: sets, Why: why}, p.cooldownReason(q, 0, splitCooldown)).Urgent = true
}

func nearlyFullReason(set api.SetID) string { return fmt.Sprintf("set %d is nearly full", set) }

// maxGatheredShards is the number of shards above which a queue's empty shards stay on their sets. A site that has added
// api.AddedPerSite shards can continue only on sets that have one.
const maxGatheredShards = api.AddedPerSite / 2

// moveEmptyShard takes the place of a retirement for a queue with an api.Assignment. Transfers need every shard of such a
// queue. So an empty sealed shard moves to the set of an active shard, and the queue no longer depends on its old set.
func (p *planner) moveEmptyShard(q *subject) {
	if !q.Attributes.Assigned() || q.Placement.Pinned || len(q.Shards) > maxGatheredShards {
		return
	}
	if p.relocating[q.ID] || len(p.relocating) >= maxSpaceMoves || slices.ContainsFunc(q.Shards, p.Table.OnLostSet) {
		return
	}
	active := setsOf(q.ActiveShards())
	from := slices.IndexFunc(q.Shards, func(s api.Shard) bool {
		return !s.ID.IsSpare() && !slices.Contains(active, s.Set) && p.load(s).Drained
	})
	to := slices.IndexFunc(active, func(id api.SetID) bool { return p.sets[id] != nil && p.unhealthyReason(p.sets[id]) == "" })
	if from < 0 || to < 0 {
		return
	}
	ordinal := q.Shards[from].ID.Ordinal()
	move := meta.Relocate{Way: api.Copying, Ordinal: ordinal, Sets: []api.SetID{active[to]}, Why: drainedReason(ordinal)}
	p.add(q, move, p.cooldownReason(q, 0, abortCooldown))
}

func drainedReason(ordinal uint8) string {
	return fmt.Sprintf("shard %d is sealed (it accepts no new messages) and is now empty", ordinal)
}
