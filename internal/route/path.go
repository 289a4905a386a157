package route

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/flow"
)

// busyError is api.ErrBusy with the text of its cause.
type busyError struct{ cause error }

func (e busyError) Error() string   { return e.cause.Error() }
func (e busyError) Unwrap() []error { return []error{api.ErrBusy, e.cause} }

// startCall starts a call to a fixed destination; see Remote.
type startCall func(payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending

// path is the connection to another node or to the other site, with its flow control.
type path struct {
	start   startCall
	now     func() time.Time
	window  *flow.Window
	replies *flow.Replies
	refused flow.Recent
}

// newPath returns an idle path. unsent is the error of the requests that still wait when the connection is lost.
func newPath(start startCall, unsent error, now func() time.Time) *path {
	// The probe is an empty call. Every release answers it at once, with the error for a request that it cannot parse.
	probe := func(done func(error)) {
		start(nil, time.Time{}, func(_ []byte, err error) {
			switch {
			case errors.Is(err, flow.ErrSaturated): // this node's queue had no room for the probe
				done(err)
			case errors.Is(err, unsent) || errors.Is(err, api.ErrUnknownOutcome):
				done(unsent)
			default: // api.ErrBusy from the destination is an answer too
				done(nil)
			}
		}, func([]byte) {})
	}
	return &path{start: start, now: now, window: flow.NewWindow(probe, now), replies: flow.NewReplies(probe, now)}
}

func (r *Router) pathTo(node api.NodeID) *path {
	p, ok := r.paths.Load(node)
	if !ok {
		start := func(payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
			return r.cfg.Remote.StartExpiring(node, payload, expires, done, late)
		}
		p, _ = r.paths.LoadOrStore(node, newPath(start, api.ErrDropped, r.now))
	}
	return p.(*path)
}

// Saturated reports whether the link to a node has recently been too slow for this node's requests or their replies.
func (r *Router) Saturated(node api.NodeID) bool { return r.pathTo(node).saturated() }

// SiteSaturated is Saturated for the link to the other site.
func (r *Router) SiteSaturated() bool { return r.sitePath.saturated() }

// Refusing reports whether this node has recently refused a request because the link to a node is saturated.
func (r *Router) Refusing(node api.NodeID) bool { return r.pathTo(node).refused.Active(r.now()) }

// SiteRefusing is Refusing for the link to the other site.
func (r *Router) SiteRefusing() bool { return r.sitePath.refused.Active(r.now()) }

func (p *path) saturated() bool { return p.window.Saturated() || p.replies.Saturated() }

// departure decides the expiry time of a request; see search.Search.
type departure interface {
	Depart(transit time.Duration, now time.Time) time.Time
	InheritedExpiry() time.Time
}

// keepExpiry is the departure of a request whose expiry time was chosen elsewhere.
type keepExpiry time.Time

func (e keepExpiry) Depart(time.Duration, time.Time) time.Time { return time.Time(e) }
func (e keepExpiry) InheritedExpiry() time.Time                { return time.Time(e) }

// outgoing is an encoded request for another node or the other site. See Remote for done and late.
type outgoing struct {
	payload []byte
	departure
	done func([]byte, error)
	late func([]byte)
}

// send sends a request for a set to another node.
func (r *Router) send(node api.NodeID, set api.SetID, req api.Request, out outgoing) api.Pending {
	if set == api.ControllerSet && r.cfg.StartControl != nil {
		return r.cfg.StartControl(node, out.payload, req.Expires, out.done, out.late)
	}
	return r.pathTo(node).send(req, out)
}

// send sends a request. Only requests with messages wait for room, so that consumers go first.
func (p *path) send(req api.Request, out outgoing) api.Pending {
	kind := req.Call.Kind()
	copies := kind == api.KindReplicate || kind == api.KindFollow
	switch {
	case len(api.BodiesIn(req.Call)) > 0 || copies:
		c := &queuedCall{path: p, outgoing: out}
		c.request = flow.Request{
			Size: int64(len(out.payload)), Key: uint64(req.Shard), Deadline: out.InheritedExpiry(),
			Unordered: unordered(req.Call), Send: c.send, Fail: c.fail,
			SelfLimited: copies, // after a refusal, the data would be sent to this node again
		}
		p.window.Submit(&c.request)
		return c
	case kind == api.KindExport || kind == api.KindAskReplica: // not refused, because moves and backups have few in flight
		out = p.countReply(out)
	case kind == api.KindReceive || kind == api.KindPeek:
		ticket, admitted := p.replies.Admit()
		if !admitted {
			p.refused.Note(p.now())
			out.done(nil, busyError{flow.ErrSaturated})
			return api.Answered{}
		}
		done := out.done
		out.done = func(reply []byte, err error) {
			p.replies.Ended(ticket)
			done(reply, err)
		}
		out = p.countReply(out)
	}
	return p.start(out.payload, out.Depart(p.window.Transit(int64(len(out.payload))), p.now()), out.done, out.late)
}

func unordered(call api.Call) bool {
	switch c := call.(type) {
	case *api.Send:
		return c.Unordered
	case *api.Publish:
		return c.Unordered
	}
	return false
}

// countReply returns a request that reports its reply to the flow control.
func (p *path) countReply(out outgoing) outgoing {
	done, late := out.done, out.late
	out.done = func(reply []byte, err error) {
		if err == nil {
			p.replies.Arrived(len(reply))
		}
		done(reply, err)
	}
	out.late = func(reply []byte) {
		p.replies.Arrived(len(reply))
		late(reply)
	}
	return out
}

// queuedCall is a request that passes through the window of its path.
type queuedCall struct {
	outgoing
	path    *path
	request flow.Request

	mu        sync.Mutex
	sent      api.Pending // nil until the request has left the window
	cancelled bool
}

func (c *queuedCall) send(transit time.Duration) {
	sent := c.path.start(c.payload, c.Depart(transit, c.path.now()), c.done, c.late)
	c.mu.Lock()
	c.sent, c.payload = sent, nil
	cancelled := c.cancelled
	c.mu.Unlock()
	if cancelled {
		sent.Cancel()
	}
}

func (c *queuedCall) fail(err error) {
	switch {
	case errors.Is(err, flow.ErrSaturated):
		c.path.refused.Note(c.path.now())
		err = busyError{flow.ErrSaturated}
	case errors.Is(err, context.DeadlineExceeded):
		err = api.ErrExpired
	}
	c.done(nil, err)
}

// Cancel implements api.Pending.
func (c *queuedCall) Cancel() {
	c.mu.Lock()
	c.cancelled = true
	sent := c.sent
	c.mu.Unlock()
	if sent != nil {
		sent.Cancel()
		return
	}
	withdrawn := c.path.window.Withdraw(&c.request)
	if withdrawn {
		c.done(nil, context.Canceled)
	}
}
