package queue

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// groups holds the message groups of a shard. Each group has a lane of its own, which exists while it has a message that is not
// deleted or can be rewound. DESIGN.md gives the reasons.
//
// An operation opens the groups that it changes, and marks them. Settle then brings the totals and the ready lists up to date, and
// closes or removes the groups. So all groups are settled between two operations.
type groups struct {
	table  groupTable                // all groups; of an open group, only lane and key are current
	open   sorted.Map[int64, *group] // the groups that a groupRecord cannot describe, and the marked groups
	marked []*group
	total  groupCounts // sum of all groups, as of their last settling
	holes  holeSizes   // likewise
	links  linkCounts  // likewise

	sharedInFlight int // the part of inFlight in shared lanes
	excused        int // the part of inFlight that does not count for fair share; see waiting_retries.go

	inFlight   int   // locked messages of all groups
	sharedBits uint8 // there may be 2^sharedBits shared lanes for each priority; it changes only while there is none
	schedule   schedule
	timers     delayTimers

	orderedDeadLetters bool // see dead_order.go

	index  *groupIndex // nil until it is needed; see Shard.groupIndex
	locked []flightRef // nil until an operation needs it; see Shard.flightsOfGroup
}

// group is an open group.
type group struct {
	lane
	key   api.GroupKey
	since int64  // when the lane was created, which is a lower bound of the send times of its messages
	turn  uint64 // when the group became ready or was served last, as a value of schedule.turn; 0: it is not ready

	inFlight int
	locks    []flightRef  // only in a FIFO queue: the locked messages, by position
	delays   []groupDelay // only in a FIFO queue; never modified in place
	link     *replayLink  // nil: no rule of a replay applies to the group

	counted groupCounts // its part of groups.total
	rank    uint64      // its place in the ready list; 0: it is not in the list
	retry   uint64      // its place in the list of retries; 0: it is not in the list
	timer   int64       // its entry in groups.timers; 0: it has none
	failing int32       // the part of inFlight that has had a failed attempt
	excused int32       // its part of groups.excused
	marked  bool
	spared  bool // Shard.beginsExhausted was true at the last settling, or a receive without a lock has just returned its messages
}

// ungrouped reports whether the lane has only the messages of one priority that have no group id.
func (g *group) ungrouped() bool { return g.key == api.GroupKey(g.key.Priority()) }

// flightRef names a message in the in-flight table.
type flightRef struct {
	lane    int64
	seq     uint64
	counter uint64
}

func (r flightRef) compare(o flightRef) int {
	return cmp.Or(cmp.Compare(r.lane, o.lane), cmp.Compare(r.seq, o.seq))
}

// groupCounts counts the messages of one group or of all groups.
type groupCounts struct {
	pending   uint64 // as lane.pending
	delayed   uint64 // pending messages that wait for a groupDelay
	deleted   uint64 // as lane.deleted, if rewinding is on
	available uint64 // a lower bound of the messages that can be delivered now, which is 0 only if there is none
	stuck     uint64 // pending messages that are not delayed, and wait for messages in flight or returned ones

	replay replayCounts // zero unless the lane has replayed messages
}

// replace exchanges one part of a sum for another.
func (c *groupCounts) replace(old, now groupCounts) {
	c.pending += now.pending - old.pending
	c.delayed += now.delayed - old.delayed
	c.deleted += now.deleted - old.deleted
	c.available += now.available - old.available
	c.stuck += now.stuck - old.stuck
	c.replay.replace(old.replay, now.replay)
}

// totals returns the counts of all groups. gs may be nil.
func (gs *groups) totals() groupCounts {
	if gs == nil {
		return groupCounts{}
	}
	return gs.total
}

// len counts the groups. gs may be nil.
func (gs *groups) len() int {
	if gs == nil {
		return 0
	}
	return gs.table.n
}

// FIFO reports whether the shard belongs to a FIFO queue.
func (s *Shard) FIFO() bool { return s.attributes.Value().Groups.FIFO }

