package engine

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// scanLimit is the number of lanes that one scan visits. A shard may have a million, so only the first ones are scanned before
// its operations, and rounds check the others (expiry_round.go).
const scanLimit = 2048

// holesPerStep is the number of holes in a lane that one operation expires. The messages between two holes are an event
// of their own for the traces.
const holesPerStep = 2048

// lookupEffort is the effort of a lane that needs lookups in the references. Any other lane counts as 1.
const lookupEffort = 8

// recheckDelay is the time, in milliseconds, after which a shard is checked again when the check is not urgent.
const recheckDelay = 1000

// expiry brings the passing of time into the log. It computes the watermarks for retention, the rewind window and the time to live,
// adds them before a shard's next operation, and queues a sweep for a shard that has no operations (sweep.go). It owns the fields
// marksAt, nextSweep, swept, sweep and round of a shard's view; other code only reschedules marksAt or reports that a sweep was applied.
type expiry struct {
	*replicaState
	views       *shardViews
	alarms      *alarms
	builder     *command.Builder // the entry that is being filled
	enqueue     func(*Call)
	shardFenced func(api.ShardID) bool
	loadMarks   func(*shard, lookup) // reads the references that a lookup missed, and then calls housekeep
	lastStep    int64                // the latest time that scheduleStep has given to a step without a pause
}

// addMarksOfShares calls addMarks for each target shard of a Spread, so that expired messages do not take up the quota of the
// arriving ones.
func (e *expiry) addMarksOfShares(shares []api.Share) {
	for i := range shares {
		if id := shares[i].Shard; e.b.Serves(id) {
			e.addMarks(e.views.shard(id))
		}
	}
}

// addMarks adds the watermarks that are due to the entry, before the shard's next operation. It returns false if the watermarks may
// be too low because the references that they depend on are still being read.
func (e *expiry) addMarks(s *shard) (complete bool) {
	if s.marksAt > e.now {
		s.expiresInSteps = false
		return s.waitState == nil || !s.waitState.marksUnknown
	}
	expire, next, complete := e.computeMarks(s)
	s.marksAt = next
	if !complete || s.waitState != nil {
		s.ensureWaitState().marksUnknown = !complete
	}
	if len(expire.Watermarks) > 0 {
		e.builder.Add(command.Op{Shard: s.id, Call: new(expire)})
	}
	return complete
}

// computeMarks returns the watermarks of the shard's first lanes, and when they will advance next. If complete is false, they
// may be too low for now.
func (e *expiry) computeMarks(s *shard) (expire command.Expire, next int64, complete bool) {
	scan := e.scanLanes(s, 0, false)
	next = min(scan.expires, scan.window)
	if scan.resume != 0 {
		e.maybeStartRounds(s)
		next = min(next, e.now+recheckDelay)
	}
	if len(scan.misses) > 0 {
		e.loadMarks(s, scan.lookup)
		next = e.now + recheckDelay
	}
	s.expiresInSteps = scan.partial && !scan.fenced
	if scan.fenced {
		return command.Expire{}, e.now, true
	}
	if scan.partial {
		return scan.command(), e.now, scan.exact
	}
	// Scanning thousands of lanes for every entry would cost more than it gains.
	return scan.command(), max(next, e.now+scan.lanes/16), scan.exact
}

// laneScan is the result of scanLanes. Its times are those of the set.
type laneScan struct {
	lookup
	marks   []command.LaneWatermarks
	expires int64 // when retention or the time to live advances next
	window  int64 // when the rewind window is to be checked again
	resume  int64 // the lane at which the next scan continues; 0: none is left
	lanes   int64 // how many were visited
	wasted  int64 // the effort for the lanes that got no watermarks

	failedBefore int64 // see command.Expire

	skipped          bool // young lanes were left out
	partial          bool // a watermark stops at holesPerStep
	fenced           bool // watermarks are due, but must not be logged
	changesTransfers bool // the watermarks may add messages to the transfer list, or remove some
}

