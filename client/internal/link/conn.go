package link

import (
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

const (
	// maxPending limits the bytes of frames that wait to be written. Above it, Do blocks and Start returns false.
	maxPending = 4 << 20
	// maxKeptBuffer is the largest write buffer that is kept for reuse. It fits 1,000 messages of up to 2 KiB.
	maxKeptBuffer = 2 << 20
	// checkInterval is how often deadlines are checked while calls are in flight. A call may exceed its timeout by this much.
	checkInterval = 100 * time.Millisecond
	// cancelGrace is how long the client waits for the response to a receive after it has sent StopWaiting.
	cancelGrace = 200 * time.Millisecond
	// heartbeatInterval is the longest time for which a connection is idle, as in the published SDK. Servers close idle connections
	// after a minute or more.
	heartbeatInterval = 3 * time.Second
	// maxSilence is how long a server that answers heartbeats may be silent before it is considered dead.
	maxSilence = 4 * heartbeatInterval
	// While calls are in flight and the pool has other addresses, a server that has been silent for probeAfter is probed with a
	// heartbeat. The connection fails if the server has not answered within probeTimeout and another server has.
	probeAfter   = 500 * time.Millisecond
	probeTimeout = 500 * time.Millisecond
)

// Conn is one TCP connection with any number of calls in flight. It is safe for concurrent use.
type Conn struct {
	SecretID string // of the login; set before the pool hands out the connection

	addr          string
	nc            net.Conn
	created       time.Time
	onQuery       func(c *Conn, queue string, id uint64)
	otherResponds func() bool // reports whether another address answers, and probes if not; nil: there is no other

	mu                sync.Mutex
	out               []byte           // frames that the writer has not taken yet
	calls             map[int64]*Call  // calls in flight, by sequence number
	abandonedReceives map[int64]string // queue names of abandoned receives, by sequence number, until they are answered
	seq               int64            // the last sequence number used
	queued            uint64           // total bytes ever appended to out
	wakeupPending     bool             // wakeup has a value, or the writer is about to take out
	admission         admissionQueue   // callers that wait for space in out
	retired           bool             // no new calls; close when the last one is answered
	err               error            // if not nil, the connection has failed
	timer             *time.Timer      // runs tick
	fast              bool             // the timer is set to checkInterval, and not to heartbeatInterval
	lastHeartbeat     time.Duration    // when the last heartbeat was sent, since created
	probedAt          time.Duration    // when the current probe began; 0: no probe
	checkedAt         time.Duration    // when hangs last ran
	watches           watches          // the contexts of started calls

	wakeup  chan struct{} // wakes the writer
	failed  chan struct{} // closed when err is set
	ended   chan struct{} // closed after that, when all calls have finished
	running atomic.Int32  // how many of the reader and the writer are still running

	written           atomic.Uint64 // total bytes that the socket has accepted
	lastWrite         atomic.Int64  // time of the last write, in nanoseconds since created
	lastRead          atomic.Int64  // time of the last read, in nanoseconds since created
	loginAnswered     atomic.Bool   // before that, a refused heartbeat means nothing
	answersHeartbeats atomic.Bool   // the server has answered a heartbeat
	ending            atomic.Bool   // err or retired is set; lets Usable work without the lock
}

// newConn starts the reader and the writer on nc. The connection is not authenticated yet.
func newConn(addr string, nc net.Conn, onQuery func(c *Conn, queue string, id uint64), otherResponds func() bool) *Conn {
	c := &Conn{addr: addr, nc: nc, created: time.Now(), onQuery: onQuery, otherResponds: otherResponds, calls: make(map[int64]*Call),
		wakeup: make(chan struct{}, 1), failed: make(chan struct{}), ended: make(chan struct{})}
	c.mu.Lock()
	c.timer = time.AfterFunc(heartbeatInterval, c.tick)
	c.mu.Unlock()
	c.running.Store(2)
	go c.write()
	go c.read()
	return c
}

// Addr returns the address that was dialled.
func (c *Conn) Addr() string { return c.addr }

// Ended returns a channel that is closed when the connection has ended and all its calls have finished.
func (c *Conn) Ended() <-chan struct{} { return c.ended }

// Usable reports whether new calls may be made.
func (c *Conn) Usable() bool {
	return !c.ending.Load()
}

// Close ends the connection. Calls in flight fail.
func (c *Conn) Close() {
	c.fail(ErrClosed)
	<-c.ended
}

// Do sends the request of call and waits for its response, at most for timeout, which is checked every checkInterval. Any error is
// an *Error. Without an error, call.Answer may still hold a rejection by the server.
func (c *Conn) Do(ctx context.Context, call *Call, timeout time.Duration) error {
	if err := c.enqueue(ctx, call, timeout); err != nil {
		return &Error{Addr: c.addr, Err: err}
	}
	if ctx.Done() == nil { // a plain channel receive costs half as much as a select
		<-call.done
		return call.err
	}
	select {
	case <-call.done:
		return call.err
	case <-ctx.Done():
		return c.abandon(ctx, call)
	}
}

// abandon gives up a call whose context has ended. If the response arrives at the same moment, the call succeeds.
//
// For a receive it first sends StopWaiting and briefly waits for the response, because messages in that response would otherwise be
// locked without a consumer.
func (c *Conn) abandon(ctx context.Context, call *Call) error {
	if r := &call.Request; (r.Cmd == wire.Receive || r.Cmd == wire.BatchReceive) && c.post(wire.Request{Cmd: wire.StopWaiting, Waiting: r.Seq}) {
		late := time.NewTimer(cancelGrace)
		defer late.Stop()
		select {
		case <-call.done:
			return call.err
		case <-late.C:
		}
	}
	if !c.forget(call) {
		<-call.done
		return call.err
	}
	return &Error{Addr: c.addr, Sent: true, Err: ctx.Err()}
}

// post sends a frame without waiting for a response. It returns false if the connection has failed.
func (c *Conn) post(r wire.Request) bool {
	c.mu.Lock()
	if c.err != nil {
		c.mu.Unlock()
		return false
	}
	c.seq++
	r.Seq = c.seq
	wake := c.appendLocked(&r)
	c.mu.Unlock()
	if wake {
		c.wakeup <- struct{}{}
	}
	return true
}

// enqueue appends the call's frame and wakes the writer. It blocks while maxPending is reached.
func (c *Conn) enqueue(ctx context.Context, call *Call, timeout time.Duration) error {
	call.started = false
	c.mu.Lock()
	if c.err == nil && !c.retired && c.pendingLocked() >= maxPending {
		if err := c.awaitAdmissionLocked(ctx, sizeOf(&call.Request), timeout); err != nil {
			c.mu.Unlock()
			return err
		}
	}
	if c.err != nil || c.retired {
		err := c.err
		if c.retired {
			err = ErrRetired
		}
		c.admitLocked() // the other waiters must learn of the error too
		c.mu.Unlock()
		return err
	}
	c.seq++
	wake := c.beginLocked(call, c.seq, timeout)
	c.mu.Unlock()
	if wake {
		c.wakeup <- struct{}{}
	}
	return nil
}

// beginLocked registers a call and appends its frame. It reports whether the caller must wake the writer.
func (c *Conn) beginLocked(call *Call, seq int64, timeout time.Duration) (wake bool) {
	call.Request.Seq, call.err = seq, nil
	call.begun = time.Since(c.created)
	call.deadline = call.begun + timeout
	c.calls[seq] = call
	if !c.fast {
		c.fast = true
		c.timer.Reset(checkInterval)
	}
	wake = c.appendLocked(&call.Request)
	call.end = c.queued
	return wake
}

// appendLocked appends a frame, and reports whether the caller must wake the writer.
func (c *Conn) appendLocked(r *wire.Request) (wake bool) {
	before := len(c.out)
	c.out = wire.Append(c.out, r)
	c.queued += uint64(len(c.out) - before)
	wake = !c.wakeupPending
	c.wakeupPending = true
	return wake
}

// forget unregisters a call, and reports whether it was still in flight. If not, call.done has a value or is about to get one.
func (c *Conn) forget(call *Call) bool {
	c.mu.Lock()
	mine := c.calls[call.Request.Seq] == call
	if mine {
		delete(c.calls, call.Request.Seq)
		c.noteAbandonedLocked(&call.Request)
	}
	done := c.doneLocked()
	c.mu.Unlock()
	if done {
		c.fail(ErrNotAuthorized)
	}
	return mine
}

// takeLocked unregisters and returns the call with this sequence number, or returns nil. The caller must finish the call.
func (c *Conn) takeLocked(seq int64) *Call {
	call := c.calls[seq]
	if call != nil {
		delete(c.calls, seq)
		c.watches.leave(call)
	}
	return call
}

// doneLocked reports whether a retired connection has nothing left to do.
func (c *Conn) doneLocked() bool { return c.retired && len(c.calls) == 0 }

// write is the writer goroutine. It takes all pending frames and writes them with one system call.
func (c *Conn) write() {
	defer c.goroutineDone()
	var spare []byte
	for {
		select {
		case <-c.wakeup:
		case <-c.failed:
			return
		}
		// Callers that are about to run append their frames first; one system call then serves them all.
		runtime.Gosched()
		frames := c.take(spare)
		n, err := c.nc.Write(frames)
		c.written.Add(uint64(n))
		if err != nil {
			c.fail(err)
			return
		}
		c.lastWrite.Store(int64(time.Since(c.created)))
		spare = frames
		if cap(spare) > maxKeptBuffer {
			spare = nil
		}
	}
}

// take returns the pending frames, and leaves spare as the new, empty buffer.
func (c *Conn) take(spare []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	frames := c.out
	c.out, c.wakeupPending = spare[:0], false
	c.admitLocked()
	return frames
}

// tick checks deadlines and the server's silence. It runs every checkInterval while calls are in flight, and otherwise every
// heartbeatInterval.
func (c *Conn) tick() {
	if c.otherResponds != nil && c.hangs() && c.otherResponds() {
		c.fail(ErrSilent)
		return
	}
	late, fatal, due := c.checkDeadlines()
	for _, call := range late {
		// The frame may still be in the buffer and be sent later, so the outcome is unknown.
		call.err = &Error{Addr: c.addr, Sent: true, Err: ErrTimeout}
		call.finish()
	}
	if fatal != nil {
		c.fail(fatal)
	} else if due {
		c.wakeup <- struct{}{}
	}
}

// hangs reports whether calls are waiting for a server that has not answered a probe within probeTimeout. It sends the probe when
// one is due.
func (c *Conn) hangs() bool {
	c.mu.Lock()
	now := time.Since(c.created)
	slept := now-c.checkedAt > 3*checkInterval // this process was paused, and could not read in that time
	c.checkedAt = now
	if len(c.calls) == 0 || c.quiet() < probeAfter {
		c.probedAt = 0
		c.mu.Unlock()
		return false
	}
	if c.probedAt != 0 && !slept {
		defer c.mu.Unlock()
		return now-c.probedAt >= probeTimeout
	}
	c.probedAt = now
	c.mu.Unlock()
	c.sendProbe()
	c.otherResponds() // probe the other addresses now, so that their answers are there in time
	return false
}

// quiet returns the time since the last read from the server.
func (c *Conn) quiet() time.Duration { return time.Since(c.created) - time.Duration(c.lastRead.Load()) }

// sendProbe sends a heartbeat to get a response, unless one was sent within probeAfter.
func (c *Conn) sendProbe() {
	c.mu.Lock()
	now := time.Since(c.created)
	recent := c.lastHeartbeat > 0 && now-c.lastHeartbeat < probeAfter
	if !recent {
		c.lastHeartbeat = now
	}
	c.mu.Unlock()
	if !recent {
		c.post(wire.Request{Cmd: wire.Heartbeat})
	}
}

// checkDeadlines unregisters and returns the calls that have timed out, and resets the timer. If fatal is set, the caller must fail
// the connection. If due is set, a heartbeat was appended and the caller must wake the writer.
func (c *Conn) checkDeadlines() (late []*Call, fatal error, due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return nil, nil, false
	}
	now := time.Since(c.created)
	if c.isDeadLocked(now) {
		return nil, ErrSilent, false // failing the connection tells each call exactly whether it was sent
	}
	for seq, call := range c.calls {
		if call.deadline <= now {
			late = append(late, c.takeLocked(seq))
			c.noteAbandonedLocked(&call.Request)
		}
	}
	if c.doneLocked() {
		return late, ErrNotAuthorized, false
	}
	const about = heartbeatInterval - checkInterval
	quiet := now - time.Duration(min(c.lastRead.Load(), c.lastWrite.Load()))
	if quiet >= about && now-c.lastHeartbeat >= about {
		c.lastHeartbeat = now
		c.seq++
		due = c.appendLocked(&wire.Request{Seq: c.seq, Cmd: wire.Heartbeat})
	}
	next := heartbeatInterval
	c.fast = len(c.calls) > 0
	if c.fast {
		next = checkInterval
	}
	c.timer.Reset(next)
	return late, nil, due
}