// hasGroupLane reports whether a message with this key and delay is stored in the lane of a group. A fair queue keeps a delayed
// message in the lane of its due time, because the message must not hold up its group; see holdForGroup.
// A limit of one message in flight asks for
// the order of the whole queue.
func (s *Shard) hasGroupLane(key api.GroupKey, wait int64) bool {
	return s.FIFO() || key != 0 && wait <= 0 && s.attributes.Value().MaxInFlight != 1
}

// placeInGroup appends n messages to the lane of their group. For exact, see groupDelay.
func (s *Shard) placeInGroup(key api.GroupKey, now, wait int64, exact bool, n uint64) (lane int64, seq uint64) {
	if s.FIFO() {
		key = key.WithoutPriority() // a dead letter or a published message may have a priority
	}
	g := s.groupFor(key, now)
	if s.epochBase != 0 {
		s.skipToEpochBase(g.id)
	}
	due := int64(elapsed)
	if wait > 0 {
		due = dueTime(now, wait)
	}
	s.delayGroup(g, due, exact)
	return g.id, s.appendToGroup(g, n)
}

// appendToGroup appends n messages to the lane of an open group.
func (s *Shard) appendToGroup(g *group, n uint64) (seq uint64) {
	seq = g.tail
	g.tail += n
	s.sent += n
	return seq
}

// groupFor opens the group that gets the next message with this key, and creates it if necessary.
//
// A key gets a shared lane if the shard has its maximum number of groups. It keeps using the shared lane while that lane exists. So
// the messages of a key are never in two lanes, and stay in order.
func (s *Shard) groupFor(key api.GroupKey, now int64) *group {
	key, combinable := key.CutCombinable()
	gs, index := s.makeGroups(), s.groupIndex()
	if lane, found := index.lanes[key]; found {
		return s.openGroup(lane)
	}
	limit := cmp.Or(max(s.attributes.Value().Groups.MaxGroups, 0), api.DefaultMaxGroups)
	sharedBits := min(max(bits.Len(uint(limit))-5, 1), maxSharedBits)
	if combinable {
		limit, sharedBits = min(limit, 1<<lowMemoryBits), min(sharedBits, lowMemoryBits)
	}
	if index.shared == 0 {
		gs.sharedBits = uint8(sharedBits)
	}
	shared := key.SharedKey(gs.sharedBits)
	lane, found := index.lanes[shared]
	if found {
		return s.openGroup(lane)
	}
	if gs.table.n-index.shared >= limit {
		key = shared
	}
	return s.addGroup(key, now)
}

// addGroup creates and opens the lane for a key that has none. s.groups must not be nil.
func (s *Shard) addGroup(key api.GroupKey, now int64) *group {
	gs, index := s.groups, s.groupIndex()
	r := groupRecord{lane: api.FirstGroupLane + int64(s.sent), key: key, since: now, floor: s.sent, cursor: s.sent, tail: s.sent}
	gs.table.set(r)
	index.add(&r)
	return s.openGroup(r.lane)
}

// maxSharedBits gives 65,536 shared lanes, which is a sixteenth of api.DefaultMaxGroups.
const maxSharedBits = 16

// lowMemoryBits gives a shard 1,024 separate and 1,024 shared lanes while memory is short. So a queue with few groups is
// not affected by the backlog of another, and the 500 subscriptions of a topic cost as much as one full shard.
const lowMemoryBits = 10

// makeGroups returns s.groups, and allocates it if necessary.
func (s *Shard) makeGroups() *groups {
	if s.groups == nil {
		s.groups = new(groups)
	}
	return s.groups
}

// openedGroup returns the group with this lane if it is open, or nil.
func (s *Shard) openedGroup(lane int64) *group {
	if s.groups == nil {
		return nil
	}
	g, _ := sorted.AsMap(&s.groups.open).Get(lane)
	return g
}

