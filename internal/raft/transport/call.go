package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/base/flow"
)

// UnreachableError means that a call was not sent, because there is no connection to its node. The call had no effect, and
// errors.Is(err, api.ErrDropped) holds.
type UnreachableError struct{ Node api.NodeID }

func (e *UnreachableError) Error() string { return peerID(e.Node) + " cannot be reached" }

// Unwrap tells callers who do not know this package that the call may be repeated.
func (e *UnreachableError) Unwrap() error { return api.ErrDropped }

// HandlerError is the error that the called node's Handler returned, as text.
type HandlerError struct {
	Node api.NodeID
	Text string
}

func (e *HandlerError) Error() string { return peerID(e.Node) + ": " + e.Text }

// calls holds one link's pending calls by id. A reply repeats the id of its call.
type calls struct {
	mu      sync.Mutex
	last    uint64
	pending map[uint64]*pendingCall

	draining bool // the peer is stopping, and no call may start; see drain.go
}

type pendingCall struct {
	l         *link
	id        uint64
	done      func([]byte, error)
	expires   time.Time    // zero: never
	late      func([]byte) // may be nil
	sent      atomic.Bool  // the writer has taken the request, so the peer may have received it
	cancelled atomic.Bool  // done was called; set under calls.mu
}

// start registers the call and queues the request, under one lock, so that a call is either failed with its
// connection or was never queued.
func (l *link) start(payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) (*pendingCall, error) {
	c := &l.calls
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining {
		return nil, &UnreachableError{l.to}
	}
	p := &pendingCall{l: l, id: c.last + 1, expires: expires, done: done, late: late}
	switch l.queue.push(item{typ: typeRequest, id: p.id, payload: payload, call: p}, len(payload)) {
	case pushFull:
		l.t.counters.Dropped.Add(1)
		return nil, fmt.Errorf("calls to %s: %w: %w", peerID(l.to), api.ErrBusy, flow.ErrSaturated)
	case pushShut:
		l.t.counters.Dropped.Add(1)
		return nil, &UnreachableError{l.to}
	}
	c.last = p.id
	c.pending[p.id] = p
	return p, nil
}

// Cancel implements api.Pending.
func (p *pendingCall) Cancel() { p.abort(context.Canceled) }

// abort ends the call and tells the peer that the caller no longer waits. The call stays in the table until the peer acknowledges
// the cancellation or a reply in flight arrives.
func (p *pendingCall) abort(why error) {
	if !p.l.calls.markCancelled(p) {
		return
	}
	p.l.queue.pushAlways(item{typ: typeCancel, id: p.id})
	p.done(nil, why)
}

// abortCalls aborts all pending calls with api.ErrUnknownOutcome.
func (l *link) abortCalls() {
	err := fmt.Errorf("%s does not answer: %w", peerID(l.to), api.ErrUnknownOutcome)
	l.calls.mu.Lock()
	waiting := slices.Collect(maps.Values(l.calls.pending))
	l.calls.mu.Unlock()
	for _, p := range waiting {
		p.abort(err)
	}
}

// markCancelled marks a call as cancelled. It returns false if the call has already ended.
func (c *calls) markCancelled(p *pendingCall) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.cancelled.Load() || c.pending[p.id] != p {
		return false
	}
	p.cancelled.Store(true)
	return true
}

// removeCall removes a call from the table and returns it, or nil if it is not there.
func (l *link) removeCall(id uint64) *pendingCall {
	c := &l.calls
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.pending[id]
	delete(c.pending, id)
	l.maybeConfirmDrainedLocked()
	return p
}

// failSent fails the calls that the peer may have received before the connection was lost.
func (l *link) failSent() {
	err := fmt.Errorf("connection to %s: %w", peerID(l.to), api.ErrUnknownOutcome)
	failAll(l.calls.takeSent(), err)
}

func (c *calls) takeSent() (taken []*pendingCall) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, p := range c.pending {
		if p.sent.Load() {
			delete(c.pending, id)
			taken = append(taken, p)
		}
	}
	return taken
}

// shut drops what waits to be sent, and refuses more until the queue is opened again.
func (l *link) shut() { failAll(l.drain(), &UnreachableError{l.to}) }

// drain shuts the queue, and removes and returns all pending calls.
func (l *link) drain() (taken []*pendingCall) {
	l.calls.mu.Lock()
	defer l.calls.mu.Unlock()
	l.t.counters.Dropped.Add(uint64(l.queue.close()))
	for id, p := range l.calls.pending {
		delete(l.calls.pending, id)
		taken = append(taken, p)
	}
	return taken
}

// failAll fails the calls. No lock may be held, because a callback may start another call.
func failAll(calls []*pendingCall, err error) {
	for _, p := range calls {
		if !p.cancelled.Load() {
			p.done(nil, err)
		}
	}
}

// handleReply hands a reply frame to its caller.
func (l *link) handleReply(h header, payload []byte) error {
	if len(payload) < 8 {
		return errFrameSize
	}
	id, body := binary.LittleEndian.Uint64(payload), payload[8:]
	if id == drainID {
		l.setDraining(true)
		return nil
	}
	p := l.removeCall(id)
	switch {
	case p == nil:
		return nil // the call was made on an earlier connection
	case p.cancelled.Load():
		if h.flags == replyOK && p.late != nil {
			p.late(body)
		}
	case h.flags == replyOK:
		p.done(body, nil)
	case h.flags == replyBusy:
		p.done(nil, fmt.Errorf("calls to %s: %w", peerID(l.to), api.ErrBusy))
	default:
		p.done(nil, &HandlerError{l.to, string(body)})
	}
	return nil
}

