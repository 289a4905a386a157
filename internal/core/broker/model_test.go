package broker

import (
	"cmp"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// The reference model keeps every message ever sent in a list, with an explicit state, and answers every query by scanning the list.
// It shares only type definitions with the broker. It is meant to be read beside docs/reference/cmq, not to be fast.

type state int

const (
	fresh    state = iota // receivable when due; never received, or rewound
	locked                // received, lock running
	returned              // received, lock ended
	dead                  // on the way to the dead-letter queue
	deleted               // can be rewound
	failed                // given up by its subscription, and kept
	purged
)

type message struct {
	pinned, uncounted bool // its latest lock

	lane     int64 // when it falls due; 0: sent without delay
	seq      uint64
	state    state
	handle   api.Handle
	deadline int64
	count    int
	first    int64
	number   uint64      // transfer number
	to       api.QueueID // of a dead one: a job moves it there
	given    bool        // the consumer gave it up, with a reason
	why      string
	reason   api.Removal // of a failed one
}

// modelLane holds the watermarks and the tail of a lane.
type modelLane struct{ low, floor, age, tail uint64 }

type modelShard struct {
	filtered int64

	id       api.ShardID
	index    uint64
	level    api.SetLevel // in force now
	a        api.ShardAttributes
	version  uint64
	sub      *api.Subscriber // nil for a queue's shard
	messages []*message
	lanes    map[int64]*modelLane
	sent     uint64
	handles  uint64
	numbers  uint64
	arrived  map[api.ShardID]uint64
	prepared []*modelPrepared // in the order of ids
	decided  []api.Decision
	sessions map[uint64]*modelSession
	opened   uint64
	job      Job
	keeps    bool // retention stops at the first explicit dead letter
}

// modelPrepared is a prepared message.
type modelPrepared struct {
	id       api.MsgID
	bytes    uint32
	interval int64
	count    int
	next     int64 // when its next query is due, or when its last query times out
	last     bool  // no further query follows
	origin   api.Origin
}

type model struct {
	index   uint64 // of the batch being applied
	time    int64
	level   api.SetLevel
	shards  map[api.ShardID]*modelShard
	dropped map[api.ShardID]int // number of periods for which each tombstone remains
	term    int64               // start of the current tombstone period
	meters  map[api.ShardID]api.Counts
}

func newModel() *model {
	return &model{level: api.FirstLevel, shards: map[api.ShardID]*modelShard{}, dropped: map[api.ShardID]int{}, meters: map[api.ShardID]api.Counts{}}
}

// begin begins a batch.
func (m *model) begin(index uint64, now int64) {
	m.index, m.time = index, max(m.time, now)
	switch {
	case m.level < api.Level2:
	case m.term == 0:
		m.term = m.time
	case m.time-m.term >= tombstonePeriod:
		m.term = m.time
		for id, terms := range m.dropped {
			m.dropped[id] = max(terms-1, 0)
		}
	}
}

// apply applies one operation whose first body is in slot first.
func (m *model) apply(now int64, op command.Op, first uint16) (Result, []Placed) {
	m.time = max(m.time, now)
	r := Result{Kind: op.Number(), Shard: op.Shard}
	s := m.shards[op.Shard]
	switch c := op.Call.(type) {
	case *api.DropShard:
		m.dropped[op.Shard] = 2
		delete(m.shards, op.Shard)
		return r, nil
	case *api.RaiseLevel:
		m.level = max(m.level, c.Level)
		r.Number = uint64(m.level)
		return r, nil
	case *command.SetClock:
		return r, nil // affects only displayed times
	case *command.SetWallOffset:
		return r, nil // affects only the time at which the set restarts
	case *api.Publish:
		return m.publish(op.Shard, c, first, r)
	case *api.Spread:
		return m.spread(c, first, r)
	case *api.OpenShard:
		if s == nil && m.dropped[op.Shard] == 0 {
			m.shards[op.Shard] = &modelShard{
				id: op.Shard, a: c.Attributes, version: c.Version, sub: c.Subscriber,
				lanes: map[int64]*modelLane{0: {}}, arrived: map[api.ShardID]uint64{},
			}
			return r, nil
		}
	}
	if s == nil {
		r.Err = api.ErrQueueNotExist
		return r, nil
	}
	s.settle(m.time)
	if move, ok := op.Call.(*api.Move); ok {
		return m.move(s, move, r)
	}
	s.index, s.level = m.index, m.level
	r, placed := s.apply(m.time, op.Call, first, r)
	s.messages = slices.DeleteFunc(s.messages, func(m *message) bool { return m.state == purged })
	return r, placed
}

func (s *modelShard) apply(now int64, call api.Call, first uint16, r Result) (Result, []Placed) {
	if s.applyWithOptions(now, call, &r) {
		return r, nil
	}
	switch c := call.(type) {
	case *api.Send:
		if c.Session.ID != 0 && s.repeated(c.Session, &r) {
			return r, nil
		}
		if room := int(s.a.MaxMsgHeapNum) - s.heap(); c.Joined && 0 < room && room < len(c.Bodies) {
			c = &api.Send{Bodies: c.Bodies[:room], Delay: c.Delay, Session: c.Session}
		}
		if max := s.a.MaxMsgHeapNum; max > 0 && int64(s.heap()+len(c.Bodies)) > max {
			r.Err = api.ErrHeapFull
			return r, nil
		}
		laneOf := func(delay time.Duration) int64 {
			if delay <= 0 {
				return 0
			}
			return dueAt(now, delay.Milliseconds())
		}
		r.FirstSlot, r.N = first, len(c.Bodies)
		if e := s.sessions[c.Session.ID]; e != nil {
			e.done[c.Session.Number] = modelSent{s.index, first, len(c.Bodies)}
		}
		if len(c.Delays) == 0 {
			return r, s.place(laneOf(c.Delay), first, len(c.Bodies))
		}
		var placed []Placed
		for i, delay := range c.Delays {
			placed = append(placed, s.place(laneOf(delay), first+uint16(i), 1)...)
		}
		return r, placed
	case *api.Transfer:
		next := max(s.arrived[c.From], c.Base)
		if c.Number > next {
			r.Err, r.Number = api.ErrParameters, next
			return r, nil
		}
		r.FirstSlot = first
		for i := range c.Bodies {
			if c.Number+uint64(i) < next {
				r.FirstSlot++
			} else {
				r.N++
			}
		}
		r.Number = next + uint64(r.N)
		s.arrived[c.From] = r.Number
		if s.job.ID != 0 && s.job.State < api.JobDone {
			s.job.Returned += uint64(min(r.N, c.Returned))
		}
		return r, s.place(0, r.FirstSlot, r.N)
	case *api.Receive:
		r.Deliveries, r.Err = s.receive(s.level >= api.Level2, now, c.Max, c.Lock.Milliseconds())
	case *api.Delete:
		for _, h := range c.Handles {
			r.Errors = append(r.Errors, s.end(h, false))
		}
	case *api.Release:
		for _, h := range c.Handles {
			r.Errors = append(r.Errors, s.end(h, true))
		}
	case *api.ChangeVisibility:
		for _, h := range c.Handles {
			var held *message
			s.each(func(m *message) {
				if m.state == locked && m.handle == h {
					held = m
				}
			})
			if held != nil && c.Failure != "" {
				r.Errors = append(r.Errors, nil)
				continue
			}
			if held != nil && held.pinned && c.UnlessPinned {
				r.Errors = append(r.Errors, api.ErrHandleInvalid)
				continue
			}
			if held != nil && c.Uncounted {
				held.uncounted = true
			}
			lock := c.Lock.Milliseconds()
			if c.DeadLetter {
				lock = -1
			}
			r.Errors = append(r.Errors, s.setVisibility(now, lock, h))
		}
	case *api.DeadLetterNow:
		if s.level < api.Level2 {
			r.Err = api.ErrUpgradePending
			return r, nil
		}
		for _, h := range c.Handles {
			r.Errors = append(r.Errors, s.giveUp(h, c.Reason))
		}
	case *command.Rewind:
		if s.a.Rewind == 0 {
			r.Err = api.ErrNotRewindable
			return r, nil
		}
		for _, to := range c.To {
			s.rewind(to)
		}
	case *api.OpenSession:
		if s.sessions == nil {
			s.sessions = map[uint64]*modelSession{}
		}
		s.opened++
		s.sessions[c.ID] = &modelSession{epoch: s.opened, low: 1, done: map[uint64]modelSent{}}
		r.Number = s.opened
	case *api.Prepare:
		r.Err = s.prepare(now, c, first)
		if r.Err == nil {
			r.FirstSlot, r.N = first, len(c.Bodies)
		}
	case *api.Decide:
		placed := s.decide(c, &r)
		return r, placed
	case *command.RecordQueries:
		r.Queries = s.ask(now, c.IDs)
	case *api.Clear:
		s.clear(c)
	case *command.Expire:
		for _, mark := range c.Watermarks {
			s.expire(mark)
		}
	case *command.Fold:
		placed := s.fold(now, c, &r)
		return r, placed
	case *command.StartJob, *command.SetJobState, *command.Pick, *command.Reclaim:
		r.N, r.Err = s.work(now, c)
	case *api.SetShard:
		if c.Version > s.version {
			s.set(c)
		}
	case *command.Fail:
		s.fail(c, &r)
	case *api.ChangeFailed:
		s.changeFailed(c, &r)
	case *api.Forget:
		s.each(func(m *message) {
			if m.state == dead && m.number < c.Number {
				m.state = purged
			}
		})
	}
	return r, nil
}

// dueAt is when a message falls due: rounded up to 1 ms, 100 ms or 1 s.
func dueAt(now, delay int64) int64 {
	at, step := now+delay, int64(1)
	if delay > 60_000 {
		step = 100
	}
	if delay > 3600_000 {
		step = 1000
	}
	for at%step != 0 {
		at++
	}
	return at
}

// each visits all messages in the order of lanes and positions.
func (s *modelShard) each(visit func(*message)) {
	for _, m := range s.messages {
		visit(m)
	}
}

func (s *modelShard) count(is func(*message) bool) (n int) {
	s.each(func(m *message) {
		if is(m) {
			n++
		}
	})
	return n
}

func (s *modelShard) heap() int {
	return s.count(func(m *message) bool { return m.state < deleted }) + len(s.prepared)
}

// inUse says whether the lane has any message that is not purged.
func (s *modelShard) inUse(lane int64) bool {
	return lane == 0 || s.count(func(m *message) bool { return m.lane == lane && m.state != purged }) > 0
}

func (s *modelShard) place(lane int64, slot uint16, n int) []Placed {
	if n == 0 {
		return nil
	}
	if !s.inUse(lane) {
		s.lanes[lane] = &modelLane{s.sent, s.sent, s.sent, s.sent}
	}
	l := s.lanes[lane]
	p := Placed{Shard: s.id, Lane: lane, Seq: l.tail, Slot: slot, N: n, due: lane}
	for range n {
		s.messages = append(s.messages, &message{lane: lane, seq: l.tail})
		l.tail++
		s.sent++
	}
	slices.SortFunc(s.messages, func(a, b *message) int {
		return cmp.Or(cmp.Compare(a.lane, b.lane), cmp.Compare(a.seq, b.seq))
	})
	return []Placed{p}
}

// cursor is the first position that can be received as new.
func (s *modelShard) cursor(lane int64) uint64 {
	c := s.lanes[lane].tail
	s.each(func(m *message) {
		if m.lane == lane && m.state == fresh {
			c = min(c, m.seq)
		}
	})
	return c
}

// settle ends the locks in the order in which they end.
func (s *modelShard) settle(now int64) {
	var ended []*message
	s.each(func(m *message) {
		if m.state == locked && m.deadline <= now {
			ended = append(ended, m)
		}
	})
	slices.SortFunc(ended, func(a, b *message) int {
		return cmp.Or(cmp.Compare(a.deadline, b.deadline), cmp.Compare(a.handle, b.handle))
	})
	for _, m := range ended {
		if m.uncounted {
			s.end(m.handle, true)
		} else if s.dies(m) {
			s.die(m)
		} else {
			m.state = returned
		}
	}
}

// dies reports whether the message becomes a dead letter when its lock ends.
func (s *modelShard) dies(m *message) bool {
	d := s.a.DeadLetter
	return d.Queue != 0 && (d.Policy != api.PolicyAge && m.count >= d.MaxReceiveCount || s.old(m))
}

func (s *modelShard) old(m *message) bool {
	d := s.a.DeadLetter
	return d.Queue != 0 && d.Policy != api.PolicyReceives && m.seq < s.lanes[m.lane].age
}

func (s *modelShard) die(m *message) {
	m.state, m.number, m.to, m.given, m.why = dead, s.numbers, 0, false, ""
	s.numbers++
}

// remove deletes a message, and keeps it if the shard can be rewound.
func (s *modelShard) remove(m *message) {
	if s.a.Rewind > 0 && m.seq >= s.lanes[m.lane].floor {
		m.state = deleted
	} else {
		m.state = purged
	}
}

func (s *modelShard) receive(fair bool, now int64, limit int, lock int64) ([]Delivery, *api.Error) {
	those := func(is func(*message) bool) (list []*message) {
		s.each(func(m *message) {
			if is(m) {
				list = append(list, m)
			}
		})
		return list
	}
	list := inTurns(fair && s.a.MaxInFlight > 1, s.handles,
		those(func(m *message) bool { return m.state == returned }),
		those(func(m *message) bool { return m.state == fresh && m.lane > 0 && m.lane <= now }),
		those(func(m *message) bool { return m.state == fresh && m.lane == 0 }))
	room := s.a.MaxInFlight - s.count(func(m *message) bool { return m.state == locked })
	if len(list) > 0 && limit > 0 && room <= 0 {
		return nil, api.ErrTooMany
	}
	if lock == 0 {
		lock = s.a.VisibilityTimeout.Milliseconds()
	}
	var out []Delivery
	for _, m := range list[:max(min(len(list), limit, room), 0)] {
		s.handles++
		if m.state == fresh {
			m.count, m.first = 0, 0
		}
		if m.first == 0 {
			m.first = now
		}
		m.pinned, m.uncounted = false, false
		m.state, m.handle, m.deadline, m.count = locked, api.NewHandle(s.id.Ordinal(), s.handles), now+lock, m.count+1
		out = append(out, Delivery{Lane: m.lane, Seq: m.seq, Handle: m.handle, Count: m.count, First: m.first, Deadline: m.deadline})
	}
	return out, nil
}

// inTurns merges the returned, the due and the other messages into delivery order. If turns is true, the number of deliveries so far
// selects the list for each delivery.
func inTurns(turns bool, deliveries uint64, back, due, others []*message) (list []*message) {
	for ; len(back)+len(due)+len(others) > 0; deliveries++ {
		next := &others
		switch {
		case len(back) > 0 && !(turns && deliveries%2 == 0 && len(due)+len(others) > 0):
			next = &back
		case len(due) > 0 && !(turns && deliveries%4 >= 2 && len(others) > 0):
			next = &due
		}
		list, *next = append(list, (*next)[0]), (*next)[1:]
	}
	return list
}

// end deletes or releases the message with this handle.
func (s *modelShard) end(h api.Handle, release bool) *api.Error {
	for _, m := range s.messages {
		if m.state != locked || m.handle != h {
			continue
		}
		if !release {
			s.remove(m)
			return nil
		}
		m.count--
		if m.count == 0 {
			m.first = 0
		}
		m.state = returned
		if s.old(m) {
			s.die(m)
		}
		return nil
	}
	return api.ErrHandleInvalid
}

// setVisibility changes when the lock of the message with this handle ends.
func (s *modelShard) setVisibility(now, lock int64, h api.Handle) *api.Error {
	for _, m := range s.messages {
		if m.state != locked || m.handle != h {
			continue
		}
		m.deadline = now + lock
		if lock < 0 && s.level >= api.Level2 && s.a.DeadLetter.Queue != 0 {
			s.die(m)
		} else if lock <= 0 {
			m.deadline = now
			s.settle(now)
		}
		return nil
	}
	return api.ErrHandleInvalid
}

// giveUp makes the message with this handle a dead letter.
func (s *modelShard) giveUp(h api.Handle, why string) *api.Error {
	for _, m := range s.messages {
		if m.state == locked && m.handle == h {
			if s.a.DeadLetter.Queue == 0 {
				return api.ErrNoDeadLetters
			}
			s.die(m)
			m.given, m.why = true, why
			return nil
		}
	}
	return api.ErrHandleInvalid
}

func (s *modelShard) rewind(to command.LaneSeq) {
	if l := s.lanes[to.Lane]; l == nil || max(to.Seq, l.floor) >= l.tail {
		return // an overdue message that was reclaimed does not die here either
	}
	s.each(func(m *message) {
		if m.lane == to.Lane && m.seq >= to.Seq && m.state == deleted {
			m.state, m.count, m.first = fresh, 0, 0
		}
	})
	s.age(to.Lane)
}

func (s *modelShard) expire(mark command.LaneWatermarks) {
	if !s.inUse(mark.Lane) {
		return
	}
	l := s.lanes[mark.Lane]
	l.low = max(l.low, min(mark.Low, l.tail))
	l.floor = max(l.floor, l.low)
	s.removeForGood(mark.Lane, func(m *message) bool { return m.seq < l.low && m.state != dead })
	s.each(func(m *message) {
		if s.keeps && s.a.DeadLetter.Queue != 0 && m.lane == mark.Lane && m.state == dead && m.given && m.to == 0 {
			l.low = min(l.low, m.seq)
		}
	})
	s.removeForGood(mark.Lane, func(m *message) bool { return m.seq < l.low })
	if s.a.Rewind > 0 {
		l.floor = max(l.floor, min(mark.Floor, s.cursor(mark.Lane)))
		s.removeForGood(mark.Lane, func(m *message) bool { return m.state == deleted && m.seq < l.floor })
		if s.level >= featureRewindWindowBeyondCursor {
			s.removeForGood(mark.Lane, func(m *message) bool { return m.state == deleted && m.seq < mark.Floor })
		}
	}
	if d := s.a.DeadLetter; d.Queue != 0 && d.Policy != api.PolicyReceives {
		l.age = max(l.age, min(mark.Age, l.tail))
		s.age(mark.Lane)
	}
}

func (s *modelShard) clear(c *api.Clear) {
	s.prepared = nil
	spared := map[int64]bool{}
	for _, m := range s.messages {
		if c.KeepLeaving && m.state == dead {
			spared[m.lane] = true
		} else {
			m.state = purged
		}
	}
	s.keeps = s.keeps && len(spared) > 0
	for id, l := range s.lanes {
		l.floor = l.tail
		if !spared[id] {
			l.low = l.tail
		}
	}
}

// removeForGood removes messages so that no rewind restores them.
func (s *modelShard) removeForGood(lane int64, is func(*message) bool) {
	s.each(func(m *message) {
		if m.lane == lane && is(m) {
			m.state = purged
		}
	})
}

// age dead-letters the overdue messages that are not locked: first the returned ones, then those never received.
func (s *modelShard) age(lane int64) {
	for _, st := range []state{returned, fresh} {
		s.each(func(m *message) {
			if m.lane == lane && m.state == st && s.old(m) {
				if st == fresh {
					m.count, m.first = 0, 0
				}
				s.die(m)
			}
		})
	}
}

func (s *modelShard) set(c *api.SetShard) {
	was := s.a
	s.a, s.version = c.Attributes, c.Version
	if s.sub != nil && c.Subscriber != nil {
		changed := *c.Subscriber
		changed.Topic, changed.Forward = s.sub.Topic, s.sub.Forward
		s.sub = &changed
	}
	forwards := s.sub != nil && s.sub.Forward
	if was.DeadLetter != s.a.DeadLetter {
		for _, l := range s.lanes {
			l.age = 0
		}
	}
	s.each(func(m *message) {
		if m.state == dead && m.to == 0 && s.a.DeadLetter.Queue == 0 && !forwards {
			m.state = returned
		}
		if m.state == deleted && s.a.Rewind == 0 {
			m.state = purged
		}
	})
	if was.Rewind == 0 && s.a.Rewind > 0 {
		for lane, l := range s.lanes {
			l.floor = max(l.floor, s.cursor(lane))
		}
	}
}

// The model's queries take a time that no operation has reached yet. Locks that expire by then count as expired: each query settles
// a copy of the shard and leaves the original unchanged.

func (s *modelShard) settled(now int64) *modelShard {
	c := *s
	c.messages = nil
	for _, m := range s.messages {
		copied := *m
		c.messages = append(c.messages, &copied)
	}
	c.settle(now)
	return &c
}

func (s *modelShard) status(now int64) [4]int64 {
	s = s.settled(now)
	n := func(is func(*message) bool) int64 { return int64(s.count(is)) }
	return [4]int64{
		n(func(m *message) bool { return m.state == returned || m.state == fresh && m.lane <= now }),
		n(func(m *message) bool { return m.state == locked || m.state == dead }),
		n(func(m *message) bool { return m.state == fresh && m.lane > now }),
		n(func(m *message) bool { return m.state == deleted }),
	}
}

// look lists the messages in a state one by one, in the order of a peek.
func (s *modelShard) look(now int64, of api.State, back bool) (list []ViewRun) {
	for _, m := range s.settled(now).messages {
		p := ViewRun{Lane: m.lane, Seq: m.seq, N: 1}
		switch m.state {
		case returned:
			p.State, p.Count, p.First = api.StateReady, m.count, m.first
		case locked:
			p.State, p.Count, p.First, p.Until = api.StateLocked, m.count, m.first, m.deadline
		case dead:
			p.State, p.Count, p.First, p.To = api.StateDead, m.count, m.first, m.to
			p.GivenUp, p.Why = m.given, m.why
		case failed:
			p.State, p.Failure = api.StateFailed, m.reason
		case deleted:
			p.State = api.StateDeleted
		case fresh:
			p.State = api.StateReady
			if m.lane > now {
				p.State, p.Until = api.StateDelayed, m.lane
			}
		}
		list = append(list, p)
	}
	for _, m := range s.prepared {
		list = append(list, ViewRun{Lane: PreparedLane, Seq: uint64(m.id), N: 1, State: api.StatePrepared, Prepared: m.half()})
	}
	part := func(lane int64) int {
		switch lane {
		case 0:
			return 0
		case PreparedLane:
			return 2
		}
		return 1
	}
	slices.SortFunc(list, func(a, b ViewRun) int {
		c := cmp.Or(cmp.Compare(a.Lane, b.Lane), cmp.Compare(a.Seq, b.Seq))
		if back {
			c = -c
		}
		return cmp.Or(cmp.Compare(part(a.Lane), part(b.Lane)), c)
	})
	return slices.DeleteFunc(list, func(p ViewRun) bool { return of != api.StateAll && p.State != of })
}

// dying reports whether a message is dead at now but no operation has put it on the transfer list yet.
func (s *modelShard) dying(now int64) bool { return s.settled(now).numbers > s.numbers }

func (s *modelShard) wake(now int64) (at int64) {
	s.each(func(m *message) {
		t := m.deadline
		if m.state == fresh {
			t = m.lane
		}
		if (m.state == fresh || m.state == locked) && t > now && (at == 0 || t < at) {
			at = t
		}
	})
	return at
}

// transferHead lists the first messages in the transfer list whose numbers have no gap.
func (s *modelShard) transferHead(limit int) (number uint64, first *message, at []InTransit) {
	var list []*message
	s.each(func(m *message) {
		if m.state == dead {
			list = append(list, m)
		}
	})
	if len(list) == 0 {
		return s.numbers, &message{}, nil
	}
	slices.SortFunc(list, func(a, b *message) int { return cmp.Compare(a.number, b.number) })
	for i, m := range list {
		if m.number != list[0].number+uint64(i) || m.to != list[0].to || len(at) == limit {
			break
		}
		at = append(at, InTransit{Lane: m.lane, Seq: m.seq, Count: m.count, GivenUp: m.given, Why: m.why})
	}
	return list[0].number, list[0], at
}

// extent gives the first position of a lane that is not deleted, and the first that may be needed.
func (s *modelShard) extent(lane int64) (oldest, needed uint64) {
	oldest = s.lanes[lane].tail
	s.each(func(m *message) {
		if m.lane == lane && m.state < deleted {
			oldest = min(oldest, m.seq)
		}
	})
	needed = oldest
	s.each(func(m *message) {
		if m.lane == lane && m.state == failed {
			needed = min(needed, m.seq)
		}
	})
	if s.a.Rewind > 0 {
		return oldest, min(needed, s.lanes[lane].floor)
	}
	return oldest, needed
}
