package client

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client/internal/link"
	"github.com/opencmq/cmq/client/internal/wire"
)

// tcpSettings are the options of the TCP protocol.
type tcpSettings struct {
	wanted      bool // WithTCP
	connections int
	clientID    string
	dial        func(ctx context.Context, addr string) (net.Conn, error)
	checkers    map[string]queueChecker
	useTLS      bool        // endpoints are tcps://
	tls         *tls.Config // nil: the default
	ca          *caFile     // nil without WithCAFile
}

// WithTCP sends the actions on messages over TCP even if all endpoints are HTTP endpoints. The Client asks the service for the TCP
// addresses of each queue. An endpoint tcp://HOST:PORT implies this option.
func WithTCP() Option {
	return func(c *Client) error { c.settings.wanted = true; return nil }
}

// WithConnections sets the number of TCP connections to each address. Calls use them round-robin. The default is 1, and one
// connection carries any number of concurrent calls; more connections help when one processor core is not enough.
func WithConnections(n int) Option {
	return func(c *Client) error {
		if n < 1 || n > 1024 {
			return fmt.Errorf("%d connections: from 1 to 1024 are possible", n)
		}
		c.settings.connections = n
		return nil
	}
}

// WithClientID sets the client id that TCP connections send when they authenticate. The default is this machine's address with a
// random suffix, which distinguishes clients in the server's lists.
func WithClientID(id string) Option {
	return func(c *Client) error { c.settings.clientID = id; return nil }
}

// WithDialer replaces the function that opens TCP connections, for example to connect through a proxy or a TLS terminator.
func WithDialer(dial func(ctx context.Context, addr string) (net.Conn, error)) Option {
	return func(c *Client) error { c.settings.dial = dial; return nil }
}

// tcpCarrier is the carrier for the TCP protocol.
type tcpCarrier struct {
	c            *Client
	pool         *link.Pool
	calls        sync.Pool // *link.Call
	starts       sync.Pool // of *asyncCall
	requests     atomic.Uint64
	routes       routes
	checks       checks
	batchLimited atomic.Bool // the service accepts at most MaxBatch per request
}

func newTCPCarrier(c *Client) *tcpCarrier {
	t := &tcpCarrier{c: c}
	t.calls.New = func() any { return link.NewCall() }
	t.starts.New = func() any { return newAsyncCall(t) }
	id := c.settings.clientID
	suffix := "@go-" + strconv.FormatUint(rand.Uint64(), 36)
	dial := c.settings.dial
	if dial == nil {
		d := &net.Dialer{KeepAlive: -1} // heartbeats replace TCP keep-alives
		dial = func(ctx context.Context, addr string) (net.Conn, error) { return d.DialContext(ctx, "tcp", addr) }
	}
	if len(c.tcpAddrs) == 0 { // discovered TCP addresses use TLS if all HTTP endpoints do
		c.settings.useTLS = !slices.ContainsFunc(c.addresses, func(a httpAddress) bool { return !a.TLS })
	}
	if c.settings.useTLS {
		dial = dialTLS(dial, c.settings.tls, c.settings.ca, c.tcpAddrs)
	}
	t.checks.init(t)
	t.pool = link.NewPool(link.Options{
		Dial:        dial,
		Timeout:     c.timeout,
		Connections: max(c.settings.connections, 1),
		OnQuery:     t.checks.onQuery,
		OnState:     t.state,
		Credentials: func(ctx context.Context, nc net.Conn) (wire.Credentials, error) {
			if id != "" {
				return c.login(ctx, id)
			}
			host, _, err := net.SplitHostPort(nc.LocalAddr().String())
			if err != nil {
				host = nc.LocalAddr().String()
			}
			return c.login(ctx, host+suffix)
		},
	})
	t.routes.init(t)
	return t
}