// isDeadLocked reports whether the server is considered dead. A server that answers heartbeats is dead after maxSilence. Any other
// server is dead only if a call has timed out and nothing was read since that call began.
func (c *Conn) isDeadLocked(now time.Duration) bool {
	lastRead := time.Duration(c.lastRead.Load())
	if c.answersHeartbeats.Load() {
		return now-lastRead > maxSilence
	}
	for _, call := range c.calls {
		if call.deadline <= now && lastRead <= call.begun {
			return true
		}
	}
	return false
}

// timestampReader reads from the socket and records the time of the last read.
type timestampReader struct{ c *Conn }

func (l timestampReader) Read(p []byte) (int, error) {
	n, err := l.c.nc.Read(p)
	l.c.lastRead.Store(int64(time.Since(l.c.created)))
	return n, err
}

// read is the reader goroutine. It passes each response to the call with the same sequence number.
func (c *Conn) read() {
	defer c.goroutineDone()
	frames := wire.NewReader(timestampReader{c})
	for {
		body, err := frames.Next()
		if err == nil {
			err = c.answer(body)
		}
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = ErrEnded
			}
			c.fail(err)
			c.preferAlert(err)
			return
		}
	}
}

// preferAlert makes a TLS alert of the server the reason why the connection failed. The writer may have failed
// first, but only as a consequence.
func (c *Conn) preferAlert(err error) {
	if op := new(net.OpError); errors.As(err, &op) && op.Op == "remote error" {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.err = err
	}
}

