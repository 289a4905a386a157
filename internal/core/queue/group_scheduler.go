package queue

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// schedule is the state with which a shard chooses the group that a receive serves next.
//
// A turn is a sequence number that a group gets when it becomes ready, and again each time it is served. A group's rank is its turn
// plus turnsPerLock for each message of its group.load. Each priority has a list of its ready groups, ordered by rank.
// So the group with the fewest messages in flight usually gets the next free consumer. Unlike a strict order by
// messages in flight, the rank lets no group wait for ever behind a long lock.
//
// A group that has lost its place because its message failed would wait for all other groups again. Such groups are also in a list of
// retries, from which a receive with api.Receive.RetriesFirst takes half of a priority's deliveries.
//
// The messages in the main and the delayed lanes compete as one more group of the normal priority. At the other
// priorities, the messages without a group id have the lane of a group. With api.Schedule.Fairness, both also get a
// quarter of their priority's deliveries regardless of their rank; see chooseUngrouped.
type schedule struct {
	turn          uint64 // the newest turn that was given out
	ungroupedTurn uint64 // the turn of the messages outside groups
	slot          uint8  // the slot of the cycle of priorities that was used last, from 1 to api.PrioritySlots; 0: none yet
}

const turnsPerLock = 16

// groupIndex is derived from the groups. Only shards that apply sends or receives need it, not the shards that are decoded to walk a
// snapshot.
type groupIndex struct {
	lanes  map[api.GroupKey]int64
	shared int // number of shared lanes

	ready, retries readyLists
	replayed       readyLists // the part of ready that has replayed messages
	earlier        readyLists // the part of ready that has earlier messages; see replayLink.earlierEnd

	ungrouped [api.Priorities]int64 // the lane in ready that has the messages without a group id; 0: none
}

// readyLists holds, for each priority, groups in the order of their ranks.
type readyLists [api.Priorities]*sorted.Tree[readyGroup]

type readyGroup struct {
	rank uint64
	lane int64
}

func (a readyGroup) before(b readyGroup) bool {
	return a.rank < b.rank || a.rank == b.rank && a.lane < b.lane
}

// groupIndex returns the index of the groups, and builds it if necessary. s.groups must not be nil.
func (s *Shard) groupIndex() *groupIndex {
	gs := s.groups
	if gs.index != nil {
		return gs.index
	}
	gs.index = &groupIndex{lanes: make(map[api.GroupKey]int64, gs.table.n)}
	s.groupsFrom(0, func(g *group) bool {
		gs.index.add(&groupRecord{lane: g.id, key: g.key})
		gs.index.moveReady(g, 0, g.rank)
		gs.index.retries.move(g, 0, g.retry)
		if g.link != nil {
			gs.index.earlier.move(g, 0, g.link.earlierRank)
		}
		return true
	})
	return gs.index
}

func (x *groupIndex) add(r *groupRecord) {
	x.lanes[r.key] = r.lane
	if r.key.Shared() {
		x.shared++
	}
}

// remove undoes add. x may be nil.
func (x *groupIndex) remove(r *groupRecord) {
	if x == nil {
		return
	}
	delete(x.lanes, r.key)
	if r.key.Shared() {
		x.shared--
	}
}

// moveReady is readyLists.move for the lists of ready groups.
func (x *groupIndex) moveReady(g *group, from, to uint64) {
	x.ready.move(g, from, to)
	if g.key.Replayed() {
		x.replayed.move(g, from, to)
	}
	if g.ungrouped() {
		p := g.key.Priority()
		x.ungrouped[p] = 0
		if to != 0 {
			x.ungrouped[p] = g.id
		}
	}
}

// move changes the rank of a group in its list. The rank 0 means that the group is not in the list.
func (x *readyLists) move(g *group, from, to uint64) {
	if from == to {
		return
	}
	list := &x[g.key.Priority()]
	if *list == nil {
		*list = sorted.NewTree(readyGroup.before)
	}
	if from != 0 {
		sorted.AsTree(*list).Delete(readyGroup{from, g.id})
	}
	if to != 0 {
		sorted.AsTree(*list).Set(readyGroup{to, g.id})
	}
}

// first returns the ready group of a priority that has the lowest rank.
func (x *readyLists) first(p api.Priority) (readyGroup, bool) {
	if x[p] == nil {
		return readyGroup{}, false
	}
	return sorted.AsTree(x[p]).Min()
}

// updateRank adds a group to its ready list, moves it there or removes it, according to its counts.
func (s *Shard) updateRank(g *group) {
	rank := uint64(0)
	switch {
	case g.counted.available == 0:
		g.turn = 0
	case g.turn == 0:
		g.turn = s.groups.schedule.nextTurn()
		fallthrough
	default:
		rank = g.turn + turnsPerLock*uint64(g.load())
	}
	retry := uint64(0)
	if s.waitsForRetry(g) {
		retry = rank
	}
	if index := s.groups.index; index != nil {
		index.moveReady(g, g.rank, rank)
		index.retries.move(g, g.retry, retry)
	}
	g.rank, g.retry = rank, retry
}

