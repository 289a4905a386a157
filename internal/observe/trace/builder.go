package trace

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// maxSteps limits the steps in a trace. A longer trace keeps its beginning and its end.
const maxSteps = 4000

// builder turns the events of one message, ordered within each shard, into an api.Trace.
type builder struct {
	placements             []*placement
	byShard                map[api.ShardID][]*placement
	steps                  []api.Step
	incomplete, unrecorded bool // see api.Trace
}

// placement is the state of the message at one position.
type placement struct {
	position
	pushes bool           // the shard belongs to a push subscription
	state  api.State      // empty once the message has left this position
	until  int64          // when that state times out
	now    int64          // current time on the clock that until refers to
	holder api.CallerInfo // the lock's holder

	attempts int // the number of the last delivery
}

// alive reports whether the shard still holds the message.
func (p *placement) alive() bool {
	switch p.state {
	case api.StateReady, api.StateDelayed, api.StateLocked, api.StateRetrying, api.StatePrepared, api.StateDead, api.StateMoving,
		api.StateFailed:
		return true
	}
	return false
}

// eventEffects gives, for each kind of event, the step to show, if any, and the message's state afterwards.
var eventEffects = [event.KindEnd]struct {
	step  api.StepKind
	state api.State
	cause api.Cause
}{
	event.Sent:        {step: api.StepSent, state: api.StateDelayed}, // the delay may already be over
	event.Published:   {step: api.StepPublished, state: api.StateReady},
	event.Forwarded:   {step: api.StepPublished, state: api.StateMoving},
	event.Prepared:    {step: api.StepPrepared, state: api.StatePrepared},
	event.Committed:   {step: api.StepCommitted, state: api.StateReady},
	event.Arrived:     {step: api.StepArrived, state: api.StateDelayed},
	event.Folded:      {state: api.StateDeleted},
	event.Requeued:    {step: api.StepRescheduled, state: api.StateDelayed},
	event.Rescheduled: {step: api.StepRescheduled, state: api.StateDelayed},
	event.Queried:     {step: api.StepQueried, state: api.StatePrepared},
	event.RolledBack:  {step: api.StepRolledBack, state: api.StateRolledBack},
	event.Received:    {step: api.StepReceived, state: api.StateLocked},
	event.LockChanged: {step: api.StepLockChanged, state: api.StateLocked},
	event.LockEnded:   {step: api.StepLockEnded, state: api.StateReady},
	event.Released:    {step: api.StepReleased, state: api.StateReady},
	event.Deleted:     {step: api.StepDeleted, state: api.StateDeleted},
	event.Discarded:   {step: api.StepDeleted, state: api.StateDeleted, cause: api.CauseJob},
	event.Exhausted:   {step: api.StepDied, state: api.StateDead, cause: api.CauseReceives},
	event.Outdated:    {step: api.StepDied, state: api.StateDead, cause: api.CauseAge},
	event.GivenUp:     {step: api.StepDied, state: api.StateDead, cause: api.CauseConsumer},
	event.Picked:      {step: api.StepMoved, state: api.StateMoving},
	event.Kept:        {step: api.StepKept, state: api.StateReady},
	event.Left:        {},
	event.Rewound:     {step: api.StepRewound, state: api.StateReady},
	event.Expired:     {step: api.StepExpired, state: api.StateExpired},
	event.Cleared:     {step: api.StepCleared, state: api.StateCleared},
	event.Failed:      {step: api.StepFailed, state: api.StateFailed},
	event.Redriven:    {step: api.StepRedriven, state: api.StateReady},
	event.Filtered:    {step: api.StepFiltered},
	event.Unmatched:   {step: api.StepUnmatched, state: api.StateFiltered},

	event.HandlerFailed: {step: api.StepHandlerFailed}, // the state stays
}

func newBuilder() *builder { return &builder{byShard: make(map[api.ShardID][]*placement)} }

// add processes the next event. now is the current time on the clock of the event's set.
func (s *builder) add(f *MessageEvent, now int64) {
	known := func(p *placement) bool { return p.position == f.position() }
	if f.Kind.Places() {
		s.apply(s.place(f), f, now)
		return
	}
	if f.Kind != event.Cleared && !slices.ContainsFunc(s.byShard[f.Shard], known) { // the shard's previous set supplied no events
		s.place(f)
		s.incomplete = true
	}
	for _, p := range s.byShard[f.Shard] {
		if p.concerns(f) {
			s.apply(p, f, now)
		}
	}
}

func (p *placement) concerns(f *MessageEvent) bool {
	if f.Kind == event.Cleared {
		leaving := p.state == api.StateDead || p.state == api.StateMoving
		return p.alive() && !(leaving && f.Count == event.ExceptLeaving)
	}
	return p.position == f.position() && (f.Kind != event.Rewound || p.state == api.StateDeleted)
}

// place starts a placement at the position of an event.
func (s *builder) place(f *MessageEvent) *placement {
	for _, old := range s.byShard[f.Shard] {
		if f.Kind == event.Folded && old.lane != 0 {
			old.state = ""
		}
	}
	p := &placement{position: f.position(), pushes: f.Kind == event.Published}
	s.placements, s.byShard[f.Shard] = append(s.placements, p), append(s.byShard[f.Shard], p)
	return p
}

