package api

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// Steps combines the outcomes of the steps of one request. A step is an attempt, or a part such as the call to one
// shard. The zero value is a request that has changed nothing yet.
type Steps struct {
	changed   bool // a step has certainly made a change
	uncertain bool // a step may have made a change
}

// Record adds the outcome of a step that makes a change if it succeeds. Steps that only read are not recorded.
func (s *Steps) Record(err error) {
	switch effect := EffectOf(err); {
	case err == nil, effect == EffectPartial:
		s.changed = true
	case effect != EffectNone:
		s.uncertain = true
	}
}

// RecordCall adds the outcome of any request to a data set.
func (s *Steps) RecordCall(req Request, reply *Reply, err error) {
	switch {
	case !req.Changes():
	case err != nil:
		s.Record(err)
	case reply.Err != nil:
		s.Record(reply.Err)
	case len(reply.Errors) == 0 || slices.Contains(reply.Errors, nil):
		s.Record(nil)
	}
}

// Uncertain reports whether the outcome of a step is unknown.
func (s Steps) Uncertain() bool { return s.uncertain }

// Failure returns the error of the whole request, which has ended with err. It returns nil for nil.
//
// If the recorded steps contradict the effect of err, the result has the text of err, but does not match it. So no
// caller can take it for a refusal. It matches ErrUnknownOutcome instead.
func (s Steps) Failure(err error) error {
	if err == nil {
		return nil
	}
	switch last := EffectOf(err); {
	case s.changed && last != EffectPartial:
		return &stepError{ErrPartial, err}
	case s.uncertain && last == EffectNone:
		return &stepError{errUncertain, err}
	}
	return err
}

// AfterChange is Steps.Failure for a request in which an earlier step has made a change.
func AfterChange(err error) error { return Steps{changed: true}.Failure(err) }

var errUncertain = newOutcome(EffectUnknown, "the request may or may not have been carried out")

// stepError is the outcome of a request, with the error of its last step.
type stepError struct{ outcome, last error }

func (e *stepError) Error() string   { return e.outcome.Error() + ": " + ErrorText(e.last) }
func (e *stepError) Wording() Phrase { return PhraseOf(e.outcome).Then(PhraseOf(e.last)) }
func (e *stepError) Unwrap() error   { return e.outcome }

// Is matches a cause that cannot be taken for a refusal, such as the end of the context.
func (e *stepError) Is(target error) bool {
	_, stated := StatedEffect(e.last)
	return (!stated || endsContext(target)) && errors.Is(e.last, target)
}

// LastStep returns the error of the last step if err comes from Steps.Failure, and otherwise err. It is for messages
// only: the effect of that step is not the effect of the request.
func LastStep(err error) error {
	if step, ok := errors.AsType[*stepError](err); ok {
		return LastStep(step.last)
	}
	return err
}

// tracker has the Steps of a request whose steps are spread over several packages, and may be concurrent.
type tracker struct {
	mu    sync.Mutex
	steps Steps
}

type trackerKey struct{}

// Track returns a context in which RecordStep collects the steps of one request, and the Steps.Failure of these
// steps. The metadata service records each command, so a handler cannot forget one.
func Track(ctx context.Context) (_ context.Context, failure func(error) error) {
	t := new(tracker)
	return context.WithValue(ctx, trackerKey{}, t), func(err error) error {
		t.mu.Lock()
		defer t.mu.Unlock()
		return t.steps.Failure(err)
	}
}

// RecordStep is Steps.Record for the request that ctx tracks, if there is one.
func RecordStep(ctx context.Context, err error) { withSteps(ctx, func(s *Steps) { s.Record(err) }) }

// RecordCall is Steps.RecordCall for the request that ctx tracks, if there is one.
func RecordCall(ctx context.Context, req Request, reply *Reply, err error) {
	withSteps(ctx, func(s *Steps) { s.RecordCall(req, reply, err) })
}

func withSteps(ctx context.Context, change func(*Steps)) {
	if t, ok := ctx.Value(trackerKey{}).(*tracker); ok {
		t.mu.Lock()
		defer t.mu.Unlock()
		change(&t.steps)
	}
}

// Changes reports whether the request changes a data set if it succeeds. Receive and Queries do not count, because the
// shard offers their results again.
func (r Request) Changes() bool {
	switch call := r.Call.(type) {
	case *Job:
		return *call != Job{ID: call.ID, WithStandby: call.WithStandby}
	case *MirrorControl:
		return call.Step < MirrorGetStatus || call.Step == MirrorAckFailover
	}
	return r.Call.Kind().Logged() && !r.Call.Kind().Waits()
}
