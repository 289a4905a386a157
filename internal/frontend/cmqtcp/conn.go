package cmqtcp

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/proxy"
)

// conn is one client connection. It has a reader goroutine and a writer goroutine.
type conn struct {
	server         *Server
	id             uint64 // unique in this process
	net            net.Conn
	reader         *frameReader
	out            outbox
	reads          frontend.Reader
	lastQuerySeqno int64 // sequence number of the last transaction query; guarded by out.mu

	countedAs netip.Addr // its address in connTracker; a PROXY header changes the remote address later

	// Only the reader uses these.
	caller        *frontend.Caller // nil unless logged in; replaced and never modified, because requests keep it
	failedLogins  int              // since the last successful login
	account       string           // the account whose connection quota it uses; empty if none
	memory        *frontend.Sender // for the copies of requests; see chargeTo
	envelope      envelope
	views         views
	groups        []joinGroup // see join
	queueName     string      // the last valid queue name, cached
	producer      uint64      // connection id for its prepared messages; 0 unless logged in
	deadlineSetAt time.Time   // when the read deadline was last set

	mu           sync.Mutex
	changed      sync.Cond // wakes the reader: a request ended, responses were written, or the connection is closing
	calls        requestList
	polls        requestList
	bytes        int // total size of the message bodies in calls
	closed       bool
	nextDeadline time.Time
	timer        *time.Timer

	refusing   atomic.Bool  // the server is stopping; see shutdown.go
	usedAt     time.Time    // when the reader last began to read, or Shutdown saw a call; guarded by mu
	draining   atomic.Bool  // no more frames are read; set under mu
	unanswered atomic.Int32 // requests that have ended but whose response is not yet in the outbox
}

func newConn(s *Server, id uint64, nc net.Conn) *conn {
	c := &conn{server: s, id: id, net: nc}
	c.changed.L = &c.mu
	c.calls.init()
	c.polls.init()
	c.out = outbox{batches: &s.batches, wake: make(chan struct{}, 1)}
	c.reader = newFrameReader(nc, &s.chunks, maxLoginFrame, c.refreshDeadline)
	return c
}

// maxLoginFrame is the largest frame accepted before login. A login needs only ids and a signature.
const maxLoginFrame = 4 << 10

// Backpressure limits of one connection. While one of them is reached, the reader reads no more frames.
const (
	maxCalls   = 8192     // requests in progress, other than long polls
	maxBytes   = 32 << 20 // message bodies of requests in progress
	maxWaiting = 4 << 20  // bytes of responses waiting to be written
)

// Hard limits of one connection. Long polls beyond maxPolls are refused; the value allows a client 100 queues with 31 polls each.
// The connection is closed when maxUnread bytes of responses are waiting, which open polls can cause even while the reader is
// paused.
const (
	maxPolls  = 4096
	maxUnread = 64 << 20
)

var (
	errTimeout       = errors.New("the cluster did not answer the client's request in time")
	errDrained       = errors.New("the server is stopping")
	errNotRead       = errors.New("the client does not read its responses")
	errTooManyLogins = errors.New("too many failed attempts to log in")
)

// serve runs the connection until it is closed.
func (c *conn) serve() {
	written := make(chan error, 1)
	go func() { written <- c.write() }()
	err := c.read()
	if err == errDrained {
		c.announceClose()
	}
	if err == errDrained || err == errTooManyLogins {
		c.out.end() // the writer first writes the queued responses
	} else {
		c.net.Close()
		c.close()
		c.discardOutbox()
	}
	<-written
	c.uncount()
	if err == errDrained {
		c.linger()
	}
	c.net.Close()
	c.close()
	c.discardOutbox()
	c.server.connClosed(c, err)
}

func (c *conn) discardOutbox() {
	b := c.out.discard()
	if b != nil {
		c.releaseUndelivered(b.deliveries)
		b.reset()
	}
}

// write runs the writer until the outbox ends. A write error closes the connection.
func (c *conn) write() error {
	err := c.out.run(c.net, c.releaseUndelivered, c.wake)
	if err != nil {
		c.abort() // the reader may be waiting for the outbox to shrink, which will not happen now
	}
	return err
}

// wake makes a waiting reader check its condition again.
func (c *conn) wake() {
	c.mu.Lock()
	c.changed.Signal()
	c.mu.Unlock()
}

// read handles frames until the connection ends or the server stops.
func (c *conn) read() (err error) {
	defer func() {
		if panicValue := recover(); panicValue != nil {
			c.server.config.Logger.Error("BUG: a frame of a TCP client made the server panic", "panic", panicValue, "stack", string(debug.Stack()))
			err = fmt.Errorf("BUG: %v", panicValue)
		}
		c.reader.releaseChunk()
		c.reader.releaseFrame()
	}()
	for {
		if err := c.waitForCapacity(); err != nil {
			return err
		}
		frame, owned, err := c.reader.next()
		if err == nil {
			err = c.handle(frame, owned)
		} else if err == errLong && c.caller != nil {
			err = c.refuseOversized()
		}
		c.envelope = envelope{} // an idle connection must not keep the frame alive
		c.reader.releaseFrame()
		if err != nil || !c.reader.buffered() {
			c.startJoined()
		}
		if err != nil {
			if c.draining.Load() {
				return c.waitForDrain()
			}
			return err
		}
	}
}

