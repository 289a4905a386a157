package trace

import (
	"slices"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/event"
)

// mostSteps bounds a story. Of a longer one the beginning and the end are told.
const mostSteps = 4000

// story turns the events of one message, those of each shard in their order, into what users read.
type story struct {
	stays                  []*stay
	byShard                map[cmq.ShardID][]*stay
	steps                  []cmq.Step
	incomplete, unrecorded bool // see cmq.Trace
}

// stay is the message in one position.
type stay struct {
	position
	pushes bool      // the shard is that of a subscription with an endpoint
	state  cmq.State // empty: it has left
	until  int64     // when time ends that state
	now    int64     // by the clock that until is of
	holder cmq.Who   // of the lock
}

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

func newStory() *story { return &story{byShard: make(map[cmq.ShardID][]*stay)} }

// take takes the next fact. now is the present by the clock of its set.
func (s *story) take(f *Fact, now int64) {
	known := func(p *stay) bool { return p.position == f.position() }
	if f.Kind.Places() {
		s.happen(s.place(f), f, now)
		return
	}
	if f.Kind != event.Cleared && !slices.ContainsFunc(s.byShard[f.Shard], known) { // the set that had the shard before tells nothing
		s.place(f)
		s.incomplete = true
	}
	for _, p := range s.byShard[f.Shard] {
		if p.concerns(f) {
			s.happen(p, f, now)
		}
	}
}

func (p *stay) concerns(f *Fact) bool {
	if f.Kind == event.Cleared {
		return p.alive()
	}
	return p.position == f.position() && (f.Kind != event.Rewound || p.state == cmq.StateDeleted)
}

// place begins a stay in the position of a fact.
func (s *story) place(f *Fact) *stay {
	for _, old := range s.byShard[f.Shard] {
		if f.Kind == event.Folded && old.lane != 0 {
			old.state = ""
		}
	}
	p := &stay{position: f.position(), pushes: f.Kind == event.Published}
	s.stays, s.byShard[f.Shard] = append(s.stays, p), append(s.byShard[f.Shard], p)
	return p
}

func (s *story) happen(p *stay, f *Fact, now int64) {
	m, before := meanings[f.Kind], p.state
	step := cmq.Step{
		Time: f.Time, Kind: m.step, At: cmq.Place{Shard: f.Shard}, By: f.By.Who(), Other: cmq.Place{Shard: f.Other},
		Count: int(f.Count), Until: f.Until, Cause: m.cause, Text: f.Text,
	}
	p.state, p.until, p.now = m.state, f.Until, now
	switch f.Kind {
	case event.Sent, event.Published, event.Forwarded, event.Prepared, event.Arrived:
		step.Nodes = f.Nodes
	case event.Received:
		if p.holder = step.By; p.pushes {
			step.Kind, step.Until = cmq.StepPushing, 0
		}
	case event.LockEnded:
		if before == cmq.StateRetrying { // the next try says enough
			return
		}
		step.Time, step.Until = f.Until, 0
		if f.Until < f.Time { // somebody else's request only came across it
			step.By = cmq.Who{}
		}
	case event.Exhausted, event.Outdated:
		step.By = cmq.Who{}
	}
	switch result, reported := f.By.PushResult(); {
	case reported && before == cmq.StateLocked:
		s.pushEnded(p, step, result)
	case reported && f.Kind == event.LockChanged: // the same result was logged again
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
		case waits && p.until > p.now:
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
