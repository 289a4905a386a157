package trace

import (
	"slices"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/event"
)

// mostSteps bounds a story. Of a longer one the beginning and the end are told.
const mostSteps = 4000

// story turns the events of one message, in the order of the log, into what users read.
type story struct {
	*Query
	stays                  []*stay
	byShard                map[cmq.ShardID][]*stay
	keys                   []key // under which its events are listed
	steps                  []cmq.Step
	incomplete, unrecorded bool // see cmq.Trace
}

// stay is the message in one position.
type stay struct {
	position
	pushes bool      // the shard is that of a subscription with an endpoint
	state  cmq.State // empty: it has left
	until  int64     // when time ends that state
	holder cmq.Who   // of the lock
}

func (p *stay) become(state cmq.State, until int64) { p.state, p.until = state, until }

// alive reports whether the shard still holds the message.
func (p *stay) alive() bool {
	switch p.state {
	case cmq.StateReady, cmq.StateDelayed, cmq.StateLocked, cmq.StateRetrying, cmq.StatePrepared, cmq.StateDead, cmq.StateMoving:
		return true
	}
	return false
}

// meanings says for each kind of event what is told, if anything, and how the message stands afterwards.
var meanings = [event.KindEnd]struct {
	step  cmq.StepKind
	state cmq.State
	cause cmq.Cause
}{
	event.Sent:        {step: cmq.StepSent, state: cmq.StateDelayed}, // until a time that may be over
	event.Published:   {step: cmq.StepPublished, state: cmq.StateReady},
	event.Forwarded:   {step: cmq.StepPublished, state: cmq.StateMoving},
	event.Prepared:    {step: cmq.StepPrepared, state: cmq.StatePrepared},
	event.Committed:   {step: cmq.StepCommitted, state: cmq.StateReady},
	event.Arrived:     {step: cmq.StepArrived, state: cmq.StateReady},
	event.Folded:      {state: cmq.StateDeleted},
	event.Queried:     {step: cmq.StepQueried, state: cmq.StatePrepared},
	event.RolledBack:  {step: cmq.StepRolledBack, state: cmq.StateRolledBack},
	event.Received:    {step: cmq.StepReceived, state: cmq.StateLocked},
	event.LockChanged: {step: cmq.StepLockChanged, state: cmq.StateLocked},
	event.LockEnded:   {step: cmq.StepLockEnded, state: cmq.StateReady},
	event.Released:    {step: cmq.StepReleased, state: cmq.StateReady},
	event.Deleted:     {step: cmq.StepDeleted, state: cmq.StateDeleted},
	event.Discarded:   {step: cmq.StepDeleted, state: cmq.StateDeleted, cause: cmq.CauseJob},
	event.Exhausted:   {step: cmq.StepDied, state: cmq.StateDead, cause: cmq.CauseReceives},
	event.Outdated:    {step: cmq.StepDied, state: cmq.StateDead, cause: cmq.CauseAge},
	event.GivenUp:     {step: cmq.StepDied, state: cmq.StateDead, cause: cmq.CauseConsumer},
	event.Picked:      {step: cmq.StepMoved, state: cmq.StateMoving},
	event.Kept:        {step: cmq.StepKept, state: cmq.StateReady},
	event.Left:        {},
	event.Rewound:     {step: cmq.StepRewound, state: cmq.StateReady},
	event.Expired:     {step: cmq.StepExpired, state: cmq.StateExpired},
	event.Cleared:     {step: cmq.StepCleared, state: cmq.StateCleared},
}

func newStory(q *Query) *story {
	return &story{Query: q, byShard: make(map[cmq.ShardID][]*stay), keys: []key{idKey(q.ID)}}
}

// take takes the next event, of whichever messages.
func (s *story) take(r *record) {
	if r.Kind.Places() {
		if i := uint64(s.ID - r.ID); i < r.N {
			s.happen(s.place(r, i), r)
		}
		return
	}
	for _, p := range s.byShard[r.Shard] {
		if p.concerns(r) {
			s.happen(p, r)
		}
	}
}