// waitForCapacity blocks while the connection is at a backpressure limit. It first starts the requests that wait to be joined,
// because they count against the limits and could otherwise never finish.
func (c *conn) waitForCapacity() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.closed && !c.draining.Load() && c.atCapacityLocked() {
		if len(c.groups) == 0 {
			c.changed.Wait()
			continue
		}
		c.mu.Unlock()
		c.startJoined()
		c.mu.Lock()
	}
	if c.closed {
		return net.ErrClosed
	}
	return nil
}

func (c *conn) atCapacityLocked() bool {
	if c.calls.n >= fewCalls && c.server.config.Memory.Copies.Exceeded() {
		return true
	}
	return c.calls.n >= maxCalls || c.bytes >= maxBytes || c.out.waiting() >= maxWaiting
}

// refreshDeadline extends the read deadline, unless it was set recently. Before login, the deadline set at accept is never extended.
func (c *conn) refreshDeadline() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining.Load() {
		return errDrained
	}
	now, idle := time.Now(), c.server.config.IdleTimeout
	c.usedAt = now
	if c.caller == nil || now.Sub(c.deadlineSetAt) < idle/4 {
		return nil
	}
	c.deadlineSetAt = now
	return c.net.SetReadDeadline(now.Add(idle))
}

// endRevokedPolls ends the long polls whose key or permissions have changed. The connection stays open, so that responses in transit
// arrive, and the client learns of the change with its next request.
func (c *conn) endRevokedPolls() {
	var over []*request
	c.mu.Lock()
	for _, r := range c.polls.all() {
		if r.caller.Principal.Ended() && c.endLocked(r) {
			over = append(over, r)
		}
	}
	c.mu.Unlock()
	for _, r := range over {
		r.expired()
	}
}

// drain starts a graceful close. It stops the reader and ends the long polls; other requests in progress are still answered.
func (c *conn) drain() {
	c.mu.Lock()
	c.draining.Store(true)
	c.net.SetReadDeadline(time.Unix(1, 0))
	c.mu.Unlock()
	c.endPolls()
}

// endPolls ends all long polls.
func (c *conn) endPolls() {
	c.mu.Lock()
	polls := c.polls.all()
	for _, r := range polls {
		c.endLocked(r)
	}
	c.changed.Signal()
	c.mu.Unlock()
	for _, r := range polls {
		r.expired()
	}
}

// waitForDrain waits until all requests in progress are answered. It has no timeout of its own: Shutdown aborts the connection when
// its context ends.
func (c *conn) waitForDrain() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.closed && c.calls.n+c.polls.n+int(c.unanswered.Load()) > 0 {
		c.changed.Wait()
	}
	if c.closed {
		return net.ErrClosed
	}
	return errDrained
}

// abort closes the connection from a goroutine other than the reader. The reader then cleans up.
func (c *conn) abort() {
	c.net.Close()
	c.mu.Lock()
	c.closed = true
	c.changed.Signal()
	c.mu.Unlock()
}

// closeGrace is how long requests may continue after their connection has closed.
const closeGrace = time.Second

// close ends all requests in progress, since no client will read their responses. Receives are cancelled at once. Other requests get
// closeGrace to complete, because a client that closes right after its last frame expects that frame to be executed. One-way
// requests are not cancelled.
func (c *conn) close() {
	c.mu.Lock()
	c.closed = true
	requests := append(c.calls.all(), c.polls.all()...)
	for _, r := range requests {
		var kept frontend.Reservation
		if r.size > 0 && r.pending != nil { // the Backend has the bodies until it answers
			kept, r.reserved = r.reserved, kept
		}
		c.endLocked(r)
		r.reserved = kept
	}
	if c.timer != nil {
		c.timer.Stop()
	}
	c.mu.Unlock()
	var later []api.Pending
	for _, r := range requests {
		switch {
		case r.pending == nil || r.oneWay:
		case r.poll != nil:
			r.pending.Cancel()
		default:
			later = append(later, r.pending)
		}
	}
	if len(later) > 0 {
		time.AfterFunc(closeGrace, func() {
			for _, p := range later {
				p.Cancel()
			}
		})
	}
}