// openGroup opens and marks the group with this lane, so that the caller can change it. It returns nil if there is no such group.
func (s *Shard) openGroup(lane int64) *group {
	if s.groups == nil {
		return nil
	}
	g := s.openedGroup(lane)
	if g == nil {
		r, found := s.groups.table.get(lane)
		if !found {
			return nil
		}
		g = new(r.unpack())
		g.counted = s.countGroup(g)
		sorted.AsMap(&s.groups.open).Set(lane, g)
	}
	if !g.marked {
		g.marked, s.groups.marked = true, append(s.groups.marked, g)
	}
	return g
}

// markGroup notes that a lane has changed, if it is the lane of a group.
func (s *Shard) markGroup(lane int64) {
	if api.IsGroupLane(lane) {
		s.openGroup(lane)
	}
}

func (r *groupRecord) unpack() group {
	return group{
		id: r.lane, low: r.floor, floor: r.floor, age: r.floor, cursor: r.cursor, tail: r.tail,
		key: r.key, since: r.since, turn: r.turn, rank: r.turn,
	}
}

// pack returns the group's record, and whether the record describes the group completely.
func (g *group) pack() (r groupRecord, complete bool) {
	r = groupRecord{lane: g.id, key: g.key, since: g.since, turn: g.turn, floor: g.floor, cursor: g.cursor, tail: g.tail}
	plain := g.live == 0 && g.holes == nil && len(g.delays) == 0 && g.link == nil
	return r, plain && g.low == g.floor && g.age == g.floor
}

// Settle completes an operation. The caller must call it after each change of the shard, before any query or snapshot.
func (s *Shard) Settle() {
	if s.groups != nil && s.groups.orderedDeadLetters && s.hasDeadLetterQueue() {
		for _, g := range s.groups.marked {
			s.deadLetterHead(g, !g.spared)
		}
	}
	s.settleWaiting()
	s.linkMarked()
	s.settleMarked()
	s.settleReplay()
	s.settleStops()
}

// settleMarked is the part of Settle that changes no message.
func (s *Shard) settleMarked() {
	s.delayed.resetSortedFlights()
	gs := s.groups
	if gs == nil {
		return
	}
	for _, g := range gs.marked {
		s.settleGroup(g)
	}
	clear(gs.marked)
	gs.marked, gs.locked = gs.marked[:0], nil
	if gs.table.n == 0 {
		s.groups = nil
	}
}

// settleGroup updates everything that is derived from a changed group, and closes or removes the group if possible. It changes
// nothing if the group is already settled.
func (s *Shard) settleGroup(g *group) {
	gs := s.groups
	g.marked, g.spared = false, s.FIFO() && s.beginsExhausted(g)
	firstFailed := s.failed.first(g.id)
	if g.live == 0 { // no message below floor is left, so the other watermarks can follow it
		if !s.rewindEnabled() {
			s.raiseFloor(&g.lane, min(g.cursor, firstFailed))
		}
		g.low, g.age = min(g.floor, firstFailed), max(g.age, g.floor)
		s.ages.cut(g.id, 0, g.low)
	}
	counts := s.countGroup(g)
	gs.total.replace(g.counted, counts)
	g.counted = counts
	gs.holes.set(g.id, g.holesMemory())
	s.updateTimer(g)
	s.updateRank(g)
	s.countLink(g)
	switch r, complete := g.pack(); {
	case g.live == 0 && counts.pending+counts.deleted == 0 && firstFailed == noFailed:
		sorted.AsMap(&gs.open).Delete(g.id)
		gs.holes.set(g.id, 0)
		gs.table.delete(g.id)
		gs.index.remove(&r)
	case complete:
		sorted.AsMap(&gs.open).Delete(g.id)
		gs.table.set(r)
	}
}