// waitsForRetry reports whether a returned message is all that a group can deliver. A group with a message in flight does not count, so
// one group's failures occupy at most one consumer ahead of its turn.
func (s *Shard) waitsForRetry(g *group) bool {
	return g.inFlight == 0 && (s.FIFO() || g.pending() == 0) && s.firstReturned(g).n > 0
}

// HasGroups reports whether the shard has the lane of a group.
func (s *Shard) HasGroups() bool { return s.groups != nil }

// ReadyPriorities returns the priorities of which a receive can get a message.
func (s *Shard) ReadyPriorities() (ready api.PrioritySet) {
	if s.readyUngrouped() > 0 {
		ready = ready.With(api.PriorityNormal)
	}
	if s.groups == nil {
		return ready
	}
	for p := range api.Priority(api.Priorities) {
		if _, found := s.groupIndex().ready.first(p); found {
			ready = ready.With(p)
		}
	}
	return ready
}

func (c *schedule) nextTurn() uint64 {
	c.turn++
	return c.turn
}

// available returns a lower bound of the messages that a group may deliver now. It is 0 only if the group may deliver none.
func (s *Shard) available(g *group) uint64 {
	if s.FIFO() {
		if _, ok := s.nextInOrder(g, g.firstLocked()); ok {
			return 1
		}
		return 0
	}
	if g.link.holds(g.cursor) {
		return 0
	}
	n := g.pending() + s.firstReturned(g).n
	if limit := s.attributes.Value().Groups.MaxInFlight; limit > 0 && g.key.OfGroup() {
		return min(n, uint64(max(limit-g.inFlight, 0)))
	}
	return n
}

// firstReturned returns the first run of a group's returned messages, or an empty run.
func (s *Shard) firstReturned(g *group) run {
	if g.live == uint64(g.inFlight) || s.returned.n == 0 {
		return run{}
	}
	return s.returned.firstFrom(g.id, 0)
}

// noLock is the result of firstLocked for a group without a locked message.
const noLock = math.MaxUint64

// firstLocked returns the position of the first locked message of a FIFO group, or noLock.
func (g *group) firstLocked() uint64 {
	if len(g.locks) == 0 {
		return noLock
	}
	return g.locks[0].seq
}

// nextInOrder returns the next message of a FIFO group, if the group may deliver it. locked is the first position that an earlier
// receive has locked. The result is a run of returned messages, or an empty run for the message at the cursor.
//
// A returned message may be delivered while later messages of its receive are still locked. A message at the cursor
// waits for all locks, which matters after a rewind.
func (s *Shard) nextInOrder(g *group, locked uint64) (r run, ok bool) {
	if r := s.firstReturned(g); r.n > 0 && r.seq < g.cursor {
		return r, r.seq < locked && !g.link.holds(r.seq)
	}
	return run{}, locked == noLock && g.cursor < g.dueEnd() && !g.link.holds(g.cursor)
}

// deliverByTurns delivers up to n messages of a shard that has groups. turns is as for deliverNext.
func (s *Shard) deliverByTurns(rules receiveRules, turns bool, now, lockEnd int64, n int, out []Delivery) []Delivery {
	for end := len(out) + n; len(out) < end; {
		g, found := s.chooseNext(rules)
		switch {
		case !found:
			return out
		case g == nil:
			out = s.deliverNext(turns, now, lockEnd, 1, out)
			s.groups.schedule.ungroupedTurn = s.groups.schedule.nextTurn()
			continue
		case s.FIFO():
			out = s.deliverInOrder(g, rules, now, lockEnd, end-len(out), out)
		case rules.returnedFirst, g.key.Replayed() && s.attributes.Value().MaxInFlight == 1:
			out = s.deliverFromGroup(g, s.firstReturned(g), rules, now, lockEnd, out)
		default:
			out = s.deliverFromGroup(g, s.nextUnordered(g), rules, now, lockEnd, out)
		}
		g.turn = 0 // it goes behind the groups that are waiting
		s.Settle()
	}
	return out
}

// chooseNext opens the group that is served next. It returns nil and true if it is the turn of the messages outside groups.
func (s *Shard) chooseNext(rules receiveRules) (g *group, found bool) {
	if s.holdsForReplay() {
		return s.chooseReplayed()
	}
	if g, found := s.chooseReturned(rules); found {
		return g, true
	}
	return s.chooseGroup(rules.Schedule)
}

