package queue

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// During a replay a group has a lane of copies beside its usual lanes, of which there is one for each priority. If
// Replay.ByGroup is true, the group delivers in this order, whatever other groups do:
//
//  1. in a FIFO subscription, its earlier messages, which were published before the replay's first copy;
//  2. its copies;
//  3. its other messages. Without FIFO, they wait only until each copy has had an attempt.
//
// The counts of a lane must not depend on another lane, so Settle records in each lane's link whether it waits. A lane
// that several groups share has no lane of copies to be linked with; see replay_order.go.

// replayLink is what a replay knows about an open group. It exists while the lane has copies, or while held or
// earlierEnd is set. So the number of links is limited by the number of copies and of shared lanes.
type replayLink struct {
	// held means that the lane waits for another lane of its group. Earlier messages ignore it.
	held bool
	// earlierEnd is the position below which a usual lane has its earlier messages. It is 0 if none of them is left.
	earlierEnd uint64

	// These are for a lane of copies.
	bytes      uint64 // an upper bound of the size of its pending copies; see pendingBytes
	largest    uint64 // the size of its largest copy
	wasBlocked bool   // the replay may have made its copies long before their turn, so they get a longer retention

	// These are derived.
	counted     linkCounts // its part of groups.links
	earlierRank uint64     // its place in groupIndex.earlier; 0: it is not in the list
}

// linkCounts counts the messages of one group with a link, or of all.
type linkCounts struct {
	bytes   uint64        // of the pending copies
	blocked api.CopyCount // the pending copies that wait for failed messages or for a usual lane

	earlier       uint64 // the lanes that can deliver an earlier message now
	untried       uint64 // the lanes that can deliver now, and have a copy that has had no attempt
	sharedEarlier uint64 // the shared lanes that have earlier messages
}

func (c *linkCounts) replace(old, now linkCounts) {
	c.bytes += now.bytes - old.bytes
	c.blocked.Messages += now.blocked.Messages - old.blocked.Messages
	c.blocked.Bytes += now.blocked.Bytes - old.blocked.Bytes
	c.earlier += now.earlier - old.earlier
	c.untried += now.untried - old.untried
	c.sharedEarlier += now.sharedEarlier - old.sharedEarlier
}

// linkTotals returns the counts of all links. gs may be nil.
func (gs *groups) linkTotals() linkCounts {
	if gs == nil {
		return linkCounts{}
	}
	return gs.links
}

// holds reports whether the message at this position must wait. l may be nil.
func (l *replayLink) holds(seq uint64) bool {
	return l != nil && seq >= l.earlierEnd && (l.held || l.earlierEnd > 0)
}

func (g *group) makeLink() *replayLink {
	if g.link == nil {
		g.link = new(replayLink)
	}
	return g.link
}

// pendingBytes returns an upper bound of the size of a lane's pending copies. The state has no size for each message.
func (g *group) pendingBytes() uint64 { return min(g.link.bytes, g.pending()*g.link.largest) }

// addCopyBytes counts a copy that is about to be appended.
func (g *group) addCopyBytes(bytes uint64) {
	l := g.makeLink()
	l.bytes = g.pendingBytes() + bytes
	l.largest = max(l.largest, bytes)
}

// countFlight adds a flight to the counts for replays and fair share if sign is 1, and subtracts it if sign is -1.
func (s *Shard) countFlight(g *group, f *flight, sign int) {
	if f.count > 1 || f.pauseTime() == pushRetry {
		g.failing += int32(sign)
	}
	if g.key.Shared() {
		s.groups.sharedInFlight += sign
	}
	if f.isExcused() {
		s.countExcused(g, sign)
	}
}

// firstUndelivered returns the first position of a group that is pending, returned or, in a FIFO queue, locked. The
// result is the tail if there is none.
func (s *Shard) firstUndelivered(g *group) uint64 {
	first := min(g.cursor, g.firstLocked())
	if r := s.firstReturned(g); r.n > 0 {
		return min(first, r.seq)
	}
	return first
}

// hasUndelivered reports whether a group has a message to deliver. Dead letters and failed messages do not count.
func (s *Shard) hasUndelivered(g *group) bool {
	return g.inFlight > 0 || s.firstUndelivered(g) < g.tail
}

// linkMarked brings the links of the marked groups, and of the other lanes of those groups, up to date.
func (s *Shard) linkMarked() {
	if s.groups == nil || !s.replay.ByGroup() {
		return
	}
	for _, g := range s.groups.marked {
		if l := g.link; l != nil && l.earlierEnd <= s.firstUndelivered(g) {
			l.earlierEnd = 0
		}
	}
	for _, g := range s.groups.marked {
		if !g.key.Shared() && (g.link != nil || g.key.Replayed() || s.hasCopyLane(g.key)) {
			s.linkGroup(g.key.ForReplay())
		}
	}
}

func (s *Shard) hasCopyLane(key api.GroupKey) bool {
	_, found := s.groupIndex().lanes[key.ForReplay()]
	return found
}

// openByKey opens the group with this key, or returns nil.
func (s *Shard) openByKey(key api.GroupKey) *group {
	if lane, found := s.groupIndex().lanes[key]; found {
		return s.openGroup(lane)
	}
	return nil
}