// command returns the operation that raises the watermarks.
func (scan *laneScan) command() command.Expire {
	if len(scan.marks) == 0 {
		return command.Expire{}
	}
	return command.Expire{Watermarks: scan.marks, RecordAges: scan.failedBefore != 0, FailedBefore: scan.failedBefore}
}

// scanLanes derives from the send times how far retention, the rewind window and the time to live have advanced in up to
// scanLimit lanes. The watermarks are never too high. Delayed lanes and groups are each ordered by time, so with skipYoung
// the scan leaves either kind at its first lane that is too young for any watermark.
//
// A fenced shard gets no watermarks. The other site may have promoted its mirror, and then the messages that only this site has must
// be kept for the reconciliation report. The watermarks stay due, so that they precede the first operation after the fence ends.
func (e *expiry) scanLanes(s *shard, from int64, skipYoung bool) (scan laneScan) {
	a, _, ok := e.b.Attributes(s.id)
	if !ok || !e.b.Serves(s.id) {
		return laneScan{lookup: e.refs.lookup(), expires: math.MaxInt64, window: math.MaxInt64}
	}
	now := e.timeOf(s.id)
	p := ageScan{lookup: e.refs.lookup(), shard: s.id, now: e.b.TimeOf(s.id, e.now)}
	ofCopies, ofOthers := e.lifetimesOf(s.id, &a)
	p.next = min(ofCopies.changes, ofOthers.changes)
	window := int64(math.MaxInt64)
	shortest := min(ofCopies.retention, ofCopies.timeToLive) // the other messages have the same stops, or more
	// Failed messages that wait for their dead-letter queue do not expire, like dead letters; see holdsFailed.
	keepsFailed := a.DeadLetter.Queue != 0 && e.b.Failed(s.id) > 0
	switch {
	case !e.restartsRetention(s.id):
	case keepsFailed:
		p.failedBefore = 1
	default:
		p.failedBefore = max(p.now-ofOthers.retention, 1)
	}
	if a.Rewind > 0 {
		shortest = min(shortest, a.Rewind.Milliseconds())
	}
	youngLane := int64(0)
	visit := func(l broker.LaneInfo) bool {
		if scan.lanes == scanLimit {
			scan.resume = l.Lane
			return false
		}
		scan.lanes++
		p.since = l.Since
		p.effort = 1
		mark := command.LaneWatermarks{Lane: l.Lane, Low: l.Low, Floor: l.Floor, Age: l.Age}
		extra := e.extraLifetime(s.id, l)
		lifetime := &ofOthers
		if l.Copies {
			lifetime = &ofCopies
		}
		mark.Low = p.firstUnexpired(l.Lane, lifetime.retention+extra, l.Low, l.Tail, &p.next)
		reach := mark.Low
		if p.failedBefore != 0 && mark.Low > l.Low {
			reach = e.checkRestarts(&p, &l, &mark)
		}
		if from == 0 && l.Skips && reach > l.Cursor {
			if step := e.b.AfterHoles(s.id, l.Lane, holesPerStep, reach); step < reach {
				mark.Low = step // the other watermarks wait, or they would dead-letter expired messages
				scan.marks = append(scan.marks, mark)
				scan.partial = true
				scan.changesTransfers = scan.changesTransfers || l.Oldest < l.Cursor
				return true
			}
		}
		if a.Rewind > 0 {
			mark.Floor = p.firstInWindow(l.Lane, a.Rewind.Milliseconds(), max(l.Floor, mark.Low), l.Cursor, &window)
		}
		if a.Rewind > 0 && l.Skips {
			lo, hi := e.b.Skipped(s.id, l.Lane)
			if young := p.firstInWindow(l.Lane, a.Rewind.Milliseconds(), lo, hi, &window); young > lo {
				mark.Floor = young
			}
		}
		switch {
		case !a.DeadLetter.LimitsAge():
		case l.Lane != 0 && e.transferListFull(s.id): // the overdue messages of the main lane share one record
			p.next = min(p.next, now+recheckDelay)
		default:
			mark.Age = p.firstUnexpired(l.Lane, lifetime.timeToLive+extra, max(l.Age, mark.Low), l.Tail, &p.next)
		}
		if mark.Low > l.Low || mark.Floor > l.Floor || mark.Age > l.Age {
			scan.marks = append(scan.marks, mark)
			deadLetters := mark.Age > max(l.Age, mark.Low)
			expiresLive := mark.Low > l.Low && l.Oldest < min(l.Cursor, mark.Low)
			scan.changesTransfers = scan.changesTransfers || deadLetters || expiresLive
		} else {
			scan.wasted += p.effort
		}
		begins := l.Since
		if a.Rewind <= 0 || isDueLane(l.Lane, p.now) {
			begins = max(begins, api.DueTimeOf(l.Lane))
		}
		if skipYoung && begins > p.now-shortest {
			youngLane = l.Lane
			scan.skipped = true
			return false
		}
		return true
	}
	e.b.LanesFrom(s.id, from, visit)
	if api.DueTimeOf(youngLane) != 0 {
		next := int64(api.FirstGroupLane)
		if a.Rewind > 0 { // the lanes that are not due may have older messages; see firstInWindow
			next = p.now + 1
		}
		e.b.LanesFrom(s.id, next, visit)
	}
	if len(p.misses) > 0 || (keepsFailed && p.hasRestarts) {
		p.next = min(p.next, now+recheckDelay)
	}
	scan.lookup = p.lookup
	scan.failedBefore = p.failedBefore
	if p.hasRestarts { // each scan and each watermark visits them, and the live messages of their lanes
		p.next = max(p.next, now+recheckDelay)
	}
	scan.expires = e.b.ToSetTime(s.id, p.next)
	// No delivery depends on the rewind window, so one check per second is enough.
	scan.window = e.b.ToSetTime(s.id, max(window, now+recheckDelay))
	if len(scan.marks) > 0 && e.shardFenced(s.id) {
		scan.marks = nil
		scan.fenced = true
	}
	return scan
}