// answer dispatches one frame. An error means that the connection must be closed.
func (c *Conn) answer(body []byte) error {
	seq, cmd, err := wire.Head(body)
	switch {
	case err != nil:
		return err
	case cmd == wire.Query:
		return c.query(body)
	case cmd == wire.Heartbeat && seq == lastFrameSeq && isLastFrame(body):
		return ErrDrained
	case cmd == wire.Heartbeat:
		c.answersHeartbeats.Store(true)
		c.heartbeatAnswered(seq)
		return c.checkLogin(body)
	case cmd == wire.Auth:
		c.loginAnswered.Store(true)
	}
	c.mu.Lock()
	call := c.takeLocked(seq)
	done := c.doneLocked()
	queue, missed := c.abandonedReceives[seq]
	delete(c.abandonedReceives, seq)
	c.mu.Unlock()
	if call == nil { // the call has timed out or was abandoned
		if missed {
			return c.releaseMessages(queue, body)
		}
		return nil
	}
	if err = call.Answer.Decode(body); err != nil {
		call.err = &Error{Addr: c.addr, Sent: true, Err: err}
	} else if call.Answer.Result == wire.NotAuthorized {
		call.err = &Error{Addr: c.addr, Err: ErrNotAuthorized}
		done = c.retire()
	}
	call.finish()
	if done && err == nil {
		return ErrNotAuthorized
	}
	return err
}

