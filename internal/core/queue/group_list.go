package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// GroupInfo describes a group as far as the state knows it. The group's id and the id of its first message are in that message.
type GroupInfo struct {
	api.GroupStatus
	FirstAt    command.LaneSeq // position of the oldest message that is not deleted
	BlockedEnd int64           // GroupStatus.Until on the shard's clock; 0: unknown
}

// Groups answers a ListGroups at now. total counts the groups that have messages, and blocked those that are blocked. Without
// ask.GroupID the cost is linear in the number of groups, about 20 ms for a million.
func (s *Shard) Groups(now int64, ask *api.ListGroups) (total, blocked int64, list []GroupInfo) {
	limit := min(ask.Max, api.MaxListedGroups)
	visit := func(g *group) bool {
		n := int64(g.pending() + g.live)
		if n == 0 {
			return true
		}
		total++
		reason, end := s.whyBlocked(g, now)
		if reason != api.NotBlocked {
			blocked++
		}
		at := len(list)
		for at > 0 && list[at-1].Messages < n {
			at--
		}
		if at < limit && (reason != api.NotBlocked || !ask.Blocked) {
			status := api.GroupStatus{Priority: g.key.Priority(), Shared: g.key.Shared(), Messages: n, InFlight: int64(g.inFlight), Blocked: reason}
			list = slices.Insert(list[:min(len(list), limit-1)], at, GroupInfo{status, command.LaneSeq{Lane: g.id}, end})
		}
		return true
	}
	if ask.GroupID == nil {
		s.groupsFrom(0, visit)
	} else {
		for _, lane := range s.lanesOfGroup(*ask.GroupID) {
			visit(s.findGroup(lane))
		}
	}
	s.findFirstMessages(list)
	return total, blocked, list
}

// lanesOfGroup lists the lanes that may have messages with this group id: for each priority the group's own lane or a shared lane.
func (s *Shard) lanesOfGroup(groupID string) (lanes []int64) {
	if s.groups == nil {
		return nil
	}
	index, hash := s.groupIndex(), api.NewGroupKey(groupID, api.PriorityNormal)
	for p := range api.GroupKey(api.Priorities) {
		if lane, found := index.lanes[hash+p]; found {
			lanes = append(lanes, lane)
		} else if lane, found := index.lanes[(hash + p).SharedKey(s.groups.sharedBits)]; found {
			lanes = append(lanes, lane)
		}
	}
	return lanes
}

// whyBlocked returns why a group delivers none of its waiting messages at now, and until when.
func (s *Shard) whyBlocked(g *group, now int64) (_ api.BlockReason, until int64) {
	if g.inFlight == 0 && len(g.delays) == 0 || g.counted.available > 0 {
		return api.NotBlocked, 0
	}
	waiting := g.pending() > 0 || s.firstReturned(g).n > 0
	if !s.FIFO() {
		if waiting {
			return api.BlockedAtLimit, 0
		}
		return api.NotBlocked, 0
	}
	if len(g.locks) > 0 {
		switch f := s.flights.get(g.locks[0].counter); {
		case f.lockEnd() <= now && now < f.deadline:
			return api.BlockedByRetry, f.deadline
		case now < f.deadline && waiting:
			return api.BlockedByLock, f.lockEnd()
		}
		return api.NotBlocked, 0
	}
	if later := g.delaysAfter(now); len(later) > 0 && later[0].from <= g.cursor {
		return api.BlockedByDelay, later[0].due
	}
	return api.NotBlocked, 0
}

// findFirstMessages sets the position and the receive count of the oldest message of each group.
func (s *Shard) findFirstMessages(list []GroupInfo) {
	byLane := make(map[int64]*GroupInfo, len(list))
	for i := range list {
		list[i].FirstAt.Seq = s.findGroup(list[i].FirstAt.Lane).cursor
		byLane[list[i].FirstAt.Lane] = &list[i]
	}
	see := func(r run) {
		if info := byLane[r.lane]; info != nil && r.seq < info.FirstAt.Seq {
			info.FirstAt.Seq, info.ReceiveCount = r.seq, int(r.count)
		}
	}
	s.flights.each(func(f *flight) { see(f.run()) })
	for i := range list {
		see(s.firstReturned(s.findGroup(list[i].FirstAt.Lane)))
	}
	for _, r := range s.dead.list() {
		see(r.run)
	}
}