func (s *Shard) countGroup(g *group) groupCounts {
	c := groupCounts{pending: g.pending(), available: s.available(g)}
	if len(g.delays) > 0 {
		c.delayed = g.pendingFrom(g.delays[0].from)
	}
	if c.pending > 0 && (c.available == 0 || (s.FIFO() && s.firstReturned(g).n > 0)) {
		c.stuck = c.pending - c.delayed
	}
	if s.rewindEnabled() {
		c.deleted = g.deleted()
	}
	if g.key.Replayed() {
		c.replay = replayCounts{c.pending, g.live, uint64(g.inFlight), c.available}
	}
	return c
}

// recountGroups settles all groups anew, after a change of the attributes on which their counts depend.
func (s *Shard) recountGroups() {
	gs := s.groups
	if gs == nil {
		return
	}
	gs.total, gs.marked = groupCounts{}, nil
	all := gs.table.copy()
	all.from(0, func(r *groupRecord) bool {
		g := s.openGroup(r.lane)
		g.counted, gs.marked = groupCounts{}, gs.marked[:0]
		s.settleGroup(g)
		return true
	})
}

// groupsFrom visits the groups from a lane on, in ascending order, until yield returns false. It opens none. A group is valid only
// until yield returns, and must not be changed.
func (s *Shard) groupsFrom(lane int64, yield func(*group) bool) {
	if s.groups != nil {
		s.groups.table.from(lane, s.unpacking(yield))
	}
}

// groupsUpTo is like groupsFrom, in descending order.
func (s *Shard) groupsUpTo(lane int64, yield func(*group) bool) {
	if s.groups != nil {
		s.groups.table.upTo(lane, s.unpacking(yield))
	}
}

func (s *Shard) unpacking(yield func(*group) bool) func(*groupRecord) bool {
	var closed group
	return func(r *groupRecord) bool {
		if g := s.openedGroup(r.lane); g != nil {
			return yield(g)
		}
		closed = r.unpack()
		return yield(&closed)
	}
}

// findGroup returns the group with this lane, or nil. It does not open the group, and the caller must not change it.
func (s *Shard) findGroup(lane int64) *group {
	if g := s.openedGroup(lane); g != nil || s.groups == nil {
		return g
	}
	if r, found := s.groups.table.get(lane); found {
		return new(r.unpack())
	}
	return nil
}

// groupLocked records that a message of a group has entered the in-flight table.
func (s *Shard) groupLocked(f *flight) {
	g := s.openGroup(f.lane)
	g.inFlight++
	s.groups.inFlight++
	s.countFlight(g, f, 1)
	s.groups.locked = nil
	if s.FIFO() {
		ref := flightRef{f.lane, f.seq, f.counter}
		i, _ := slices.BinarySearchFunc(g.locks, ref, flightRef.compare)
		g.locks = slices.Insert(g.locks, i, ref)
	}
}

// groupUnlocked records that a message of a group has left the in-flight table.
func (s *Shard) groupUnlocked(f *flight) {
	g := s.openGroup(f.lane)
	g.inFlight--
	s.groups.inFlight--
	s.countFlight(g, f, -1)
	if i, found := slices.BinarySearchFunc(g.locks, flightRef{lane: f.lane, seq: f.seq}, flightRef.compare); found {
		g.locks = slices.Delete(g.locks, i, i+1)
	}
}

// copy returns a read-only copy that another goroutine may use. gs may be nil.
func (gs *groups) copy() *groups {
	if gs == nil {
		return nil
	}
	c := &groups{table: gs.table.copy(), total: gs.total, inFlight: gs.inFlight, sharedBits: gs.sharedBits, schedule: gs.schedule, timers: gs.timers.copy()}
	c.orderedDeadLetters = gs.orderedDeadLetters
	c.links = gs.links
	c.sharedInFlight = gs.sharedInFlight
	c.excused = gs.excused
	sorted.AsMap(&gs.open).Scan(func(lane int64, g *group) bool {
		own := *g
		own.locks = slices.Clone(g.locks)
		if g.link != nil {
			own.link = new(*g.link)
		}
		sorted.AsMap(&c.open).Load(lane, &own)
		return true
	})
	return c
}