// lastFrameSeq is the sequence number of the frame with which a server announces that it closes the connection. No
// request has this number.
const lastFrameSeq = 0

// isLastFrame reports whether a response to a heartbeat with lastFrameSeq announces the close.
func isLastFrame(body []byte) bool {
	var answer wire.Answer
	err := answer.Decode(body)
	return err == nil && answer.Result == wire.NotAuthorized
}

// checkLogin retires the connection if the answer to a heartbeat says that its login has ended. An idle producer would
// otherwise keep a connection that gets no more queries.
func (c *Conn) checkLogin(body []byte) error {
	var answer wire.Answer
	err := answer.Decode(body)
	if err != nil || answer.Result != wire.NotAuthorized || !c.loginAnswered.Load() {
		return nil
	}
	idle := c.retire()
	if idle {
		return ErrNotAuthorized
	}
	return nil
}

// heartbeatAnswered finishes the call that waits for this heartbeat, if there is one.
func (c *Conn) heartbeatAnswered(seq int64) {
	c.mu.Lock()
	call := c.calls[seq]
	waits := call != nil && call.Request.Cmd == wire.Heartbeat
	if waits {
		c.takeLocked(seq)
	}
	done := c.doneLocked()
	c.mu.Unlock()
	if waits {
		call.finish()
	}
	if done {
		c.fail(ErrNotAuthorized)
	}
}

