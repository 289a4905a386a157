package client

import (
	"context"
	"time"

	"github.com/opencmq/cmq/client/internal/link"
	"github.com/opencmq/cmq/client/internal/wire"
)

// StartSend, StartReceive and StartDelete are non-blocking versions of Send, ReceiveWith and Delete, for programs with many requests
// in flight. They pass the result to done, which is called exactly once. Over TCP a request then needs no goroutine of its own,
// which saves about half the processor time.
//
// done runs on the goroutine that reads the connection, or on another goroutine of the Client, and never inside the Start call.
// Nothing more is read from that connection until done returns. So done must not block: it must not wait for a long-held lock or a
// full channel, nor call a blocking method or Close. It may call the Start methods.
//
// The errors and the automatic retries are those of the blocking method. After Close the error is ErrClosed. When ctx ends, done
// gets its error at once, or after at most 200 ms for a receive over TCP. If the response has arrived before that, done gets the
// response.
//
// The Client does not limit the number of requests in flight; the caller must. A request that cannot be sent at once uses a
// goroutine until it is answered. That happens while there is no connection, while 4 MiB are waiting to be written, before a retry,
// and always over HTTP.
//
// An Observer's End is called just before done, on the same goroutine.
func (q *Queue) StartSend(ctx context.Context, body string, done func(id string, err error)) {
	if q.c.tcp == nil {
		startBackground(ctx, q.c, func(ctx context.Context) (string, error) { return q.Send(ctx, body) }, done)
		return
	}
	s := q.start(ctx, OpSend, 1, wire.Send, "SendMessage")
	s.sent = done
	s.call.Request.Body = body
	q.c.propagation.addToRequest(s.ctx, &s.send)
	s.send.repeatUnknown = q.c.repeatUnknown
	q.c.enterSession(destination{name: q.name}, &s.send)
	s.t.sending(&s.call.Request, &s.send)
	s.run()
}

// StartReceive is the non-blocking version of ReceiveWith; see StartSend.
func (q *Queue) StartReceive(ctx context.Context, o ReceiveOptions, done func(messages []Message, err error)) {
	if q.c.tcp == nil {
		startBackground(ctx, q.c, func(ctx context.Context) ([]Message, error) { return q.ReceiveWith(ctx, o) }, done)
		return
	}
	cmd, action := receiveCommand(o)
	s := q.start(ctx, OpReceive, 0, cmd, action)
	s.received, s.wait = done, extraTimeout(o.Wait)
	receiving(&s.call.Request, o)
	s.run()
}

// StartDelete is the non-blocking version of Delete; see StartSend.
func (q *Queue) StartDelete(ctx context.Context, handle string, done func(err error)) {
	if q.c.tcp == nil {
		startBackground(ctx, q.c, func(ctx context.Context) (struct{}, error) { return struct{}{}, q.Delete(ctx, handle) },
			func(_ struct{}, err error) { done(err) })
		return
	}
	s := q.start(ctx, OpSettle, 1, wire.Delete, "DeleteMessage")
	s.deleted = done
	h, err := parseHandle(s.action, handle)
	if err != nil {
		go s.end(err)
		return
	}
	s.call.Request.Handle = h
	s.run()
}

// startBackground runs a blocking call on a new goroutine and passes its result to done.
func startBackground[T any](ctx context.Context, c *Client, call func(ctx context.Context) (T, error), done func(T, error)) {
	began := c.background.run(ctx, func(inner context.Context) {
		v, err := call(inner)
		done(v, c.background.translateClose(ctx, err))
	})
	if !began {
		go done(*new(T), ErrClosed)
	}
}

// asyncCall is a non-blocking call over TCP. It is returned to a pool when it ends.
type asyncCall struct {
	t    *tcpCarrier
	call *link.Call
	conn *link.Conn // of the first attempt

	ctx    context.Context // the caller's context, as returned by the Observer
	op     observation
	action string
	wait   time.Duration // how much longer than the usual timeout the response may take

	send sendOptions // of a send

	// Exactly one of these callbacks is set.
	sent     func(id string, err error)
	received func(messages []Message, err error)
	deleted  func(err error)
}

