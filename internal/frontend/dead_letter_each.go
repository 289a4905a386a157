package frontend

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/opencmq/cmq/internal/api"
)

// DeadLetterEach is an api.DeadLetterNow in which each message has its own reason. Only Backend.Start accepts it. It
// starts one call for each distinct reason, all at once, so that the leader puts them into few log entries.
type DeadLetterEach struct {
	handles []api.Handle
	reasons []string // one for each handle
}

// NewDeadLetterEach copies the error texts, of which there must be one for each handle.
func NewDeadLetterEach(handles []api.Handle, texts [][]byte) *DeadLetterEach {
	reasons := make([]string, len(texts))
	for i, text := range texts {
		reasons[i] = api.TruncateReason(string(text))
	}
	return &DeadLetterEach{handles, reasons}
}

// Kind implements api.Call.
func (*DeadLetterEach) Kind() api.Kind { return api.KindDeadLetterNow }

// byReason returns the indexes of the handles, grouped by their reasons.
func (c *DeadLetterEach) byReason() (groups [][]int) {
	groupOf := make(map[string]int)
	for i, reason := range c.reasons {
		g, known := groupOf[reason]
		if !known {
			g = len(groups)
			groupOf[reason] = g
			groups = append(groups, nil)
		}
		groups[g] = append(groups[g], i)
	}
	return groups
}

func (b *Backend) startDeadLetters(t Target, call *DeadLetterEach, done func(*api.Reply, error)) api.Pending {
	groups := call.byReason()
	if len(groups) == 0 {
		return b.Start(t, &api.DeadLetterNow{}, done)
	}
	results := &deadLetterResults{left: len(groups), errors: make([]*api.Error, len(call.handles))}
	var all allPending
	for _, indexes := range groups {
		part := &api.DeadLetterNow{Handles: api.Pick(call.handles, indexes), Reason: call.reasons[indexes[0]]}
		all = append(all, b.Start(t, part, func(reply *api.Reply, err error) {
			isLast := results.add(indexes, reply, err)
			if isLast {
				done(results.outcome())
			}
		}))
	}
	return all
}

type allPending []api.Pending

func (all allPending) Cancel() {
	for _, p := range all {
		p.Cancel()
	}
}

// deadLetterResults collects the results of the calls of a DeadLetterEach.
type deadLetterResults struct {
	mu       sync.Mutex
	left     int
	errors   []*api.Error // of each handle
	executed bool         // a call has succeeded
	refusal  error        // of the first call that was refused
	failure  error        // of the first call whose outcome is unknown
}

// add records the result of the call for these handles, and reports whether it was the last.
func (r *deadLetterResults) add(indexes []int, reply *api.Reply, err error) (isLast bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	refusal, isRefusal := errors.AsType[*api.Error](err)
	switch {
	case err == nil:
		r.executed = true
		for k, i := range indexes {
			r.errors[i] = reply.Errors[k]
		}
	case isRefusal && refusal.Code != api.ErrInternal.Code:
		r.refusal = cmp.Or(r.refusal, err)
	default:
		r.failure = cmp.Or(r.failure, err)
	}
	r.left--
	return r.left == 0
}

// outcome returns a refusal only if no call has had an effect.
func (r *deadLetterResults) outcome() (*api.Reply, error) {
	failed := cmp.Or(r.failure, r.refusal)
	switch {
	case failed == nil:
		return &api.Reply{Errors: r.errors}, nil
	case r.executed: // not wrapped, because the client must not take it for the outcome of all messages
		return nil, fmt.Errorf("only some of the messages were dead-lettered: %v", failed)
	}
	return nil, failed
}