// dialTLS wraps a dial function so that its connections use TLS. configured has the addresses that the program has
// given; the service has named all others.
func dialTLS(
	dial func(context.Context, string) (net.Conn, error), config *tls.Config, ca *caFile, configured []string,
) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		cfg := new(tls.Config)
		if config != nil {
			cfg = config.Clone()
		}
		if ca != nil {
			cfg.RootCAs = ca.current()
		}
		checksAdvertisedHost := cfg.ServerName == "" && !slices.Contains(configured, addr)
		if host, _, err := net.SplitHostPort(addr); err == nil && cfg.ServerName == "" {
			cfg.ServerName = host
		}
		tlsConn := tls.Client(&alertConn{Conn: conn}, cfg)
		if err := tlsConn.HandshakeContext(ctx); err != nil {
			conn.Close()
			if wrong, ok := errors.AsType[x509.HostnameError](err); ok && checksAdvertisedHost {
				return nil, &HandshakeError{explainAdvertisedHost(wrong), err}
			}
			return nil, tlsDiagnosis{cfg}.explainDialError(err, "tcp://")
		}
		return tlsConn, nil
	}
}

// login signs the client id and the secret id. The protocol has no timestamp or nonce in this signature.
func (c *Client) login(ctx context.Context, clientID string) (wire.Credentials, error) {
	key, err := c.Credentials(ctx)
	if err != nil {
		return wire.Credentials{}, err
	}
	mac := hmac.New(sha256.New, []byte(key.SecretKey))
	io.WriteString(mac, clientID)
	io.WriteString(mac, key.SecretID)
	signature := base64.StdEncoding.EncodeToString(mac.Sum(nil))
	return wire.Credentials{SecretID: key.SecretID, Signature: signature, ClientID: clientID, Method: "HmacSHA256"}, nil
}

func (t *tcpCarrier) state(addr string, up bool, reason error) {
	if up {
		t.c.log.Debug("connected", "server", addr)
	} else if t.c.keys.fetch == nil || !errors.Is(reason, link.ErrNotAuthorized) { // each renewal of credentials ends the connections
		t.c.log.Info("not connected", "server", addr, "error", reason) // no warning: another address may work
	}
}

func (t *tcpCarrier) close() {
	t.checks.close()
	t.routes.close()
	t.pool.Close()
}

func (t *tcpCarrier) address() string { return t.routes.likely() }

// url formats a TCP address as an endpoint, with its scheme.
func (t *tcpCarrier) url(addr string) string {
	if t.c.settings.useTLS {
		return "tcps://" + addr
	}
	return "tcp://" + addr
}

// call takes an empty call from the pool; put returns it.
func (t *tcpCarrier) call(cmd wire.Cmd, name string) *link.Call {
	if !isPublish(cmd) {
		t.checks.noteUse(name)
	}
	call := t.calls.Get().(*link.Call)
	call.Request = wire.Request{Cmd: cmd, Name: name, Handles: call.Request.Handles[:0]}
	return call
}

// maxPooledHandles is the largest capacity for handles or messages that a pooled call may have.
const maxPooledHandles = 1024

func (t *tcpCarrier) put(call *link.Call) {
	if resetCall(call) {
		t.calls.Put(call)
	}
}

// resetCall clears a call, so that it keeps no message body alive. It reports whether the call is small enough to be pooled.
func resetCall(call *link.Call) bool {
	call.Request = wire.Request{Handles: call.Request.Handles[:0]}
	call.Answer.Reset()
	return cap(call.Request.Handles) <= maxPooledHandles && cap(call.Answer.Messages) <= maxPooledHandles
}

// do makes a call, with retries as far as safe allows. wait is how much longer than the usual timeout the response may take.
func (t *tcpCarrier) do(ctx context.Context, action string, call *link.Call, wait time.Duration, safe retrySafety) error {
	return t.c.repeat(ctx, safe, func() error { return t.attempt(ctx, action, call, wait) })
}