func newAsyncCall(t *tcpCarrier) *asyncCall {
	s := &asyncCall{t: t, call: link.NewCall()}
	s.call.Done = s.answered
	return s
}

// start takes an asyncCall from the pool. The caller fills in the rest of its request.
func (q *Queue) start(ctx context.Context, kind OpKind, count int, cmd wire.Cmd, action string) *asyncCall {
	ctx, op := q.begin(ctx, kind, count)
	q.c.checks.noteUse(q.name)
	s := q.c.tcp.starts.Get().(*asyncCall)
	s.ctx, s.op, s.action = ctx, op, action
	s.call.Request.Cmd, s.call.Request.Name = cmd, q.name
	return s
}

// run sends the request at once if that is possible without blocking, and otherwise from a goroutine.
func (s *asyncCall) run() {
	t, r := s.t, &s.call.Request
	s.conn = t.pool.Ready(t.routes.cached(isPublish(r.Cmd), r.Name))
	if s.conn != nil && checkFrameSize(s.action, r) == nil && s.conn.Start(s.ctx, s.call, t.c.timeout+s.wait) {
		return
	}
	began := t.c.background.run(s.ctx, func(ctx context.Context) { s.endBackground(ctx, s.do(ctx)) })
	if !began {
		go s.end(ErrClosed)
	}
}

// answered is called by the connection with the outcome of the first attempt.
func (s *asyncCall) answered(_ *link.Call, err error) {
	t := s.t
	err = t.outcome(s.action, s.conn, s.call, err)
	if s.sent != nil && err == nil {
		t.c.noteOutcome(&s.send, nil)
	}
	again := t.c.mayRepeat(s.ctx, 0, err, onlyUnsent) || (s.sent != nil && err != nil && s.ctx.Err() == nil)
	if again && t.c.background.run(s.ctx, func(ctx context.Context) { s.endBackground(ctx, s.retry(ctx, err)) }) {
		return
	}
	s.end(err)
}

// retry makes the remaining attempts as blocking calls.
func (s *asyncCall) retry(ctx context.Context, err error) error {
	return s.t.c.repeatAfter(ctx, 0, err, onlyUnsent, func() error { return s.t.attempt(ctx, s.action, s.call, s.wait) })
}

// do makes the request as a blocking call.
func (s *asyncCall) do(ctx context.Context) error {
	return s.t.do(ctx, s.action, s.call, s.wait, onlyUnsent)
}

// endBackground ends a call whose blocking attempts have returned err. It may first repeat a send.
func (s *asyncCall) endBackground(ctx context.Context, err error) {
	if s.sent != nil {
		c, to := s.t.c, destination{name: s.call.Request.Name}
		try := func() error {
			s.t.sending(&s.call.Request, &s.send)
			return s.do(ctx)
		}
		err = c.concludeAttempt(to, &s.send, err, try)
		err = c.repeatSend(ctx, &s.send, err, func() error { return c.attemptSend(to, &s.send, try) })
	}
	s.end(s.t.c.background.translateClose(s.ctx, err))
}

// end passes the result to the callback. It returns s to the pool first, because the callback may start the next call.
func (s *asyncCall) end(err error) {
	ctx, op := s.ctx, s.op
	switch {
	case s.sent != nil:
		done := s.sent
		id, err := onlyID(s.action, s.call, err)
		err = s.t.c.advise(&s.send, err)
		s.send.endSession(false)
		s.put()
		op.endMessage(ctx, id, err)
		done(id, err)
	case s.received != nil:
		done := s.received
		messages, err := s.t.received(ctx, s.action, s.call, nil, err)
		s.put()
		op.received(ctx, messages, err)
		done(messages, err)
	default:
		done := s.deleted
		s.put()
		op.end(ctx, err)
		done(err)
	}
}

func (s *asyncCall) put() {
	*s = asyncCall{t: s.t, call: s.call}
	if resetCall(s.call) {
		s.t.starts.Put(s)
	}
}
