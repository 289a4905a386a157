package engine

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// lanesPerRewind is how many lanes one operation rewinds. A shard may have millions, and then takes many entries.
const lanesPerRewind = 4096

// flightsPerRewind is the number of messages in flight after which a part takes no further lane. The operation sorts them.
const flightsPerRewind = 16_384

// rewindParts is the progress of a rewind through the lanes of its shard.
type rewindParts struct {
	from int64 // cluster time
	lane int64 // the first lane of the current part
	next int64 // the first lane of the next part; 0: there is none

	restored uint64 // messages, by the parts that have been applied
}

// rewindStarts caches, by lane, the start positions of a rewind that had to be read from disk. A part has thousands of lanes.
// Without this cache the rewind would have to alternate between reading some lanes and rescanning all of them. That would take too
// long, and lanes still unread at the end would be rewound completely.
type rewindStarts struct {
	from  int64 // cluster time
	folds int   // folding.count when the cache was created; after a fold, a lane id may denote other messages
	at    map[int64]uint64
}

// isDueLane reports whether a lane is a delayed lane that is due at now. For a rewind and for the rewind window, the
// messages of such a lane count from its due time. All others count from their time in the references. That is the send
// time, except that a delayed message which has joined its group in a standard queue has the time at which it joined.
func isDueLane(lane, now int64) bool { return api.DueTimeOf(lane) != 0 && lane <= now }

// rewind converts a point in time or a message into a position for each lane. later means that the call now waits for
// references or for a fold.
func (m *Machine) rewind(c *Call, ask *api.Rewind, s *shard) (back api.Call, refusal *api.Error, later bool) {
	a, _, ok := m.b.Attributes(s.id)
	if !ok || !m.b.Serves(s.id) {
		return nil, m.b.WhyNotServed(s.id), false
	}
	if a.Rewind <= 0 {
		return nil, api.ErrNotRewindable, false
	}
	folds := 0
	if f := m.folds.byShard[s.id]; f != nil {
		if f.inFlight {
			s.awaitRefs(c)
			return nil, nil, true
		}
		folds = f.count
	}
	if c.rewindParts == nil || c.rewindParts.lane == 0 {
		var from int64
		switch {
		case ask.At != nil:
			from, refusal, later = m.checkRewindTarget(c, *ask.At, a.Rewind, s)
		case ask.AnyTime:
			from = m.displayClockOf(s.id).Since(ask.Time.UnixMilli())
		default:
			from, refusal, later = m.checkRewindTime(c, ask.Time, a.Rewind, s)
		}
		if refusal != nil || later {
			return nil, refusal, later
		}
		c.rewindParts = &rewindParts{from: from}
	}
	positions, unread := m.rewindPositions(c, folds)
	if len(unread.misses) > 0 {
		m.await(c, s, unread)
		return nil, nil, true
	}
	return &command.Rewind{To: positions, InFlight: a.Groups.FIFO}, nil, false
}

// checkRewindTime returns the cluster time from which messages are rewound. It checks that the time is neither before
// the rewind window nor after the oldest undeleted message. Both limits are in whole seconds, as the API shows them.
//
// Routers normally check the time themselves; see api.Rewind.AnyTime. A router of release 0.9.0 leaves that to the shard
// while its table is still an old one. It needs the second limit: if one shard accepted a time that the next refused, it
// would replay the next from its oldest message.
func (m *Machine) checkRewindTime(c *Call, to time.Time, window time.Duration, s *shard) (from int64, refusal *api.Error, later bool) {
	l, shown := m.refs.lookup(), m.displayClockOf(s.id)
	asked := to.UnixMilli()
	from = shown.Since(asked)
	oldest := (shown.At(m.timeOf(s.id))/1000 - int64(window.Seconds())) * 1000
	latest := m.minMsgTime(s.id, &l)
	switch {
	case asked < oldest:
		return 0, api.ErrRewindTime, false
	case len(l.misses) > 0 && m.mayWaitForRefs(c):
		m.await(c, s, l)
		return 0, nil, true
	case shown.Since(asked/1000*1000) > latest:
		return 0, api.ErrRewindTime, false
	}
	return from, nil, false
}