// linkGroup decides which lanes of a group wait. key is that of its lane of copies.
func (s *Shard) linkGroup(key api.GroupKey) {
	copies := s.openByKey(key)
	hasCopies := copies != nil && s.hasUndelivered(copies)
	holdsUsual := hasCopies && (s.FIFO() || copies.pending() > 0)
	usualGoesFirst := false
	for _, original := range key.Originals() {
		for priority := range api.GroupKey(api.Priorities) {
			g := s.openByKey(original + priority)
			switch {
			case g == nil:
			case holdsUsual:
				g.makeLink().held = true
				usualGoesFirst = usualGoesFirst || g.link.earlierEnd > 0 || g.inFlight > 0
			case g.link != nil:
				g.link.held = false
				g.link.earlierEnd = 0
			}
		}
	}
	if hasCopies {
		l := copies.makeLink()
		l.held = s.FIFO() && usualGoesFirst
		// The totals are not settled yet, so copiesWait would count a just received copy as another message.
		l.wasBlocked = l.wasBlocked || s.isBlocked(copies) || (copies.inFlight == 0 && s.copiesWait())
	}
}

// isBlocked reports whether a lane of copies waits for a usual lane, or failed copies use up its group's limit. A group
// that is merely busy is not blocked: it is at its limit most of the time.
func (s *Shard) isBlocked(copies *group) bool {
	limit := s.attributes.Value().Groups.MaxInFlight
	switch {
	case copies.link.held:
		return true
	case s.FIFO():
		limit = 1
	case limit == 0 || !copies.key.OfGroup():
		return false
	}
	failed := uint64(copies.failing)
	if s.firstReturned(copies).count > 0 {
		failed += copies.live - uint64(copies.inFlight)
	}
	return failed >= uint64(limit)
}

// countLink is the part of settleGroup for the link. It removes a link that is no longer needed.
func (s *Shard) countLink(g *group) {
	l := g.link
	if l == nil {
		return
	}
	var c linkCounts
	var earlierRank uint64
	switch {
	case g.key.Replayed() && s.hasUndelivered(g):
		c.bytes = g.pendingBytes()
		c.untried = min(g.counted.available, g.pending(), 1)
		if s.isBlocked(g) {
			c.blocked = api.CopyCount{Messages: g.pending(), Bytes: c.bytes}
		}
	case l.earlierEnd > 0:
		earlierRank = g.rank
		c.earlier = g.counted.available
		if g.key.Shared() {
			c.sharedEarlier = 1
		}
	case g.key.Replayed() || !l.held || !s.hasUndelivered(g):
		g.link = nil
	}
	s.groups.links.replace(l.counted, c)
	l.counted = c
	if index := s.groups.index; index != nil {
		index.earlier.move(g, l.earlierRank, earlierRank)
	}
	l.earlierRank = earlierRank
}

// forgetSharedEarlier ends the marks that the last replay has left in shared lanes, because the next one has another
// start. Any other lane loses its mark with its copies.
func (s *Shard) forgetSharedEarlier() {
	if s.groups.linkTotals().sharedEarlier == 0 {
		return
	}
	for _, g := range s.linkedGroups() {
		if g.key.Shared() {
			s.openGroup(g.id).link.earlierEnd = 0
		}
	}
}

// linkedGroups lists the groups that have a link, by lane. It visits only the open groups.
func (s *Shard) linkedGroups() (linked []*group) {
	if s.groups == nil {
		return nil
	}
	sorted.AsMap(&s.groups.open).Scan(func(_ int64, g *group) bool {
		if g.link != nil {
			linked = append(linked, g)
		}
		return true
	})
	return linked
}

// MayHaveEarlier lists the lanes whose earlier messages must go before copies with these attributes, each with its
// tail. first is the publish time of the replay's first copy. Only the leader can tell where those messages end.
func (s *Shard) MayHaveEarlier(copies []api.PackedAttributes, first int64) (lanes []api.ShardPosition) {
	if s.ordered() && s.replay.EarlierEnd == 0 && s.main.pending()+s.main.live > 0 {
		return []api.ShardPosition{{Seq: s.main.tail}}
	}
	if !s.FIFO() || s.groups == nil {
		return nil
	}
	seen := make(map[int64]bool)
	index := s.groupIndex()
	for _, attributes := range copies {
		key := api.NewGroupKey(attributes.Keys().GroupID, api.PriorityNormal)
		lane, found := index.lanes[key]
		if !found {
			lane, found = index.lanes[key.SharedKey(s.groups.sharedBits)]
		}
		if !found || seen[lane] {
			continue
		}
		seen[lane] = true
		if g := s.findGroup(lane); g.since < first && g.link == nil && s.hasUndelivered(g) {
			lanes = append(lanes, api.ShardPosition{Lane: lane, Seq: g.tail})
		}
	}
	return lanes
}

// MarkEarlier applies First and Earlier of a page to the shard and to r, which the caller then stores. A lane with a
// link stays as it is, because a copy of its group may be in flight.
func (s *Shard) MarkEarlier(r *Replay, page *api.ReplayPage) {
	r.First = cmp.Or(r.First, page.First)
	for _, end := range page.Earlier {
		if end.Lane == 0 {
			r.EarlierEnd = min(end.Seq, s.main.tail)
			continue
		}
		if g := s.openGroup(end.Lane); g != nil && g.link == nil && s.FIFO() && !g.key.Replayed() {
			g.makeLink().earlierEnd = min(end.Seq, g.tail)
		}
	}
}