// handle processes one frame. owned tells whether the frame's memory may be kept. An error closes the connection.
func (c *conn) handle(frame []byte, owned bool) error {
	e := &c.envelope
	if err := e.parse(frame); err != nil {
		return err
	}
	if e.cmd != cmdSend && e.cmd != cmdReceive && e.cmd != cmdDelete {
		c.startJoined()
	}
	switch {
	case c.refusing.Load():
		c.respond(head{e.seqno, e.cmd, resultNotAuthorized, textStopping, nil})
		return nil
	case e.cmd == cmdAuth:
		return c.auth()
	case !c.refreshCaller():
		c.forgetProducer()
		c.respond(c.counted(0, head{e.seqno, e.cmd, resultNotAuthorized, textNotAuthorized, nil}))
		return nil
	case e.cmd == cmdHeartbeat:
		c.respond(head{seqno: e.seqno, cmd: e.cmd})
		return nil
	}
	if excess := c.takeQuota(); excess != nil {
		if e.oneWay == 0 {
			c.recordExcess(excess)
			c.respondLater(c.counted(0, refusal(e.seqno, e.cmd, excess.Refusal())), excess.Hold)
			return nil
		}
		c.wait(excess.Hold) // a one-way client would not see a refusal, so it is slowed down instead
	}
	switch e.cmd {
	case cmdSend, cmdBatchSend:
		c.send(owned)
		c.views.send = sendView{} // the connection must not keep the bodies alive
	case cmdReceive, cmdBatchReceive:
		c.receive()
	case cmdDelete, cmdBatchDelete:
		c.delete()
	case cmdPublish, cmdBatchPublish:
		c.publish(owned)
	case cmdConfirm:
		c.confirm()
	case cmdChangeVisibility:
		c.changeVisibility()
	case cmdStopWaiting:
		c.stopWaiting()
	case cmdOpenSession:
		c.openSession()
	case cmdDeadLetter:
		c.deadLetter()
	default:
		c.respond(c.counted(0, refusal(e.seqno, e.cmd, api.ErrAction(strconv.Itoa(int(e.cmd))))))
	}
	return nil
}

// refreshCaller checks that the key used at login is still valid, and updates the caller's permissions. It returns false if the
// connection is not logged in.
func (c *conn) refreshCaller() bool {
	if c.caller == nil {
		return false
	}
	switch principal := c.server.verifier.Renew(c.caller.Principal); principal {
	case nil:
		c.caller = nil
		return false
	case c.caller.Principal:
	default:
		c.caller = &frontend.Caller{Principal: principal, RemoteAddr: proxy.RemoteAddr(c.net), Plaintext: frontend.IsPlaintext(c.net), Audit: c.server.config.Audit}
	}
	return true
}

// newRequest creates the request for the current frame.
func (c *conn) newRequest(action frontend.Action) *request {
	e := &c.envelope
	return &request{c: c, caller: c.caller, seqno: e.seqno, cmd: e.cmd, oneWay: e.oneWay != 0, action: action, deadline: c.reader.now.Add(c.server.config.CallTimeout)}
}

// body decodes the body of the current frame into v.
func (c *conn) body(num protowire.Number, name string, v view) *api.Error {
	found, err := c.envelope.read(num, v)
	switch {
	case err != nil:
		return api.ErrParameters
	case !found:
		return api.ErrParameterMissing(name)
	}
	return nil
}

// authorizeQueue validates the queue name and authorizes the request. A client uses few queues, so the connection caches the last
// valid name.
func (r *request) authorizeQueue(name []byte, given bool) *api.Error {
	c := r.c
	switch {
	case !given:
		return api.ErrParameterMissing("queue_name")
	case c.queueName != "" && string(name) == c.queueName:
	case !api.ValidQueueName(name):
		return api.ErrQueueName
	default:
		c.queueName = string(name)
	}
	return r.authorize(c.queueName)
}

// authorize checks the permission and the quotas for the request on the named queue or topic, and sets r.target.
func (r *request) authorize(name string) *api.Error {
	target, denied := r.c.server.config.Backend.Authorize(r.caller, r.action, name, "")
	if denied != nil {
		return denied.Refusal()
	}
	r.target = target
	if r.action.Settles() {
		return nil
	}
	if excess := r.c.server.config.Quotas.TakeForQueue(r.caller.Principal.Account(), name); excess != nil {
		if !r.oneWay {
			r.refusalDelay = excess.Hold
			return excess.Refusal()
		}
		r.c.wait(excess.Hold)
	}
	if r.action.Sends() {
		return r.c.server.config.Quotas.CheckBacklog(target.Account())
	}
	return nil
}

// respond queues a response without a body.
func (c *conn) respond(h head) {
	if b := c.out.lock(); b != nil {
		b.empty(h)
	}
	c.unlockOutbox()
}

// unlockOutbox unlocks the outbox after frames were added. It closes the connection if too many bytes are waiting.
func (c *conn) unlockOutbox() {
	if c.out.unlock() > maxUnread {
		c.server.config.Logger.Debug("a connection is closed", "remote", c.net.RemoteAddr(), "error", errNotRead)
		c.net.Close()
	}
}

// releaseUndelivered releases the messages whose responses could not be written to the client.
func (c *conn) releaseUndelivered(list []delivered) {
	for i := range list {
		c.releaseMessages(list[i].from, list[i].handles)
	}
}

// releaseMessages undoes a receive on behalf of the client.
func (c *conn) releaseMessages(from frontend.Target, deliveries []api.Handle) {
	api.ReleaseDeliveries(deliveries, func(call api.Call, done func(*api.Reply, error)) { c.server.config.Backend.Start(from, call, done) },
		func(err error) { c.server.logFailure(frontend.ReceiveMessage, err) })
}