// completeRewind answers a rewind whose operation has been applied, or queues its next part.
func (m *Machine) completeRewind(c *Call, r *broker.Result) {
	if r.Err != nil {
		c.refuse(r.Err)
		return
	}
	parts := c.rewindParts
	parts.restored += uint64(r.Restored)
	switch {
	case parts.next == 0:
		reply := api.Reply{Restored: []uint64{parts.restored}}
		if c.rewindTarget != nil {
			reply.Payload = api.Payload(m.displayClockOf(c.req.Shard).At(parts.from))
		}
		c.finish(&Result{Reply: reply}, nil)
	case !m.leading:
		c.finish(nil, api.ErrUnknownOutcome)
	default:
		parts.lane, c.rewindStarts, c.tries = parts.next, nil, 0
		c.req.Expires = time.Time{} // it has taken effect, so it must not end as a call that was never executed
		m.enqueue(c)
	}
}

// rewindPositions returns, for each lane of the current part, the first position that is rewound. The list is incomplete
// if unread has misses.
func (m *Machine) rewindPositions(c *Call, folds int) (to []command.LaneSeq, unread lookup) {
	parts, from, visited := c.rewindParts, c.rewindParts.from, 0
	if c.rewindStarts == nil || c.rewindStarts.from != from || c.rewindStarts.folds != folds {
		c.rewindStarts = &rewindStarts{from, folds, make(map[int64]uint64)}
	}
	known, target := c.rewindStarts.at, c.rewindTarget
	unread = m.refs.lookup()
	parts.next = 0
	status, _ := m.b.Status(c.req.Shard, m.now)
	inFlight, flights := uint64(status.Inactive), uint64(0) // of the shard, and at most of the part
	now := m.timeOf(c.req.Shard)
	visit := func(i broker.LaneInfo) bool {
		if visited >= lanesPerRewind || flights > flightsPerRewind {
			parts.next = i.Lane
			return false
		}
		visited++
		flights = min(flights+min(i.Passed, i.Tail-i.Oldest), inFlight)
		if i.Passed == 0 {
			return true // no message of this lane was ever received, so there is nothing to rewind
		}
		k := msgindex.Key{Shard: uint64(c.req.Shard), Lane: i.Lane}
		seq, ready := known[i.Lane]
		switch {
		case target.isIn(i):
			seq, ready = target.at.Seq, true
		case isDueLane(i.Lane, now) && i.Lane >= from:
			seq, ready = i.Low, true
		case isDueLane(i.Lane, now):
			return true
		case api.IsGroupLane(i.Lane) && (i.Since > from || (i.Since == from && target == nil)):
			seq, ready = i.Low, true
		case !ready:
			// Up to the tail, not the cursor: an earlier rewind may have left the cursor behind what was deleted since.
			seq, ready = unread.refs.SeqAt(k, from, i.Tail)
			ready = ready && !target.mayTie(unread.refs, k, seq, i.Tail)
		}
		switch {
		case !ready:
			unread.misses = append(unread.misses, cacheMiss{key: k, time: from, seq: i.Tail, read: func(refs *msgindex.Log, w *cacheMiss) error {
				seq, err := refs.ReadSeqAt(w.key, w.time, w.seq)
				if err == nil && target != nil {
					seq, err = target.skipEarlier(refs, w.key, max(seq, i.Low), w.seq)
				}
				if err == nil {
					known[w.key.Lane] = seq
				}
				return err
			}})
		case seq < i.Tail:
			to = append(to, command.LaneSeq{Lane: i.Lane, Seq: seq})
		}
		return true
	}
	if main, found := m.b.Lane(c.req.Shard, 0); found && parts.lane == 0 {
		visit(main)
	}
	// The window may have a million lanes that became due before the rewind's time.
	m.b.LanesFrom(c.req.Shard, max(parts.lane, min(from, now), 1), visit)
	m.chargeMeasured(c, visited*stepsPerLane+int(flights)*stepsPerMessage+int(inFlight)*stepsPerFlight)
	return to, unread
}
