package effects

import (
	"fmt"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route"
)

// fault says how one step fails.
type fault struct {
	name     string
	executed bool  // the step takes effect, and its answer is lost; err is for the later steps
	err      error // an *api.Error is put into the reply
	lasting  bool  // all later steps fail too

	only func(api.Request) bool // selects the calls that count as steps; nil: all
}

var faults = []fault{
	{name: "busy from then on", err: api.ErrBusy, lasting: true},
	{name: "refused", err: api.ErrDiskFull},
	{name: "answer lost, then refused", executed: true, err: api.ErrDiskFull, lasting: true},
	{name: "answer lost", executed: true},
}

// injector counts the calls to the replica sets of all nodes, and lets one of them fail.
type injector struct {
	mu     sync.Mutex
	fault  *fault // nil: calls are not counted
	target int    // the index of the failing step
	steps  []string
}

// during runs a request with a fault, and returns the names of its steps.
func (in *injector) during(f *fault, target int, request func() error) (steps []string, err error) {
	in.arm(f, target)
	err = request()
	return in.arm(nil, 0), err
}

func (in *injector) arm(f *fault, target int) (before []string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	before, in.steps, in.fault, in.target = in.steps, nil, f, target
	return before
}

// next decides about a call.
func (in *injector) next(set api.SetID, req api.Request) (loseAnswer bool, instead error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.fault == nil || (in.fault.only != nil && !in.fault.only(req)) {
		return false, nil
	}
	kind := req.Call.Kind()
	if kind == api.KindReportUsage || kind == api.KindReplicate { // no request waits for these calls
		return false, nil
	}
	step := len(in.steps)
	in.steps = append(in.steps, fmt.Sprint(kind, "@", set))
	switch {
	case step == in.target && in.fault.executed:
		return true, nil
	case step == in.target, step > in.target && in.fault.lasting:
		return false, in.fault.err
	}
	return false, nil
}

type faultySets struct {
	*injector
	sets route.Local
}

func (s faultySets) Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	loseAnswer, instead := s.next(set, req)
	switch refusal, refused := instead.(*api.Error); {
	case loseAnswer:
		return s.sets.Start(set, req, func(*api.Reply, error) { done(nil, api.ErrUnknownOutcome) })
	case instead == nil:
		return s.sets.Start(set, req, done)
	case refused:
		done(&api.Reply{Err: refusal}, nil)
	default:
		done(nil, instead)
	}
	return api.Answered{}
}