// noteAbandonedLocked remembers an abandoned receive, so that messages in a late response can be released.
func (c *Conn) noteAbandonedLocked(r *wire.Request) {
	if r.Cmd != wire.Receive && r.Cmd != wire.BatchReceive {
		return
	}
	if c.abandonedReceives == nil {
		c.abandonedReceives = make(map[int64]string)
	}
	c.abandonedReceives[r.Seq] = r.Name
}

// releaseMessages releases the messages in the late response to an abandoned receive. It does not wait for the result.
func (c *Conn) releaseMessages(queue string, body []byte) error {
	var late wire.Answer
	if err := late.Decode(body); err != nil || len(late.Messages) == 0 {
		return err
	}
	undo := wire.Request{Cmd: wire.ChangeVisibility, Name: queue, Uncounted: true}
	for i := range late.Messages {
		undo.Handles = append(undo.Handles, late.Messages[i].Handle)
	}
	c.post(undo)
	return nil
}

// query passes the server's query about a prepared message to onQuery.
func (c *Conn) query(body []byte) error {
	var a wire.Answer
	if err := a.Decode(body); err != nil {
		return err
	}
	if c.onQuery != nil {
		c.onQuery(c, a.Query.Name, a.Query.ID)
	}
	return nil
}

// retire rejects new calls but lets the calls in flight finish. It reports whether there are none.
func (c *Conn) retire() (done bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retired = true
	c.ending.Store(true)
	return c.doneLocked()
}

// fail ends the connection. Only the first error is kept.
func (c *Conn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = err
		c.ending.Store(true)
		c.timer.Stop()
		close(c.failed)
		c.nc.Close()
	}
}

// goroutineDone is called when the reader or the writer exits. After both have exited, the count of written bytes is final, and it
// fails the calls in flight. A call whose frame was not written completely was certainly not executed. Neither was
// one that the server has left unanswered before its last frame.
func (c *Conn) goroutineDone() {
	if c.running.Add(-1) > 0 {
		return
	}
	c.mu.Lock()
	left, err := c.calls, c.err
	for _, call := range left {
		c.watches.leave(call)
	}
	c.calls = nil
	c.mu.Unlock()
	for _, call := range left {
		call.err = &Error{Addr: c.addr, Sent: err != ErrDrained && call.end <= c.written.Load(), Err: err}
		call.finish()
	}
	close(c.ended)
}