func (s *builder) apply(p *placement, f *MessageEvent, now int64) {
	m, before := eventEffects[f.Kind], p.state
	step := api.Step{
		Time: f.Time, Kind: m.step, At: api.TraceLocation{Shard: f.Shard}, By: f.By.Info(), Other: api.TraceLocation{Shard: f.Other},
		Count: int(f.Count), Until: f.Until, Cause: m.cause, Text: f.Text, OtherSite: f.OtherSite,
	}
	if f.Kind == event.HandlerFailed {
		s.addStep(step)
		return
	}
	p.state, p.until, p.now = m.state, f.Until, now
	if id := f.By.Related(); id != 0 && (f.Kind == event.Sent || f.Kind == event.Discarded || f.Kind == event.Deleted) {
		step.Related, step.Cause = id, ""
	}
	switch f.Kind {
	case event.Sent, event.Published, event.Forwarded, event.Prepared, event.Arrived:
		step.Nodes, step.Import = f.Nodes, f.By.Import()
	case event.Received:
		p.holder, p.attempts = step.By, step.Count
		if p.pushes {
			step.Kind, step.Until = api.StepPushing, 0
		}
	case event.LockEnded:
		if before == api.StateRetrying && (f.Until < f.Time || f.By.Info().Key == "") { // the step for the next attempt is enough, unless an operator has ended the wait
			return
		}
		step.Time, step.Until = f.Until, 0
		if f.Until < f.Time { // another caller's request merely noticed that the lock had expired
			step.By = api.CallerInfo{}
		}
	case event.Requeued, event.Rescheduled:
		if f.By == "" && f.Until == 0 { // the leader has put a message that became due into its group
			return
		}
		step.Count = 0 // see Event.SetSlot
		if f.Until <= f.Time {
			step.Until = 0
		}
	case event.Filtered:
		step.Rejecting = [2]api.ShardID{api.ShardID(f.Lane), f.Other}
		step.By, step.Other = api.CallerInfo{}, api.TraceLocation{}
	case event.Unmatched:
		if f.Other != 0 {
			step.Cause = api.CauseRewindWindow
			step.Other = api.TraceLocation{}
		}
	case event.Cleared:
		step.Count = 0
	case event.Exhausted, event.Outdated:
		step.By = api.CallerInfo{}
	}
	removal, _ := f.By.Removal()
	switch result, reported := f.By.PushResult(); {
	case removal == api.DiscardOwnerDeleted:
		p.state, step.Kind, step.Text = api.StateDropped, api.StepDropped, removal.String()
		s.addStep(step)
	case f.Kind == event.Failed:
		s.fail(p, step, f)
	case f.Kind == event.Discarded && api.Removal(f.Count).IsFailure():
		s.drop(p, step, api.Removal(f.Count))
	case removal.IsDiscard() && (f.Kind == event.Deleted || f.Kind == event.Left):
		s.drop(p, step, removal)
	case reported && before == api.StateLocked:
		s.pushEnded(p, step, result)
	case reported && f.Kind == event.LockChanged: // the same result was logged again
		p.state = before
	default:
		s.addStep(step)
	}
}

// pushEnded adds the step for the result of a push attempt. That result is in the log as a delete, or as a lock until the next
// attempt.
func (s *builder) pushEnded(p *placement, step api.Step, result api.PushResult) {
	logged := step.Kind
	step.Kind, step.Text = api.StepPushFailed, result.Answer
	if result.Accepted {
		step.Kind = api.StepPushed
	}
	s.addStep(step)
	switch {
	case logged == api.StepLockChanged:
		p.state = api.StateRetrying
	case logged == api.StepDeleted && result.Accepted:
		p.state = api.StatePushed
	case logged == api.StepDeleted:
		s.drop(p, step, api.DiscardUndeliverable)
	}
}

// fail adds the steps for a message that its subscription has given up and keeps.
func (s *builder) fail(p *placement, at api.Step, f *MessageEvent) {
	text, cause := api.Removal(f.Count).String(), f.Text
	if result, reported := f.By.PushResult(); reported {
		s.addStep(api.Step{
			Time: at.Time, Kind: api.StepPushFailed, At: at.At, By: at.By, Text: result.Answer, OtherSite: at.OtherSite,
		})
		cause = result.Answer
		if p.attempts > 0 {
			cause = fmt.Sprintf("%s at attempt %d", cause, p.attempts)
		}
	}
	if cause != "" {
		text += ": " + cause
	}
	s.addStep(api.Step{Time: at.Time, Kind: api.StepFailed, At: at.At, Text: text, OtherSite: at.OtherSite})
}

// drop adds the step for a message that could not be delivered or read. It happens at the time and place of the step at.
func (s *builder) drop(p *placement, at api.Step, why api.Removal) {
	p.state = api.StateDropped
	s.addStep(api.Step{Time: at.Time, Kind: api.StepDropped, At: at.At, Text: why.String(), OtherSite: at.OtherSite})
}

func (s *builder) addStep(step api.Step) {
	if step.Kind == "" {
		return
	}
	if len(s.steps) == maxSteps {
		s.steps, s.incomplete = slices.Delete(s.steps, maxSteps/2, maxSteps*3/4), true
	}
	s.steps = append(s.steps, step)
}

// finish applies the timeouts that have passed since each shard's last event, and returns the trace.
func (s *builder) finish() api.Trace {
	var copies []api.TraceCopy
	for _, p := range s.placements {
		c := api.TraceCopy{At: api.TraceLocation{Shard: p.shard}, State: p.state}
		waits := p.state == api.StateLocked || p.state == api.StateDelayed || p.state == api.StateRetrying
		switch {
		case p.state == "":
			continue
		case waits && p.until > p.now:
			c.Until = p.until
			if p.state == api.StateLocked {
				c.By = p.holder
			}
		case waits:
			c.State = api.StateReady
			if p.state == api.StateLocked {
				s.addStep(api.Step{Time: p.until, Kind: api.StepLockEnded, At: c.At})
			}
		}
		copies = append(copies, c)
	}
	return api.Trace{Steps: s.steps, Copies: copies, Incomplete: s.incomplete, Unrecorded: s.unrecorded}
}
