package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// GroupInfo describes a group as far as the state knows it. The group's id and the id of its first message are in that message.
type GroupInfo struct {
	api.GroupStatus
	FirstAt    command.LaneSeq // position of the oldest message that is not deleted
	BlockedEnd int64           // GroupStatus.Until on the shard's clock; 0: unknown
}

// GroupScan answers a ListGroups in parts, because a shard may have millions of groups. Each group is seen as it was during its part.
type GroupScan struct {
	Ask            api.ListGroups
	Total, Blocked int64 // the groups that have messages, and those that are blocked

	list    []GroupInfo
	next    int64    // the lane at which the next part begins
	flights *flights // a copy, taken by the last part if a listed group has messages in flight
}

// ScanGroups continues a scan at now with up to limit groups, and reports whether the scan is complete.
func (s *Shard) ScanGroups(now int64, scan *GroupScan, limit int) (done bool) {
	done = true
	if id := scan.Ask.GroupID; id != nil {
		for _, lane := range s.lanesOfGroup(*id) {
			s.addToScan(now, s.findGroup(lane), scan)
		}
	} else {
		s.groupsFrom(scan.next, func(g *group) bool {
			if limit == 0 {
				scan.next, done = g.id, false
				return false
			}
			limit--
			s.addToScan(now, g, scan)
			return true
		})
	}
	if done {
		s.findFirstMessages(scan)
	}
	return done
}

// addToScan adds a group to the totals, and to the list if it is among the largest.
func (s *Shard) addToScan(now int64, g *group, scan *GroupScan) {
	n := int64(g.pending() + g.live)
	if n == 0 {
		return
	}
	scan.Total++
	reason, end := s.whyBlocked(g, now)
	if reason != api.NotBlocked {
		scan.Blocked++
	}
	list, limit := scan.list, min(scan.Ask.Max, api.MaxListedGroups)
	at := len(list)
	for at > 0 && list[at-1].Messages < n {
		at--
	}
	if at < limit && (reason != api.NotBlocked || !scan.Ask.Blocked) {
		status := api.GroupStatus{Priority: g.key.Priority(), Shared: g.key.Shared(), Messages: n, InFlight: int64(g.inFlight), Blocked: reason}
		scan.list = slices.Insert(list[:min(len(list), limit-1)], at, GroupInfo{status, command.LaneSeq{Lane: g.id}, end})
	}
}

// maxExaminedGroups limits the work of BlockedGroups, which runs for every shard whenever metrics are read.
const maxExaminedGroups = 10_000

// BlockedGroups counts the groups that deliver none of their waiting messages at now. Only an open group can be blocked. If there are
// more than maxExaminedGroups of those, the result is a lower bound.
func (s *Shard) BlockedGroups(now int64) (blocked int64) {
	if s.groups == nil {
		return 0
	}
	examined := 0
	sorted.AsMap(&s.groups.open).Scan(func(_ int64, g *group) bool {
		if reason, _ := s.whyBlocked(g, now); reason != api.NotBlocked {
			blocked++
		}
		examined++
		return examined < maxExaminedGroups
	})
	return blocked
}

// lanesOfGroup lists the lanes that may have messages with this group id: for each priority the group's own lane or a shared lane,
// and the lanes of a replay.
func (s *Shard) lanesOfGroup(groupID string) (lanes []int64) {
	if s.groups == nil {
		return nil
	}
	index, hash := s.groupIndex(), api.NewGroupKey(groupID, api.PriorityNormal)
	for _, key := range slices.Compact([]api.GroupKey{hash.ForReplay(), api.GroupKey(0).ForReplay()}) {
		if lane, found := index.lanes[key]; found {
			lanes = append(lanes, lane)
		}
	}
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

// findFirstMessages sets the position and the receive count of the oldest message of each listed group, as far as that message is not in
// flight. It drops the groups that have ended since their part of the scan.
func (s *Shard) findFirstMessages(scan *GroupScan) {
	scan.list = slices.DeleteFunc(scan.list, func(info GroupInfo) bool { return s.findGroup(info.FirstAt.Lane) == nil })
	see := scan.lowerFirst()
	for i := range scan.list {
		g := s.findGroup(scan.list[i].FirstAt.Lane)
		scan.list[i].FirstAt.Seq = g.cursor
		see(s.firstReturned(g))
		if g.inFlight > 0 && scan.flights == nil {
			scan.flights = s.flights.copy()
		}
	}
	for _, r := range s.transfers.list() {
		see(r.run)
	}
}

// lowerFirst returns a function that makes a run the first of its listed group, if it is older than the one known.
func (scan *GroupScan) lowerFirst() func(run) {
	byLane := make(map[int64]*GroupInfo, len(scan.list))
	for i := range scan.list {
		byLane[scan.list[i].FirstAt.Lane] = &scan.list[i]
	}
	return func(r run) {
		if info := byLane[r.lane]; info != nil && r.seq < info.FirstAt.Seq {
			info.FirstAt.Seq, info.ReceiveCount = r.seq, int(r.count)
		}
	}
}

// Groups returns the largest groups of a complete scan. It reads all messages in flight, but not the shard, so any goroutine may call it.
func (scan *GroupScan) Groups() []GroupInfo {
	see := scan.lowerFirst()
	scan.flights.each(func(f *flight) { see(f.run()) })
	return scan.list
}