func (t *tcpCarrier) attempt(ctx context.Context, action string, call *link.Call, wait time.Duration) error {
	if err := checkFrameSize(action, &call.Request); err != nil {
		return err
	}
	to, err := t.routes.lookup(ctx, isPublish(call.Request.Cmd), call.Request.Name)
	if err != nil {
		return &TransportError{Endpoint: "tcp", Action: action, Err: err} // nothing was sent
	}
	conn, err := t.pool.Get(ctx, to, t.c.timeout)
	if err == nil {
		err = conn.Do(ctx, call, t.c.timeout+wait)
	}
	if errors.Is(err, link.ErrRetired) { // nothing was sent, and this is no failure, so it must not count as an attempt
		return t.attempt(ctx, action, call, wait)
	}
	return t.outcome(action, conn, call, err)
}

func (t *tcpCarrier) send(ctx context.Context, queue, body string, o *sendOptions) (string, error) {
	call := t.call(wire.Send, queue)
	defer t.put(call)
	call.Request.Body = body
	t.sending(&call.Request, o)
	return t.oneID(ctx, "SendMessage", call, o, o.safety())
}

func (t *tcpCarrier) batchSend(ctx context.Context, queue string, bodies []string, o *sendOptions) ([]string, error) {
	call := t.call(wire.BatchSend, queue)
	defer t.put(call)
	call.Request.Bodies = bodies
	t.sending(&call.Request, o)
	return t.allIDs(ctx, "BatchSendMessage", call, o, o.safety())
}

func (t *tcpCarrier) sending(r *wire.Request, o *sendOptions) {
	r.RequestID = t.requests.Add(1)
	r.Delay, r.Fields = wholeSeconds(o.delay), o.fields
	for _, delay := range o.delays {
		r.Delays = append(r.Delays, max(wholeSeconds(delay), 0))
	}
	r.Prepared, r.FirstQuery = o.prepared, wholeSeconds(o.firstQuery)
	if r.FirstQuery >= 1000 {
		r.FirstQuery *= 1000 // servers read larger numbers as milliseconds
	}
	r.Session = wire.Session{}
	if o.session != nil {
		r.Session = *o.session
	}
}

// openSession opens a producer session, or takes over the session with this id, and returns its epoch.
func (t *tcpCarrier) openSession(ctx context.Context, queue string, id uint64) (uint64, error) {
	call := t.call(wire.OpenSession, queue)
	defer t.put(call)
	call.Request.Session.ID = id
	err := t.do(ctx, "OpenSession", call, 0, idempotent)
	if err == nil && call.Answer.Epoch == 0 {
		err = errors.New("OpenSession: answer has no epoch")
	}
	return call.Answer.Epoch, err
}

func (t *tcpCarrier) publish(ctx context.Context, topic, body string, o *PublishOptions, with *sendOptions) (string, error) {
	call := t.call(wire.Publish, topic)
	defer t.put(call)
	call.Request.Body = body
	t.publishing(&call.Request, o, with)
	return t.oneID(ctx, "PublishMessage", call, with, with.safety())
}

func (t *tcpCarrier) batchPublish(ctx context.Context, topic string, bodies []string, o *PublishOptions, with *sendOptions) ([]string, error) {
	call := t.call(wire.BatchPublish, topic)
	defer t.put(call)
	call.Request.Bodies = bodies
	t.publishing(&call.Request, o, with)
	return t.allIDs(ctx, "BatchPublishMessage", call, with, with.safety())
}

func (t *tcpCarrier) publishing(r *wire.Request, o *PublishOptions, with *sendOptions) {
	r.RequestID = t.requests.Add(1)
	r.Tags, r.RoutingKey, r.Fields = o.Tags, o.RoutingKey, with.fields
	r.Unmatched = o.AllowUnmatched
	if with.session != nil {
		r.Session = *with.session
	}
}

// store makes a call that sends or publishes messages.
func (t *tcpCarrier) store(ctx context.Context, action string, call *link.Call, o *sendOptions, safe retrySafety, bodies ...string) error {
	err := t.do(ctx, action, call, 0, safe)
	confirmed := confirmation{keysAccepted: call.Answer.KeysAccepted, duplicates: call.Answer.Duplicates}
	for _, i := range call.Answer.DuplicateIndexes {
		confirmed.duplicateIndexes = append(confirmed.duplicateIndexes, int(i))
	}
	return o.conclude(action, confirmed, err, bodies...)
}

