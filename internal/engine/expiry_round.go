package engine

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

const (
	// stepInterval is the time between two steps of a set's rounds, in milliseconds, so that they leave the loop to requests.
	stepInterval = 2
	// idleLanesPerMilli is the lowest rate at which rounds visit lanes, and the highest at which they log watermarks in vain.
	idleLanesPerMilli = 2
	// effortPerMilli converts laneScan.wasted into the rest after a round: 16 s for a million lanes that needed lookups.
	effortPerMilli = 512
)

// round checks all lanes of a shard that has more than scanLimit, in steps of one scan and at most one operation. It begins
// when the first message expires, but only after a rest that is proportional to the work that the previous round did in vain.
type round struct {
	roundProgress
	step  alarm
	call  *Call    // the operation of the current step, until it is applied
	scan  laneScan // of call
	busy  bool     // the current step waits for call or for references; Invariant: step is not set meanwhile
	loads int      // how often the current step has waited for references

	awaitsTransfers bool // step may be brought forward when dead letters have left
	stale           bool // the attributes have changed since the round began, so another one follows at once
}

// roundProgress is the sum of a round's finished steps. It is zero between rounds.
type roundProgress struct {
	from          int64 // the first lane of the next step
	lanes, wasted int64
	expires       int64 // the earliest laneScan.expires
}

// maybeStartRounds gives a shard its rounds, unless it has them. They end when the shard has few lanes again.
func (e *expiry) maybeStartRounds(s *shard) {
	if s.round == nil {
		s.round = new(round)
		e.scheduleStep(s, 0)
	}
}

// restartRound makes a new round begin, because the attributes on which the earlier steps relied have changed.
func (e *expiry) restartRound(s *shard) {
	switch r := s.round; {
	case r == nil:
	case r.busy:
		r.stale = true
	default:
		r.roundProgress = roundProgress{}
		e.scheduleStep(s, 0)
	}
}

// scheduleStep sets the alarm of the next step. Steps without a pause take turns with those of the set's other shards.
func (e *expiry) scheduleStep(s *shard, pause int64) {
	at := e.now + pause
	if pause <= 0 {
		at = max(e.now, e.lastStep) + stepInterval
		e.lastStep = at
	}
	s.round.awaitsTransfers = false
	e.alarms.move(&s.round.step, at, func(int64) { e.runStep(s) })
}

// runStep scans the round's next lanes, and queues an operation if they need one.
func (e *expiry) runStep(s *shard) {
	r := s.round
	scan := e.scanLanes(s, r.from, true)
	switch {
	case scan.fenced:
		e.scheduleStep(s, recheckDelay)
	case len(scan.misses) > 0 && r.loads < maxLoads:
		r.loads++
		r.busy = true
		e.refs.readMisses(scan.lookup, func(err error) {
			if err != nil {
				e.cfg.Logger.Warn("the message index cannot be read", "set", e.cfg.Set, "shard", s.id, "err", err)
				r.loads = maxLoads
			}
			e.retryStep(s, err != nil)
		})
	case len(scan.marks) == 0:
		e.finishStep(s, scan)
	default:
		r.busy = true
		req := api.Request{Shard: s.id, Call: new(command.Expire)}
		r.call = newCall(req, resultHandlerFunc(func(result *Result, err error) {
			applied := r.scan
			r.call, r.scan = nil, laneScan{}
			if err != nil || result.Reply.Err != nil || applied.fenced || !e.leads(s) {
				e.retryStep(s, true)
				return
			}
			r.busy = false
			e.finishStep(s, applied)
		}))
		r.call.steps = len(scan.marks) * stepsPerLane
		e.enqueue(r.call)
	}
}

func (e *expiry) leads(s *shard) bool { return e.leading && e.views.byID[s.id] == s }

// retryStep ends the wait of the current step, and schedules the same step again.
func (e *expiry) retryStep(s *shard, failed bool) {
	s.round.busy = false
	switch {
	case !e.leads(s):
	case failed:
		e.scheduleStep(s, recheckDelay)
	default:
		e.scheduleStep(s, 0)
	}
}

// isStep reports whether c is the operation of the round's current step. r may be nil.
func (r *round) isStep(c *Call) bool { return r != nil && r.call == c }

// stepCommand returns the operation of the current step. It scans again, because the attributes may have changed while the
// call waited for an entry.
func (e *expiry) stepCommand(s *shard) *command.Expire {
	s.round.scan = e.scanLanes(s, s.round.from, true)
	return new(s.round.scan.command())
}

// finishStep schedules what follows a step whose watermarks have been applied.
func (e *expiry) finishStep(s *shard, scan laneScan) {
	r := s.round
	if r.from == 0 {
		r.expires = math.MaxInt64
	}
	r.from = scan.resume
	r.lanes += scan.lanes
	r.wasted += scan.wasted
	r.expires = min(r.expires, scan.expires)
	r.loads = 0
	pause := e.countUnreached(s, scan.marks) / idleLanesPerMilli
	switch {
	case r.stale:
		r.stale = false
		r.roundProgress = roundProgress{}
	case r.from != 0:
	case r.lanes == scan.lanes && !scan.skipped: // one scan covers the shard, so computeMarks takes over
		s.round = nil
		s.marksAt = min(s.marksAt, e.now+recheckDelay)
		e.housekeep(s)
		return
	default:
		rest := min(max(r.expires-e.now, r.wasted/effortPerMilli), r.lanes/idleLanesPerMilli)
		r.roundProgress = roundProgress{}
		e.scheduleStep(s, max(rest, pause, sweepInterval))
		return
	}
	// Each dead letter of a group takes memory, so the round must not outrun their mover.
	if scan.changesTransfers && e.b.TransferRuns(s.id) >= shardAllowance {
		e.scheduleStep(s, max(pause, recheckDelay))
		r.awaitsTransfers = true
		return
	}
	e.scheduleStep(s, pause)
}

// countUnreached counts the applied watermarks that their lanes have not reached, such as those beyond a dead letter that
// must be kept. Every round logs them again.
func (e *expiry) countUnreached(s *shard, marks []command.LaneWatermarks) (n int64) {
	for _, mark := range marks {
		l, found := e.b.Lane(s.id, mark.Lane)
		if found && (l.Low < mark.Low || l.Floor < mark.Floor || l.Age < mark.Age) {
			n++
		}
	}
	return n
}

// maybeContinueRound ends the pause of a round whose dead letters have left.
func (e *expiry) maybeContinueRound(s *shard) {
	if s.round != nil && s.round.awaitsTransfers && e.b.TransferRuns(s.id) < shardAllowance {
		e.scheduleStep(s, 0)
	}
}
