package queue

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/delay"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// The snapshot format of a shard. All numbers are varints of encoding/binary:
//
//	attributes, counter, sent
//	failed messages               only if the counter has the flag hasFailed; see failed_set.go
//	extension                     only if the counter has the flag hasExtension; see group_snapshot.go
//	main lane
//	n, n × lane                   delayed lanes, by due time
//	held lanes                    only if the counter has the flag hasHeldLanes; see change_delay.go
//	n, n × flight                 by counter
//	n, n × run                    returned messages, by (lane, position)
//	next, n, n × (number, run)    dead messages, by number
//	n, n × (run, reason)          waiting dead letters, by position; only if the counter has the flag hasWaiting
//	n, n × prepared               by id
//	timed sessions                only if there have been any; see timed_sessions.go
//	opened, uses, n, n × session  by id; only 0 if no session was ever opened
//	replay                        only if the counter has the flag hasReplay; see replay_snapshot.go
//	ages                          only if the counter has the flag hasAges; see ages.go
//	decisions                     only if the counter has the flag hasDecisions; see decisions.go
//
//	lane      due, low, floor-low, age-low (two's complement), cursor-floor, tail-cursor, skip, purged
//	spans     n, n × (lo - previous end, length)
//	flight    counter, lane, seq, deadline, first, count + pause << 32
//	run       lane, seq, n, count, first
//	prepared  id - previous, bytes, count, interval, next, phase, node, connection
//	session   id - previous, epoch, used, low, n, n × (number - previous, index, slot, messages)
//
// The format does not depend on the layout of the tables in memory. Shards that applied the same operations have the same snapshot,
// however often they were restored in between.

// flightBytes is the approximate size of a flight of the main lane in the snapshot.
const flightBytes = 24

// AppendSnapshot appends the shard's snapshot to b.
func (s *Shard) AppendSnapshot(b []byte) []byte {
	a, f := s.Attributes(), codec.Writer(b) // codec.Append would allocate both for every shard
	command.Attributes(&f, &a)
	b = f.Out
	counter := s.counter
	if s.NextHeld() != 0 {
		counter |= hasHeldLanes
	}
	if s.needsExtension() {
		counter |= hasExtension
	}
	if s.transfers.keeps() {
		counter |= hasWaiting
	}
	if s.replay != nil {
		counter |= hasReplay
	}
	if s.ages != nil {
		counter |= hasAges
	}
	if s.decisions != nil {
		counter |= hasDecisions
	}
	if s.failed != nil {
		b = s.failed.append(appendNumbers(b, counter|hasFailed, s.sent))
	} else {
		b = appendNumbers(b, counter, s.sent)
	}
	if s.needsExtension() {
		b = s.appendExtension(b)
	}
	b = appendLane(b, &s.main)
	b = s.appendLanes(b)
	if s.NextHeld() != 0 {
		b = s.appendHeld(b)
	}
	b = appendNumbers(slices.Grow(b, flightBytes*s.flights.len()), uint64(s.flights.len()))
	s.flights.ascending(func(f *flight) {
		b = appendNumbers(b, f.counter, uint64(f.lane), f.seq, uint64(f.deadline), uint64(f.first), uint64(f.count)|uint64(f.pause)<<32)
	})
	b = s.appendAges(s.appendReplay(s.appendSessions(s.appendPrepared(s.appendWaiting(s.appendRuns(b))))))
	return s.decisions.append(b)
}

func (s *Shard) appendLanes(b []byte) []byte {
	n := s.delayed.openLaneCount()
	if s.delayed != nil {
		n += s.delayed.spent.n
		s.delayed.Lanes(func(w delay.Lane) bool {
			if s.lane(w.Due) == nil {
				n++
			}
			return true
		})
	}
	b = appendNumbers(b, uint64(n))
	s.ungroupedFrom(1, func(l *lane) bool {
		b = appendLane(b, l)
		return true
	})
	return b
}