// ageScan finds, for the lanes of one shard, the positions up to which messages have reached a given age.
type ageScan struct {
	lookup
	shard  api.ShardID
	now    int64
	next   int64
	since  int64 // the Since of the lane
	effort int64 // for the lane

	failedBefore int64 // see command.Expire
	hasRestarts  bool  // a watermark has passed a failed or redriven message
}

// firstUnexpired returns the first position in [from, to) whose message has been receivable for less than age. It lowers *next to
// the time at which that message reaches the age. All messages of a delayed lane become receivable at the same time.
func (p *ageScan) firstUnexpired(lane, age int64, from, to uint64, next *int64) uint64 {
	if api.DueTimeOf(lane) == 0 || from >= to {
		return p.firstYounger(lane, age, from, to, next)
	}
	if lane <= p.now-age {
		return to
	}
	if lane < math.MaxInt64-age {
		*next = min(*next, lane+age)
	}
	return from
}

// firstInWindow is like firstUnexpired, for the rewind window. A lane that is not due goes by the send times, or the
// messages that a job has deleted from it would be kept for the rest of their delay, which can be years.
func (p *ageScan) firstInWindow(lane, window int64, from, to uint64, next *int64) uint64 {
	if isDueLane(lane, p.now) {
		return p.firstUnexpired(lane, window, from, to, next)
	}
	return p.firstYounger(lane, window, from, to, next)
}

// firstYounger returns the first position in [from, to) whose message was sent less than age ago. It lowers *next to the time at
// which that message reaches the age.
func (p *ageScan) firstYounger(lane, age int64, from, to uint64, next *int64) uint64 {
	if from >= to {
		return from
	}
	if p.since > p.now-age { // this saves the lookups for almost all groups
		*next = min(*next, p.since+age)
		return from
	}
	k := msgindex.Key{Shard: uint64(p.shard), Lane: lane}
	p.effort = lookupEffort
	exact := p.exact
	seq := min(max(p.seqAt(k, p.now-age+1, to), from), to)
	if api.DueTimeOf(lane) > p.now { // no receive has to wait for the watermarks of messages that are not due
		p.exact = exact
	}
	if seq < to {
		if sent, ok := p.timeAt(k, seq); ok {
			*next = min(*next, max(sent+age, p.now+1))
		}
	}
	return seq
}
