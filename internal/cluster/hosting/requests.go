package hosting

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport"
)

// RequireLeader returns an *api.NotLeaderError unless this node leads the set.
func (h *Replica) RequireLeader() error {
	if leader := h.Host.Status().Leader; leader != h.node {
		return &api.NotLeaderError{Set: h.ID, Leader: leader}
	}
	return nil
}

// WithLeaderHint adds the current leader, if it is known, to a NotLeaderError that names none.
func (h *Replica) WithLeaderHint(err error) error {
	if err == nil {
		return nil // the common case, which avoids the allocation of errors.As
	}
	if nl, ok := errors.AsType[*api.NotLeaderError](err); ok && nl.Leader == 0 {
		if leader := h.Host.Leader(); leader != h.node {
			return &api.NotLeaderError{Set: h.ID, Leader: leader}
		}
	}
	return err
}

// metaCall is a pending request to the controller.
type metaCall struct {
	answered atomic.Bool
	done     func(*api.Reply, error)
}

// StartMetadataRequest executes a request on the replica of set 0.
func (h *Replica) StartMetadataRequest(req api.Request, done func(*api.Reply, error)) api.Pending {
	c := &metaCall{done: done}
	if !h.Host.Exec(func(set.Now) { h.meta.SubmitCancellable(req, &c.answered, c.answer) }) {
		c.answer(nil, api.ErrStopping)
	}
	return c
}

func (c *metaCall) answer(reply *api.Reply, err error) {
	if c.answered.CompareAndSwap(false, true) {
		c.done(reply, err)
	}
}

// Cancel implements api.Pending.
func (c *metaCall) Cancel() { c.answer(nil, context.Canceled) }

// ServeBackupRead serves a read request of the backup tool from this replica. If the set cannot hold its transfers yet, the reply tells
// the tool to retry. An empty reply means that the requested data is no longer kept.
func (h *Replica) ServeBackupRead(call *api.AskReplica, done func(*api.Reply, error)) {
	m, err := transport.Decode(call.Message)
	if err != nil || m.Request == nil || !serve.RequesterID(call.RequesterID).IsBackup() {
		done(&api.Reply{Err: api.ErrParameters}, nil)
		return
	}
	if !h.Host.Exec(func(now set.Now) {
		if h.Service != nil && !h.Service.Machine.HoldTransfers(call.RequesterID, call.HoldTransfers, h.after) {
			busy := &fetch.Response{ID: m.Request.ID, Kind: m.Request.Kind, Verdict: fetch.Retry}
			done(&api.Reply{Payload: transport.Encode(&set.Message{Response: busy})}, nil)
			return
		}
		h.Raft.Ask(now, serve.RequesterID(call.RequesterID), m.Request, func(a *fetch.Response, err error) {
			switch {
			case errors.Is(err, set.ErrNotPinned):
				done(&api.Reply{}, nil)
			case err != nil:
				done(nil, err)
			default:
				done(&api.Reply{Payload: transport.Encode(&set.Message{Response: a})}, nil)
			}
		})
	}) {
		done(nil, api.ErrStopping)
	}
}

// Loads returns the set's response to api.ListLoads. ok is false unless this node leads the set and the call succeeds.
func (h *Replica) Loads(ctx context.Context, call *api.ListLoads) (answer []uint64, ok bool) {
	if h.Service == nil || h.Host.Leader() != h.node {
		return nil, false
	}
	reply, err := api.Await(ctx, func(done func(*api.Reply, error)) api.Pending {
		return h.Service.Start(api.Request{Call: call}, done)
	})
	if err != nil || reply.Err != nil {
		return nil, false
	}
	return reply.Loads, true
}