// chooseGroup is chooseNext by turns and priorities.
func (s *Shard) chooseGroup(options api.Schedule) (g *group, found bool) {
	for p := range api.Priority(api.Priorities) {
		if !options.Prefer.Has(p) {
			continue
		}
		if g, found := s.chooseGroupOf(p, options); found {
			return g, true
		}
	}
	c := &s.groups.schedule
	for range api.PrioritySlots {
		c.slot = c.slot%api.PrioritySlots + 1
		if g, found := s.chooseGroupOf(api.PriorityOfSlot(c.slot), options); found {
			return g, true
		}
	}
	return nil, false
}

// chooseReturned is chooseGroup for a receive with returnedFirst. It finds only a group that has a returned message. It
// passes over few groups, because only a lock or a delay before that message can block one.
func (s *Shard) chooseReturned(rules receiveRules) (g *group, found bool) {
	switch {
	case !rules.returnedFirst || s.returned.n == 0:
		return nil, false
	case s.returned.ungrouped() > 0:
		return nil, true
	}
	for lane := int64(0); ; {
		var r run
		sorted.AsTree(s.returned.tree).Ascend(run{lane: lane}, func(first run) bool { r = first; return false })
		if r.n == 0 {
			return nil, false
		}
		if s.available(s.openedGroup(r.lane)) > 0 {
			return s.openGroup(r.lane), true
		}
		lane = r.lane + 1
	}
}

// chooseGroupOf is chooseGroup for one priority.
func (s *Shard) chooseGroupOf(p api.Priority, options api.Schedule) (g *group, found bool) {
	index := s.groupIndex()
	if options.Fairness != 0 && s.counter*sqrt2>>62 == 0 {
		if g, found := s.chooseUngrouped(p); found {
			return g, true
		}
	}
	// A hash of the delivery counter decides, because its parity would be the same in all slots of some priorities.
	if options.RetriesFirst && s.counter*phi>>63 == 0 {
		if next, found := index.retries.first(p); found {
			return s.openGroup(next.lane), true
		}
	}
	next, found := index.ready.first(p)
	if p == api.PriorityNormal && s.readyUngrouped() > 0 {
		rank := s.groups.schedule.ungroupedTurn + turnsPerLock*uint64(s.ungroupedLoad())
		if !found || rank <= next.rank {
			return nil, true
		}
	}
	if !found {
		return nil, false
	}
	return s.openGroup(next.lane), true
}

// sqrt2 is the fraction of √2 in 64 bits. The top two bits of its multiples are 0 for a quarter of all counters, and at
// least once in five. They are independent of the other choices that a counter makes, by its low bits or with phi.
const sqrt2 = 0x6A09E667F3BCC909

// chooseUngrouped is chooseGroupOf for a delivery that is reserved for the messages without a group id.
func (s *Shard) chooseUngrouped(p api.Priority) (g *group, found bool) {
	if p == api.PriorityNormal { // the only priority of a FIFO queue, whose messages are all in groups
		return nil, s.readyUngrouped() > 0
	}
	if lane := s.groupIndex().ungrouped[p]; lane != 0 {
		return s.openGroup(lane), true
	}
	return nil, false
}

// deliverInOrder delivers the first message of a ready FIFO group or, with BatchGroups, up to n messages.
func (s *Shard) deliverInOrder(g *group, rules receiveRules, now, lockEnd int64, n int, out []Delivery) []Delivery {
	if !rules.BatchGroups {
		n = 1
	}
	for end, locked := len(out)+n, g.firstLocked(); len(out) < end; {
		r, ok := s.nextInOrder(g, locked)
		if !ok {
			break
		}
		if s.groups.orderedDeadLetters && r.n > 0 && s.exceedsReceives(r.count) {
			if g.firstLocked() == locked { // otherwise it waits for the message that this receive has delivered
				s.deadLetterHead(g, true)
			}
			break
		}
		out = s.deliverFromGroup(g, r, rules, now, lockEnd, out)
	}
	return out
}

// nextUnordered returns the next message of a ready group of a fair queue, in the form of nextInOrder. If the group has both returned
// and new messages, a hash of its turn decides, so that messages that always fail cannot starve the others.
func (s *Shard) nextUnordered(g *group) run {
	if g.pending() > 0 && g.turn*phi>>63 == 0 {
		return run{}
	}
	return s.firstReturned(g)
}

// deliverFromGroup delivers the first message of r, or the message at the cursor if r is empty. With DeadLetterExhausted, it dead-letters r
// instead if r has reached the receive count of the dead-letter policy.
func (s *Shard) deliverFromGroup(g *group, r run, rules receiveRules, now, lockEnd int64, out []Delivery) []Delivery {
	switch {
	case r.n == 0:
		r = run{lane: g.id, seq: g.next()}
	case rules.DeadLetterExhausted && s.exceedsReceives(r.count):
		s.returned.within(r.lane, r.seq, r.seq+r.n, s.deadLetter)
		return out
	default:
		s.returned.within(r.lane, r.seq, r.seq+1, func(run) {})
	}
	if r.first == 0 {
		r.first = now
	}
	return append(out, s.deliver(r, lockEnd))
}