func (s *Shard) appendRuns(b []byte) []byte {
	n := 0
	s.returned.each(func(run) { n++ })
	b = appendNumbers(b, uint64(n))
	s.returned.each(func(r run) { b = appendRun(b, r) })
	dead := s.transfers.list()
	b = appendNumbers(b, s.transfers.number(), uint64(len(dead)))
	for _, r := range dead {
		b = appendRun(appendNumbers(b, r.number), r.run)
	}
	return b
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, v := range numbers {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func appendRun(b []byte, r run) []byte {
	return appendNumbers(b, uint64(r.lane), r.seq, r.n, uint64(r.count), uint64(r.first))
}

func appendLane(b []byte, l *lane) []byte {
	return appendAboveLow(appendNumbers(b, uint64(l.id), l.low), l)
}

// appendAboveLow appends the part of a lane that follows its low watermark.
func appendAboveLow(b []byte, l *lane) []byte {
	b = appendNumbers(b, l.floor-l.low, l.age-l.low, l.cursor-l.floor, l.tail-l.cursor)
	return appendSpans(appendSpans(b, l.skip().all()), l.purged().all())
}

func appendSpans(b []byte, s spans) []byte {
	b = appendNumbers(b, uint64(len(s.list)))
	end := uint64(0)
	for _, p := range s.list {
		b = appendNumbers(b, p.lo-end, p.hi-p.lo)
		end = p.hi
	}
	return b
}

// errSnapshot is the error for a snapshot that no shard can have written.
var errSnapshot = errors.New("snapshot of a shard is damaged")

// ReadSnapshot replaces s with what AppendSnapshot wrote. It also detects damage that leaves the snapshot readable but makes its
// positions or counts inconsistent. now must not be before the time of the last operation.
//
// If inPlace is true, the shard keeps its groups in the snapshot's bytes, and decodes them when they are visited. That saves their
// memory for a caller that only walks the shard once, on one goroutine, and leaves the bytes unchanged meanwhile.
func (s *Shard) ReadSnapshot(r *codec.Reader, ordinal uint8, now int64, inPlace bool) error {
	*s = Shard{ordinal: ordinal, now: now}
	var a api.ShardAttributes
	f := codec.Form{Reader: *r} // codec.Read would allocate a and f for every shard
	command.Attributes(&f, &a)
	*r = f.Reader
	s.storeAttributes(a)
	s.counter, s.sent = r.Uvarint(), r.Uvarint()
	s.sentAtSnapshot = s.sent
	held, waiting := s.counter&hasHeldLanes != 0, s.counter&hasWaiting != 0
	replayed := s.counter&hasReplay != 0
	recordsAges := s.counter&hasAges != 0
	decided := s.counter&hasDecisions != 0
	s.counter &^= hasHeldLanes | hasWaiting | hasReplay | hasAges | hasDecisions
	if s.counter&hasFailed != 0 {
		s.counter -= hasFailed
		s.failed = readFailedSet(r)
	}
	if s.counter&hasExtension != 0 {
		s.counter -= hasExtension
		s.readExtension(r, inPlace)
	}
	if l := readLane(r); l.id == 0 {
		s.main = l
	} else {
		r.Fail()
	}
	last := int64(0)
	for n := r.Count(8); n > 0; n-- {
		l := readLane(r)
		if l.id <= last || l.id >= api.FirstGroupLane {
			r.Fail()
			break
		}
		last = l.id
		s.adoptLane(l)
	}
	if held {
		s.readHeld(r)
	}
	s.readFlights(r)
	s.readRuns(r)
	if waiting {
		s.readWaiting(r)
	}
	s.readPrepared(r)
	s.readSessions(r)
	if replayed {
		s.readReplay(r)
	}
	if recordsAges {
		s.ages = readAges(r)
	}
	if decided {
		s.decisions = readDecisions(r)
	}
	s.now = 0 // the time of the last operation is unknown
	if r.Bad() || !s.consistent() || !s.failedAreConsistent() {
		return errSnapshot
	}
	s.settleMarked()
	return nil
}

// adoptLane adds a delayed lane from a snapshot. A lane that was only sent to needs no state of its own.
func (s *Shard) adoptLane(l lane) {
	d := s.makeDelayed()
	d.Add(l.id, l.low, l.pending())
	if s.rewindEnabled() && l.isSpent() { // addLive takes it out again if it turns out to have live messages
		d.spent.add(&l)
	} else if l.cursor != l.low || l.age != l.low || l.holes != nil || l.pending() == 0 {
		sorted.AsMap(&d.lanes).Set(l.id, &l)
		s.countHoles(&l)
	}
}

func readLane(r *codec.Reader) lane {
	l := lane{id: r.Int(), low: r.Uvarint()}
	readAboveLow(r, &l)
	return l
}

// readAboveLow reads what appendAboveLow wrote.
func readAboveLow(r *codec.Reader, l *lane) {
	l.floor = sum(r, l.low)
	l.age = l.low + r.Uvarint()
	l.cursor = sum(r, l.floor)
	l.tail = sum(r, l.cursor)
	skip := readSpans(r, l.cursor, l.tail)
	l.setHoles(newSpanTree(skip), newSpanTree(readSpans(r, l.floor, l.tail)))
	if l.age > l.tail || len(skip.list) > 0 && skip.list[0].lo == l.cursor {
		r.Fail()
	}
}

// sum reads a number and adds it to base. A result above maxPosition is damage.
func sum(r *codec.Reader, base uint64) uint64 {
	v := base + r.Uvarint()
	if v < base || v > maxPosition {
		r.Fail()
		return 0
	}
	return v
}

// maxPosition is the limit for positions. No shard reaches it, and sums of positions below it cannot overflow.
const maxPosition = 1 << 62

func readSpans(r *codec.Reader, lo, hi uint64) spans {
	var s spans
	end := uint64(0)
	for n := r.Count(2); n > 0; n-- {
		at := sum(r, end)
		touching := len(s.list) > 0 && at == end
		end = sum(r, at)
		if touching || at < lo || at == end || end > hi {
			r.Fail()
			return spans{}
		}
		s.list = append(s.list, span{at, end})
		s.n += end - at
	}
	return s
}

func (s *Shard) readFlights(r *codec.Reader) {
	last := uint64(0)
	for n := r.Count(6); n > 0; n-- {
		f := flight{counter: r.Uvarint(), lane: r.Int(), seq: r.Uvarint(), deadline: r.Int(), first: r.Int()}
		countAndPause := r.Uvarint()
		f.count, f.pause = uint32(countAndPause), uint32(countAndPause>>32)
		if f.counter <= last || f.counter > s.counter || f.count == 0 {
			r.Fail()
			return
		}
		last = f.counter
		s.addLive(r, f.run())
		if !r.Bad() {
			s.addFlight(&f)
		}
	}
}

func (s *Shard) readRuns(r *codec.Reader) {
	last := run{n: 1}
	for n := r.Count(5); n > 0; n-- {
		v := s.readRun(r)
		if last.compare(v) > 0 || last.lane == v.lane && last.seq+last.n > v.seq && s.returned.n > 0 {
			r.Fail()
			return
		}
		last = v
		s.returned.add(v)
	}
	s.readTransferList(r)
}

func (s *Shard) readTransferList(r *codec.Reader) {
	dead := transferList{next: r.Uvarint()}
	end := uint64(0)
	for n := r.Count(6); n > 0; n-- {
		number := sum(r, 0)
		v := s.readRun(r)
		if number < end || number+v.n > dead.next {
			r.Fail()
			return
		}
		end = number + v.n
		dead.runs = append(dead.runs, transferRun{number: number, run: v})
		dead.n += v.n
	}
	if dead.next > 0 {
		s.transfers = new(dead)
	}
}

func (s *Shard) readRun(r *codec.Reader) run {
	v := run{lane: r.Int(), seq: r.Uvarint(), n: r.Uvarint(), count: readCount(r), first: r.Int()}
	s.addLive(r, v)
	return v
}

func readCount(r *codec.Reader) uint32 { return uint32(r.UpTo(math.MaxUint32)) }

// addLive counts positions from a snapshot as live. It fails unless they lie between the lane's low watermark and its tail.
func (s *Shard) addLive(r *codec.Reader, v run) {
	l := s.writableLane(v.lane)
	if r.Bad() || l == nil || v.n == 0 || v.n > l.tail || v.seq > l.tail-v.n || v.seq < l.low {
		r.Fail()
		return
	}
	l.addLive(v.seq, v.n)
	if v.seq < l.floor {
		l.under += min(v.n, l.floor-v.seq)
	}
}

// consistent reports whether the tables and the lanes agree: no position is listed twice, and every live position is below the
// cursor or in the lane's skip list.
func (s *Shard) consistent() bool {
	lanes := s.openLanes()
	used := make([][]span, len(lanes))
	see := func(due int64, p span) {
		i, _ := slices.BinarySearchFunc(lanes, due, func(l *lane, due int64) int { return cmp.Compare(l.id, due) })
		used[i] = append(used[i], p)
	}
	s.flights.each(func(f *flight) { see(f.lane, span{f.seq, f.seq + 1}) })
	s.returned.each(func(r run) { see(r.lane, span{r.seq, r.seq + r.n}) })
	for r := range s.transfers.all {
		see(r.lane, span{r.seq, r.seq + r.n})
	}
	for i, l := range lanes {
		live := newSpans(used[i])
		both := union(live, l.purged().all())
		if live.n != l.live || both.n != live.n+l.purged().n ||
			both.from(l.cursor).minus(l.skip().all()).n != 0 || l.tail > s.sent {
			return false
		}
	}
	if s.delayed != nil {
		for w := walkSpent(&s.delayed.spent, 0); w.lane.id != 0; w.next() {
			if w.lane.tail > s.sent {
				return false
			}
		}
	}
	return s.sent <= maxPosition && s.counter < counterEnd
}
