package engine

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// A shard may have a million lanes, so one scan visits only some: the firstLanes that are due or were created first, whose messages a
// consumer could notice, and nextLanes of the others in rotation. Such a scan takes about half a millisecond.
const (
	firstLanes = 2048
	nextLanes  = 2048
)

// recheckDelay is the time, in milliseconds, after which a shard is checked again when the check is not urgent.
const recheckDelay = 1000

// expiry brings the passing of time into the log. It computes the watermarks for retention, the rewind window and the time to live,
// adds them before a shard's next operation, and queues a sweep for a shard that has no operations (sweep.go). It owns the fields
// marksAt, nextSweep, swept and sweep of a shard's view; other code only reschedules marksAt or reports that a sweep was applied.
type expiry struct {
	*replicaState
	views       *shardViews
	alarms      *alarms
	builder     *command.Builder // the entry that is being filled
	enqueue     func(*Call)
	shardFenced func(api.ShardID) bool
	loadMarks   func(*shard, lookup) // reads the references that a lookup missed, and then calls housekeep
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
		return s.waitState == nil || !s.waitState.marksUnknown
	}
	marks, next, complete := e.computeMarks(s)
	s.marksAt = next
	if !complete || s.waitState != nil {
		s.ensureWaitState().marksUnknown = !complete
	}
	if len(marks) > 0 {
		e.builder.Add(command.Op{Shard: s.id, Call: &command.Expire{Watermarks: marks}})
	}
	return complete
}

// computeMarks derives from the send times how far retention, the rewind window and the time to live have advanced in each lane, and
// when they will advance next. The watermarks are never too high. If complete is false, they may be too low for now.
//
// A fenced shard gets no watermarks. The other site may have promoted its mirror, and then the messages that only this site has must
// be kept for the reconciliation report. The watermarks stay due, so that they precede the first operation after the fence ends.
func (e *expiry) computeMarks(s *shard) (marks []command.LaneWatermarks, next int64, complete bool) {
	a, _, ok := e.b.Attributes(s.id)
	if !ok || !e.b.Serves(s.id) {
		return nil, math.MaxInt64, true
	}
	now := e.timeOf(s.id)
	p := ageScan{lookup: e.refs.lookup(), shard: s.id, level: e.b.Level(), now: e.b.TimeOf(s.id, e.now)}
	// Downtime, in which no consumer could receive, does not count for retention. It does count for the time to live, which moves a
	// message instead of deleting it, and for the rewind window, because a rewind names a point in time.
	var downtimes broker.Downtimes
	if !e.cfg.NoDowntime {
		downtimes = e.b.DowntimesOf(s.id, e.now)
	}
	since, changes := downtimes.Since(now, a.MaxLifetime().Milliseconds())
	retention := now - since
	p.next = changes
	lanes, window := int64(0), int64(math.MaxInt64)
	rotation := s.rotation()
	all := e.eachLane(s, func(l broker.LaneInfo) {
		lanes++
		p.soon, p.since = lanes > firstLanes, l.Since
		mark := command.LaneWatermarks{Lane: l.Lane, Low: l.Low, Floor: l.Floor, Age: l.Age}
		mark.Low = p.firstUnexpired(l.Lane, retention, l.Low, l.Tail, &p.next)
		if a.Rewind > 0 {
			mark.Floor = p.firstYounger(l.Lane, a.Rewind.Milliseconds(), max(l.Floor, mark.Low), l.Cursor, &window)
		}
		if a.Rewind > 0 && l.Skips && e.sharedLevel() >= api.FeatureRewindWindowBeyondCursor {
			lo, hi := e.b.Skipped(s.id, l.Lane)
			if young := p.firstYounger(l.Lane, a.Rewind.Milliseconds(), lo, hi, &window); young > lo {
				mark.Floor = young
			}
		}
		switch {
		case !a.DeadLetter.LimitsAge():
		case l.Lane != 0 && e.transferListFull(s.id): // the overdue messages of the main lane share one record
			p.next = min(p.next, now+recheckDelay)
		default:
			mark.Age = p.firstUnexpired(l.Lane, a.DeadLetter.MaxTimeToLive.Milliseconds(), max(l.Age, mark.Low), l.Tail, &p.next)
		}
		if mark.Low > l.Low || mark.Floor > l.Floor || mark.Age > l.Age {
			marks = append(marks, mark)
		}
	})
	// No delivery depends on the rewind window, so one check per second is enough. Scanning thousands of lanes for every entry would
	// also cost more than it gains.
	if window != math.MaxInt64 {
		p.next = min(p.next, max(window, now+recheckDelay))
	}
	if !all {
		p.next = min(p.next, now+recheckDelay)
	}
	if len(p.misses) > 0 {
		e.loadMarks(s, p.lookup)
		p.next = now + recheckDelay
	}
	if b := s.waitState; b != nil { // the same lanes are scanned again when their references have been read
		b.repeats++
		if !all && len(p.misses) > 0 && b.repeats <= maxLoads {
			b.lane = rotation
		} else {
			b.repeats = 0
		}
	}
	if len(marks) > 0 && e.shardFenced(s.id) {
		return nil, e.now, true
	}
	return marks, max(e.b.ToSetTime(s.id, p.next), e.now+lanes/16), p.exact
}