func (p *stay) concerns(r *record) bool {
	if r.Kind == event.Cleared {
		return p.alive()
	}
	return p.lane == r.Lane && p.seq-r.Seq < r.N && (r.Kind != event.Rewound || p.state == cmq.StateDeleted)
}

// place begins a stay in the i-th position of an event.
func (s *story) place(r *record, i uint64) *stay {
	for _, old := range s.byShard[r.Shard] {
		if r.Kind == event.Folded && old.lane != 0 {
			old.state = ""
		}
	}
	p := &stay{position: position{r.Shard, r.Lane, r.Seq + i}, pushes: r.Kind == event.Published}
	s.stays, s.byShard[r.Shard], s.keys = append(s.stays, p), append(s.byShard[r.Shard], p), p.appendKeys(s.keys)
	return p
}

func (s *story) happen(p *stay, r *record) {
	m, before := meanings[r.Kind], p.state
	step := cmq.Step{
		Time: r.time, Kind: m.step, At: cmq.Place{Shard: r.Shard}, By: r.By.Who(), Other: cmq.Place{Shard: r.Other},
		Count: int(r.Count), Until: r.Until, Cause: m.cause, Text: r.Text,
	}
	p.become(m.state, r.Until)
	switch r.Kind {
	case event.Sent, event.Published, event.Forwarded, event.Prepared, event.Arrived:
		step.Nodes = s.Nodes(r.index)
	case event.Received:
		if p.holder = step.By; p.pushes {
			step.Kind, step.Until = cmq.StepPushing, 0
		}
	case event.LockEnded:
		if before == cmq.StateRetrying { // the next try says enough
			return
		}
		step.Time, step.Until = r.Until, 0
		if r.Until < r.time { // somebody else's request only came across it
			step.By = cmq.Who{}
		}
	case event.Exhausted, event.Outdated:
		step.By = cmq.Who{}
	}
	switch result, reported := r.By.PushResult(); {
	case reported && before == cmq.StateLocked:
		s.pushEnded(p, step, result)
	case reported && r.Kind == event.LockChanged: // the same result was logged again
		p.state = before
	default:
		s.tell(step)
	}
}

// pushEnded tells the step by which a try's result was logged: a delete, or a lock until the next try.
func (s *story) pushEnded(p *stay, step cmq.Step, result cmq.PushResult) {
	logged := step.Kind
	step.Kind, step.Text = cmq.StepPushFailed, result.Answer
	if result.Taken {
		step.Kind = cmq.StepPushed
	}
	s.tell(step)
	switch {
	case logged == cmq.StepLockChanged:
		p.state = cmq.StateRetrying
	case logged == cmq.StepDeleted && result.Taken:
		p.state = cmq.StatePushed
	case logged == cmq.StepDeleted:
		p.state = cmq.StateDropped
		s.tell(cmq.Step{Time: step.Time, Kind: cmq.StepDropped, At: step.At})
	}
}

func (s *story) tell(step cmq.Step) {
	if step.Kind == "" {
		return
	}
	if len(s.steps) == mostSteps {
		s.steps, s.incomplete = slices.Delete(s.steps, mostSteps/2, mostSteps*3/4), true
	}
	s.steps = append(s.steps, step)
}

// end adds what time has brought since the last entry of each shard, and gives the trace.
func (s *story) end() cmq.Trace {
	var copies []cmq.Copy
	for _, p := range s.stays {
		c := cmq.Copy{At: cmq.Place{Shard: p.shard}, State: p.state}
		waits := p.state == cmq.StateLocked || p.state == cmq.StateDelayed || p.state == cmq.StateRetrying
		switch {
		case p.state == "":
			continue
		case waits && p.until > s.Now:
			if c.Until = p.until; p.state == cmq.StateLocked {
				c.By = p.holder
			}
		case waits:
			if c.State = cmq.StateReady; p.state == cmq.StateLocked {
				s.tell(cmq.Step{Time: p.until, Kind: cmq.StepLockEnded, At: c.At})
			}
		}
		copies = append(copies, c)
	}
	return cmq.Trace{Steps: s.steps, Copies: copies, Incomplete: s.incomplete, Unrecorded: s.unrecorded}
}