func (t *tcpCarrier) oneID(ctx context.Context, action string, call *link.Call, o *sendOptions, safe retrySafety) (string, error) {
	return onlyID(action, call, t.store(ctx, action, call, o, safe, call.Request.Body))
}

// onlyID extracts the id from the response to a single send.
func onlyID(action string, call *link.Call, err error) (string, error) {
	switch {
	case err != nil:
		return "", err
	case len(call.Answer.IDs) != 1:
		return "", errors.New(action + ": answer has no message id")
	}
	return strconv.FormatUint(call.Answer.IDs[0], 10), nil
}

func (t *tcpCarrier) allIDs(ctx context.Context, action string, call *link.Call, o *sendOptions, safe retrySafety) ([]string, error) {
	call.Request.Wide = o.isWide(len(call.Request.Bodies))
	if err := t.store(ctx, action, call, o, safe, call.Request.Bodies...); err != nil {
		return nil, err
	}
	if got, want := len(call.Answer.IDs), len(call.Request.Bodies); !o.answers(want, got) {
		return nil, fmt.Errorf("%s: the response has %d ids for %d messages", action, got, want)
	}
	ids := make([]string, len(call.Answer.IDs))
	for i, id := range call.Answer.IDs {
		ids[i] = strconv.FormatUint(id, 10)
	}
	return ids, nil
}

func (t *tcpCarrier) receive(ctx context.Context, queue string, o ReceiveOptions, buffer []Message) ([]Message, error) {
	cmd, action := receiveCommand(o)
	call := t.call(cmd, queue)
	defer t.put(call)
	receiving(&call.Request, o)
	return t.received(ctx, action, call, buffer, t.do(ctx, action, call, extraTimeout(o.Wait), onlyUnsent))
}

// receiveCommand returns the command and action name for a single or a batch receive.
func receiveCommand(o ReceiveOptions) (cmd wire.Cmd, action string) {
	if o.Max > 0 {
		return wire.BatchReceive, "BatchReceiveMessage"
	}
	return wire.Receive, "ReceiveMessage"
}

func receiving(r *wire.Request, o ReceiveOptions) {
	r.Max, r.Wait, r.Lock = o.Max, -1, wholeSeconds(o.Visibility)
	if o.Wait >= 0 {
		r.Wait = wholeSeconds(o.Wait)
	}
}

// received appends the messages from the response to a receive to an empty buffer.
func (t *tcpCarrier) received(
	ctx context.Context, action string, call *link.Call, buffer []Message, err error,
) ([]Message, error) {
	switch {
	case err != nil && ctx.Err() != nil && errors.Is(err, ErrNoMessage): // the receive was cancelled
		return nil, &TransportError{Endpoint: t.url(t.address()), Action: action, Err: ctx.Err()}
	case err != nil:
		return nil, err
	case len(call.Answer.Messages) == 0:
		return nil, errors.New(action + ": answer has no message")
	}
	return deliveries(call.Answer.Messages, buffer), nil
}

// deliveries converts wire messages to Messages, in the memory of an empty buffer if that is large enough.
func deliveries(from []wire.Message, buffer []Message) []Message {
	messages := slices.Grow(buffer, len(from))[:len(from)]
	var text [40]byte // id and handle share one string
	for i := range from {
		m := &from[i]
		b := strconv.AppendUint(text[:0], m.ID, 10)
		n := len(b)
		ids := string(strconv.AppendUint(b, m.Handle, 10))
		messages[i] = Message{
			ID: ids[:n], Handle: ids[n:], Body: m.Body,
			Enqueued: time.Unix(m.Enqueued, 0), FirstDequeue: time.Unix(m.FirstDequeue, 0), NextVisible: time.Unix(m.NextVisible, 0),
			DequeueCount: int(m.DequeueCount),
		}
		if m.Fields != nil {
			messages[i].setFields(m.Fields)
		}
		if m.OriginQueue != "" {
			messages[i].Origin = &Origin{QueueID: m.OriginQueue, Enqueued: time.Unix(m.OriginTime, 0), DequeueCount: int(m.OriginDequeue),
				Reason: m.OriginReason, Error: m.OriginError}
		}
	}
	return messages
}