// eachLane visits the lanes of a shard, or a selection if there are very many (see firstLanes). It reports whether it visited all
// lanes.
func (e *expiry) eachLane(s *shard, visit func(broker.LaneInfo)) (all bool) {
	n, last := 0, int64(0)
	e.b.LanesFrom(s.id, 0, func(l broker.LaneInfo) bool {
		n++
		if n > firstLanes {
			return false
		}
		last = l.Lane
		visit(l)
		return true
	})
	if n <= firstLanes {
		return true
	}
	n = 0
	b := s.ensureWaitState()
	from := max(b.lane, last+1)
	b.lane = 0
	e.b.LanesFrom(s.id, from, func(l broker.LaneInfo) bool {
		n++
		if n > nextLanes {
			b.lane = l.Lane
			return false
		}
		visit(l)
		return true
	})
	return false
}

// ageScan finds, for the lanes of one shard, the positions up to which messages have reached a given age.
type ageScan struct {
	lookup
	shard api.ShardID
	level api.SetLevel
	now   int64
	next  int64
	soon  bool  // the lane will be scanned again soon anyway, so it need not lower next
	since int64 // the Since of the lane
}

// firstUnexpired returns the first position in [from, to) whose message has been receivable for less than age. It lowers *next to
// the time at which that message reaches the age. All messages of a delayed lane become receivable at the same time.
func (p *ageScan) firstUnexpired(lane, age int64, from, to uint64, next *int64) uint64 {
	if api.DueTimeOf(lane) == 0 || p.level < api.FeatureRetentionFromDueTime || from >= to {
		return p.firstYounger(lane, age, from, to, next)
	}
	if lane <= p.now-age {
		return to
	}
	if !p.soon && lane < math.MaxInt64-age {
		*next = min(*next, lane+age)
	}
	return from
}

// firstYounger returns the first position in [from, to) whose message was sent less than age ago. It lowers *next to the time at
// which that message reaches the age.
func (p *ageScan) firstYounger(lane, age int64, from, to uint64, next *int64) uint64 {
	if from >= to {
		return from
	}
	if p.since > p.now-age { // this saves the lookups for almost all groups
		if !p.soon {
			*next = min(*next, p.since+age)
		}
		return from
	}
	k := msgindex.Key{Shard: uint64(p.shard), Lane: lane}
	exact := p.exact
	seq := min(max(p.seqAt(k, p.now-age+1, to), from), to)
	// No receive has to wait for the watermarks of messages that are not due. Nor does it wait for the groups that are scanned in
	// rotation, whose watermarks are late anyway.
	if api.DueTimeOf(lane) > p.now || api.IsGroupLane(lane) && p.soon {
		p.exact = exact
	}
	if seq < to && !p.soon {
		if sent, ok := p.timeAt(k, seq); ok {
			*next = min(*next, max(sent+age, p.now+1))
		}
	}
	return seq
}