// server passes the calls that arrive on one connection to the Handler.
type server struct {
	t     *Transport
	from  api.NodeID
	queue *queue // replies

	mu      sync.Mutex
	running map[uint64]api.Pending // a nil value is a call that is being started; only the reader can see that state
	unsent  map[uint64]*unsentReply

	draining bool // the dialler was asked to stop calling; see drain.go
	drained  bool // it has confirmed that all its calls have ended
}

// unsentReply is a large reply that the writer has not reached yet. It is dropped if its caller cancels, or
// the connection ends.
type unsentReply struct {
	payload []byte
	call    api.Pending // nil while the call is being started
}

// errDuplicate means that a call id is already in use, which a correct peer never causes.
var errDuplicate = errors.New("the peer sent a request with the id of a request that is still in progress")

func (s *server) request(flags uint8, payload []byte) error {
	if len(payload) < 8 {
		return errFrameSize
	}
	id, body := binary.LittleEndian.Uint64(payload), payload[8:]
	var expires time.Time
	if flags&requestExpires != 0 {
		stamp, ok := expiry.ParseStamp(body[:min(len(body), expiry.StampSize)])
		if !ok {
			return errFrameSize
		}
		expires, body = stamp.Instant(s.t.stamps.origin), body[expiry.StampSize:]
	}
	switch err := s.register(id); err {
	case nil:
		s.t.counters.CallsServed.Add(1)
		s.started(id, s.t.cfg.Handler.Call(s.from, body, expires, func(reply []byte, err error) bool { return s.reply(id, reply, err) }))
	case api.ErrBusy:
		s.queue.pushAlways(item{typ: typeReply, flags: replyBusy, id: id})
	default:
		return err
	}
	s.queue.waitForRoom() // backpressure: stop reading from a peer that does not read its replies
	return nil
}

func (s *server) register(id uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.running[id]; known {
		return errDuplicate
	}
	if len(s.running) >= s.t.cfg.MaxCalls {
		return api.ErrBusy
	}
	s.running[id] = nil
	return nil
}

// started stores the call's cancellation handle, unless the call's reply has left already.
func (s *server) started(id uint64, p api.Pending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, runs := s.running[id]; runs {
		s.running[id] = p
	}
	if r := s.unsent[id]; r != nil {
		r.call = p
	}
}

// undoable is the api.Pending of a served call. CanUndo reports whether the handler undoes the call if its reply is not
// accepted. waitForRoom cannot limit the replies of calls that are already running, such as polls that wake together.
type undoable interface{ CanUndo() bool }

// reply queues the reply. It returns false if the caller no longer waits for it, or if the call must be undone.
func (s *server) reply(id uint64, reply []byte, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	call, wanted := s.running[id]
	if !wanted {
		return false
	}
	delete(s.running, id)
	if u, ok := call.(undoable); ok && len(reply) >= flow.MinDroppedReply && s.queue.full(len(reply)) && u.CanUndo() {
		s.queue.pushAlways(item{typ: typeReply, flags: replyBusy, id: id})
		return false
	}
	it := item{typ: typeReply, flags: replyOK, id: id, payload: reply}
	switch {
	case err != nil:
		it.flags, it.payload = replyFailed, []byte(err.Error())
	case len(reply) > maxFrame-8:
		it.flags, it.payload = replyFailed, []byte(errFrameSize.Error())
	case len(reply) >= flow.MinDroppedReply:
		it.server = s
	}
	queued := s.queue.pushUnbounded(it, len(it.payload))
	if queued && it.server != nil {
		s.unsent[id] = &unsentReply{reply, call}
	}
	return queued
}

// takeUnsent removes and returns an unsent reply, or nil. Either the writer or a cancellation gets it.
func (s *server) takeUnsent(id uint64) *unsentReply {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.unsent[id]
	delete(s.unsent, id)
	return r
}

// claim is called before a large reply is written. A dropped reply becomes the acknowledgement of the cancellation.
func (s *server) claim(it *item) {
	r := s.takeUnsent(it.id)
	if r == nil {
		it.flags, it.payload = replyFailed, nil
	}
}

// finish removes a running call and reports whether it was still running.
func (s *server) finish(id uint64) (p api.Pending, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, ok = s.running[id]
	delete(s.running, id)
	return p, ok
}

func (s *server) cancel(payload []byte) error {
	if len(payload) != 8 {
		return errFrameSize
	}
	id := binary.LittleEndian.Uint64(payload)
	if id == drainID {
		s.confirmDrained()
		return nil
	}
	if p, runs := s.finish(id); runs {
		p.Cancel()
		s.queue.pushAlways(item{typ: typeReply, flags: replyFailed, id: id})
	}
	r := s.takeUnsent(id)
	if r != nil {
		flow.ReportDropped(r.call, r.payload)
	}
	return nil
}

// stop cancels all calls, and drops the unsent replies. The reader must have ended.
func (s *server) stop() {
	s.mu.Lock()
	running, unsent := s.running, s.unsent
	s.running, s.unsent = nil, nil
	s.mu.Unlock()
	for _, p := range running {
		p.Cancel()
	}
	for _, r := range unsent {
		flow.ReportDropped(r.call, r.payload)
	}
}