func (t *tcpCarrier) delete(ctx context.Context, queue, handle string) error {
	call := t.call(wire.Delete, queue)
	defer t.put(call)
	h, err := parseHandle("DeleteMessage", handle)
	if err != nil {
		return err
	}
	call.Request.Handle = h
	return t.do(ctx, "DeleteMessage", call, 0, onlyUnsent)
}

func (t *tcpCarrier) maxPerRequest() int {
	if t.batchLimited.Load() {
		return MaxBatch
	}
	return MaxWide
}

func (t *tcpCarrier) limitToMaxBatch() { t.batchLimited.Store(true) }

func (t *tcpCarrier) batchDelete(ctx context.Context, queue string, handles []string) error {
	return t.withHandles(ctx, "BatchDeleteMessage", t.call(wire.BatchDelete, queue), handles)
}

func (t *tcpCarrier) changeVisibility(ctx context.Context, queue string, handles []string, d time.Duration) error {
	call := t.call(wire.ChangeVisibility, queue)
	call.Request.Lock = wholeSeconds(d)
	return t.changeLocks(ctx, call, handles)
}

func (t *tcpCarrier) retry(ctx context.Context, queue string, handles []string, d time.Duration) error {
	call := t.call(wire.ChangeVisibility, queue)
	call.Request.Lock = wholeSeconds(d)
	call.Request.Retry = true
	return t.changeLocks(ctx, call, handles)
}

// release undoes receives. A service that does not know the field Uncounted treats it as a change of visibility to 0, and counts the
// receives.
func (t *tcpCarrier) release(ctx context.Context, queue string, handles []string) error {
	call := t.call(wire.ChangeVisibility, queue)
	call.Request.Uncounted = true
	return t.changeLocks(ctx, call, handles)
}

func (t *tcpCarrier) deadLetter(ctx context.Context, queue string, handles []string, whys ...string) error {
	call := t.call(wire.DeadLetter, queue)
	call.Request.Reason = whys[0]
	if len(whys) > 1 {
		call.Request.Reasons = whys
	}
	return t.onHandles(ctx, "DeadLetterMessage", call, handles)
}

func (t *tcpCarrier) changeLocks(ctx context.Context, call *link.Call, handles []string) error {
	return t.onHandles(ctx, "ChangeMessageVisibility", call, handles)
}

// onHandles is like withHandles, but for a single handle it returns that handle's error instead of a *BatchError.
func (t *tcpCarrier) onHandles(ctx context.Context, action string, call *link.Call, handles []string) error {
	err := t.withHandles(ctx, action, call, handles)
	var batch *BatchError
	if len(handles) == 1 && errors.As(err, &batch) && len(batch.Failed) == 1 {
		return batch.Failed[0].Err
	}
	return err
}

// withHandles makes a call for several receipt handles, and then returns the call to the pool.
func (t *tcpCarrier) withHandles(ctx context.Context, action string, call *link.Call, handles []string) error {
	defer t.put(call)
	for _, text := range handles {
		h, err := parseHandle(action, text)
		if err != nil {
			return err
		}
		call.Request.Handles = append(call.Request.Handles, h)
	}
	err := t.do(ctx, action, call, 0, onlyUnsent)
	var refused *Error
	if !errors.As(err, &refused) || len(call.Answer.Failed) == 0 {
		return err
	}
	batch := &BatchError{Refusal: refused}
	for _, f := range call.Answer.Failed {
		failure := refusal(action, f.Code, f.Text).withCause(f.Cause)
		batch.Failed = append(batch.Failed, HandleError{Handle: strconv.FormatUint(f.Handle, 10), Err: failure})
	}
	return batch
}

// parseHandle parses a receipt handle, which is a number in the TCP protocol.
func parseHandle(action, text string) (uint64, error) {
	h, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, &Error{Code: 4000, Module: 10470, Message: fmt.Sprintf("receipt handle %q is not a number", text), Action: action}
	}
	return h, nil
}
