package client

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	requestClient = "SDK_GO_CMQ_1.0"
	formType      = "application/x-www-form-urlencoded"

	// MaxBatch is how many messages or handles one batch request may have.
	MaxBatch = 16
	// MaxWide is how many messages one receive may bring and how many handles one request may have over TCP from cmq.
	MaxWide = 256

	// DefaultTimeout bounds one attempt, on top of the time a receive may wait.
	DefaultTimeout = 10 * time.Second

	// DefaultRetries is how often a request that may safely be repeated is repeated.
	DefaultRetries = 3

	// QueueWait as the wait of a receive means the queue's own PollingWait.
	QueueWait time.Duration = -1

	// maxWait is the longest long poll of the service.
	maxWait = 30 * time.Second
)

// Client speaks to one CMQ service. It is safe for concurrent use.
type Client struct {
	addresses  []Address // http:// and https://
	doors      []string  // host:port of tcp://
	secretID   string
	secretKey  string
	carrier    carrier
	tcp        *tcpCarrier // nil: messages go over HTTP
	settings   tcpSettings
	log        *slog.Logger
	observer   Observer
	endpoints  endpoints // the addresses, and which of them is used
	signer     *signer
	transport  Transport
	timeout    time.Duration
	retries    int
	clock      func() time.Time
	buffers    sync.Pool // *[2][]byte: form, answer
	background background

	throttleWait time.Duration
	onThrottle   func(refusal error)
	dryRun       bool
}

// Option changes how New makes a Client.
type Option func(*Client) error

// WithToken adds the token of temporary credentials to every request.
func WithToken(token string) Option {
	return func(c *Client) error { c.signer.token = token; return nil }
}

// WithEndpoints adds addresses of the same service, of both protocols. They are tried in turn when one cannot be
// reached, hangs while another one answers, or sends its clients away. With addresses of two sites the
// client keeps to the near one. For what goes over which protocol see the comment of the package.
func WithEndpoints(more ...string) Option {
	return func(c *Client) error {
		for _, e := range more {
			scheme, door, _ := strings.Cut(e, "://")
			if scheme == "tcp" || scheme == "tcps" {
				if _, _, err := net.SplitHostPort(door); err != nil {
					return fmt.Errorf("endpoint %q is not of the form %s://HOST:PORT: %w", e, scheme, err)
				}
				if private := scheme == "tcps"; len(c.doors) > 0 && private != c.settings.private {
					return fmt.Errorf("endpoint %q: endpoints of the TCP protocol are either all tcp:// or all tcps://", e)
				}
				c.doors, c.settings.private = append(c.doors, door), scheme == "tcps"
				continue
			}
			a, err := parseEndpoint(e)
			if err != nil {
				return err
			}
			c.addresses = append(c.addresses, a)
		}
		return nil
	}
}

// WithLogger says where to log: connections that broke, handlers that failed. The default is nowhere. Bodies, handles
// and keys are never logged.
func WithLogger(l *slog.Logger) Option {
	return func(c *Client) error { c.log = l; return nil }
}

// WithObserver tells o about every operation, for traces and metrics.
func WithObserver(o Observer) Option {
	return func(c *Client) error { c.observer = o; return nil }
}

// WithTransport replaces net/http, for example by NewLeanTransport.
//
// Deprecated: it goes on working, but was only ever meant for the SDK itself. Use [WithHTTPClient] for proxies, certificates and tests.
func WithTransport(t Transport) Option {
	return func(c *Client) error { c.transport = t; return nil }
}

// WithTLS says how endpoints https:// and tcps:// are spoken to: which authorities their certificates are trusted for, and the certificate
// of this client if they want one. The default trusts those of the system.
func WithTLS(config *tls.Config) Option {
	return func(c *Client) error { c.settings.tls = config; return nil }
}

// WithHTTPClient uses hc instead of a client of our own. Its Timeout should be 0, as long polls take up to 30 s.
func WithHTTPClient(hc *http.Client) Option {
	return func(c *Client) error {
		t := httpTransport{c: hc}
		if own, ok := hc.Transport.(*http.Transport); ok {
			t.privacy.Config = own.TLSClientConfig
		}
		c.transport = t
		return nil
	}
}

// WithTimeout bounds one attempt; a receive may take this long on top of its wait. The default is DefaultTimeout.
func WithTimeout(d time.Duration) Option {
	return func(c *Client) error { c.timeout = d; return nil }
}

// WithRetries sets how often a request that may safely be repeated is repeated; 0 switches repeating off.
func WithRetries(n int) Option {
	return func(c *Client) error { c.retries = n; return nil }
}

// WithDryRun makes a Client that changes nothing. For calls that create, change or delete queues, topics and subscriptions, cmq checks the
// parameters and the permissions, but not which queues and topics exist; ids in the results are empty. All other calls are refused, and so is every
// call by release 0.2.0 and by other services: see Unsupported.
func WithDryRun() Option {
	return func(c *Client) error { c.dryRun = true; return nil }
}

// WithClock replaces the clock that dates the signatures.
func WithClock(now func() time.Time) Option {
	return func(c *Client) error { c.clock = now; return nil }
}

// New makes a client for an endpoint such as "http://127.0.0.1:7670" or "tcp://127.0.0.1:7671". An endpoint of HTTP
// without a path gets "/v2/index.php", the path of the classic service. Nothing is sent yet.
func New(endpoint, secretID, secretKey string, opts ...Option) (*Client, error) {
	if secretID == "" || secretKey == "" {
		return nil, errors.New("secret id and secret key are needed to sign requests")
	}
	c := &Client{
		secretID:  secretID,
		secretKey: secretKey,
		signer:    newSigner(secretID, secretKey, ""),
		timeout:   DefaultTimeout,
		retries:   DefaultRetries,
		clock:     time.Now,
		log:       slog.New(slog.DiscardHandler),
	}
	c.throttleWait = DefaultThrottleWait
	c.buffers.New = func() any { return new([2][]byte) }
	c.background.init()
	for _, o := range append([]Option{WithEndpoints(endpoint)}, opts...) {
		if err := o(c); err != nil {
			return nil, err
		}
	}
	if c.transport == nil {
		t := http.DefaultTransport.(*http.Transport).Clone()
		t.MaxIdleConnsPerHost = 256 // the default of 2 would make a new connection for most concurrent requests
		t.MaxIdleConns = 1024
		t.IdleConnTimeout = maxIdleTime
		if c.settings.tls != nil {
			t.TLSClientConfig = c.settings.tls.Clone()
		}
		if slices.ContainsFunc(c.addresses, func(a Address) bool { return a.TLS }) {
			t.DialContext = keepingAlerts(t.DialContext)
		}
		c.transport = httpTransport{&http.Client{Transport: t}, privacy{c.settings.tls}}
	}
	c.endpoints.init(c)
	c.carrier = httpCarrier{c}
	if !c.dryRun && (len(c.doors) > 0 || c.settings.wanted) {
		c.tcp = newTCPCarrier(c)
		c.carrier = c.tcp
	}
	return c, nil
}

// Close ends the connections. Over TCP it waits for them, and calls under way fail with ErrClosed; over HTTP it lets
// go of idle ones. Calls that were started (StartSend …) fail with ErrClosed over both, and their done has returned
// when Close does.
func (c *Client) Close() error {
	c.background.end()
	if c.tcp != nil {
		c.tcp.close()
	}
	c.background.wait()
	return c.transport.Close()
}

// parseEndpoint checks an endpoint and takes it apart.
func parseEndpoint(endpoint string) (Address, error) {
	const wrong = "endpoint %q is not of the form http://HOST:PORT, https://HOST:PORT or tcp://HOST:PORT"
	if !strings.Contains(endpoint, "://") {
		if _, err := parseEndpoint("http://" + endpoint); err == nil {
			return Address{}, fmt.Errorf(wrong+"; is it http://%s?", endpoint, endpoint)
		}
		return Address{}, fmt.Errorf(wrong, endpoint)
	}
	u, err := url.Parse(endpoint)
	if err != nil {
		return Address{}, fmt.Errorf("endpoint %q: %w", endpoint, err)
	}
	if (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.RawQuery != "" || u.User != nil {
		return Address{}, fmt.Errorf(wrong, endpoint)
	}
	path := u.EscapedPath()
	if path == "" || path == "/" {
		path = "/v2/index.php"
	}
	host := strings.ToLower(u.Host)
	return Address{URL: u.Scheme + "://" + host + path, Host: host, Path: path, TLS: u.Scheme == "https"}, nil
}

// safety says which failures of an action may be answered by sending it again.
type safety int

const (
	onlyUnsent safety = iota // only when the request certainly was not carried out
	always                   // the action only reads
	idempotent               // a repetition changes nothing more; what an earlier attempt has changed stays
)

// Call carries out any action, also one this package has no method for, and decodes the JSON answer into out
// (nil: it is not looked at). A refusal is an *Error.
func (c *Client) Call(ctx context.Context, action string, params []Param, out any) error {
	return c.call(ctx, action, params, onlyUnsent, out)
}

func (c *Client) call(ctx context.Context, action string, params []Param, safe safety, out any) error {
	return c.callFor(ctx, action, params, 0, safe, out)
}

// callFor is call of an action whose answer may take wait longer than others.
func (c *Client) callFor(ctx context.Context, action string, params []Param, wait time.Duration, safe safety, out any) error {
	return c.exchange(ctx, action, params, wait, safe, into(out))
}

// into reads an answer into out, if it is not nil.
func into(out any) decoder {
	return func(data []byte) (int, string, string, error) {
		var head struct {
			Code      *int
			Message   string
			RequestID string
		}
		if err := json.Unmarshal(data, &head); err != nil {
			return 0, "", "", err
		}
		if head.Code == nil {
			return 0, "", "", errors.New(`answer has no "code"`)
		}
		if *head.Code != 0 || out == nil {
			return *head.Code, head.Message, head.RequestID, nil
		}
		return 0, "", "", json.Unmarshal(data, out)
	}
}

// message carries out one of the message actions.
func (c *Client) message(ctx context.Context, action string, params []Param, wait time.Duration) (*reply, error) {
	return c.messageIf(ctx, action, params, wait, onlyUnsent)
}

// messageIf is message, which is repeated if that is safe.
func (c *Client) messageIf(ctx context.Context, action string, params []Param, wait time.Duration, safe safety) (*reply, error) {
	r := &reply{}
	err := c.exchange(ctx, action, params, wait, safe, func(data []byte) (int, string, string, error) {
		*r = reply{code: -1}
		err := r.decode(action, data)
		if err == nil && r.code == -1 {
			err = errors.New(`answer has no "code"`)
		}
		return r.code, r.message, r.requestID, err
	})
	return r, err
}

// decoder gives code, message and request id of an answer.
type decoder func(data []byte) (code int, message, requestID string, err error)

// exchange signs, sends and repeats as far as safe allows.
func (c *Client) exchange(ctx context.Context, action string, params []Param, wait time.Duration, safe safety, decode decoder) error {
	if len(c.addresses) == 0 {
		return &NeedsEndpointError{Action: action, Scheme: "http"}
	}
	if c.dryRun {
		action = "Check" + action
	}
	return c.repeat(ctx, safe, func() error { return c.attempt(ctx, action, params, wait, decode) })
}

// repeat makes attempts as long as safe and the number of retries allow.
func (c *Client) repeat(ctx context.Context, safe safety, one func() error) error {
	return c.repeatAfter(ctx, 0, one(), safe, one)
}

// repeatAfter is repeat after an attempt that gave err.
func (c *Client) repeatAfter(ctx context.Context, attempt int, err error, safe safety, one func() error) error {
	if err == nil {
		return nil
	}
	told, unclear, since := err, false, time.Now()
	for {
		if exceedsRate(err) {
			if !c.awaitQuota(ctx, since, err) {
				break
			}
		} else {
			if !c.mayRepeat(ctx, attempt, err, safe) || !pause(ctx, attempt, err) {
				break
			}
			attempt++
		}
		unclear = unclear || safe == idempotent && OutcomeOf(err) == Unknown
		err = one()
		if says(err) >= says(told) {
			told = err
		}
	}
	var last *TransportError
	if ctx.Err() == nil && errors.As(err, &last) && !last.Sent { // else the last attempt decides what is known of the request
		err = told
	}
	if unclear && OutcomeOf(err) == NotStored { // which holds for the last attempt alone
		err = &DeliveryError{Attempts: attempt + 1, Outcome: Unknown, Err: err}
	}
	return err
}

// says is how much the failure of an attempt tells of the service. Of several addresses the last may just be off, while another one has said
// what is wrong.
func says(err error) int {
	var broken *TransportError
	switch {
	case !errors.As(err, &broken) || broken.Sent:
		return 0 // it is returned only as the last
	case errors.As(broken.Err, new(*Error)):
		return 3
	case errors.Is(err, context.DeadlineExceeded) || isDialError(err):
		return 1
	}
	return 2
}

// mayRepeat reports whether there is another attempt after this one, counted from 0.
func (c *Client) mayRepeat(ctx context.Context, attempt int, err error, safe safety) bool {
	return err != nil && attempt < c.retries && ctx.Err() == nil && repeatable(err, safe)
}

func (c *Client) attempt(ctx context.Context, action string, params []Param, wait time.Duration, decode decoder) error {
	subject := subjectOf(params)
	to := c.endpoints.to(subject)
	err := c.ask(ctx, to.endpoint, action, params, wait, decode)
	if errors.As(err, new(*TransportError)) {
		if ctx.Err() == nil {
			to.SetLost(true)
		}
		c.endpoints.leave(to) // the next one is tried by everybody
		return err
	}
	if otherSiteMay(err) {
		c.endpoints.detours.Refused(subject, to.endpoint)
	}
	c.endpoints.maybeSurvey()
	c.endpoints.maybeLearn()
	return err
}

// ask makes one request to an endpoint.
func (c *Client) ask(ctx context.Context, to *endpoint, action string, params []Param, wait time.Duration, decode decoder) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout+wait)
	defer cancel()
	buf := c.buffers.Get().(*[2][]byte)
	defer c.recycle(buf)
	buf[0] = c.signer.form(buf[0][:0], to.Host, to.Path, action, params, c.clock().Unix(), rand.Uint32())
	answer, err := c.endpoints.carry(ctx, to, buf[0], buf[1][:0])
	buf[1] = answer
	if err != nil {
		if refused := new(Error); errors.As(err, &refused) && wasSent(err) { // every server of the service would say the same
			refused.Action = action
			return refused
		}
		return &TransportError{Endpoint: to.URL, Action: action, Sent: wasSent(err), Err: err}
	}
	code, message, requestID, err := decode(answer)
	switch {
	case err != nil:
		return &TransportError{Endpoint: to.URL, Action: action, Sent: true, Err: err}
	case code != 0:
		return newError(action, code, message, requestID)
	}
	return nil
}

// recycle keeps buffers of ordinary size: one large answer must not hold its memory for ever.
func (c *Client) recycle(buf *[2][]byte) {
	for i := range buf {
		if cap(buf[i]) > 256<<10 {
			buf[i] = nil
		}
	}
	c.buffers.Put(buf)
}

func repeatable(err error, safe safety) bool {
	var t *TransportError
	if errors.As(err, &t) {
		return !t.Sent || safe != onlyUnsent
	}
	return errors.Is(err, ErrThrottled) || errors.Is(err, ErrFrequency) || errors.Is(err, ErrDiskFull) || otherSiteMay(err)
}

func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// SignedForm gives URL and form body of a signed POST, for other programs such as curl. The signature is good
// as long as the service accepts its time stamp.
// It is empty without an endpoint of HTTP.
func (c *Client) SignedForm(action string, params ...Param) (url, form string) {
	if len(c.addresses) == 0 {
		return "", ""
	}
	to := c.addresses[0]
	return to.URL, string(c.signer.form(nil, to.Host, to.Path, action, params, c.clock().Unix(), rand.Uint32()))
}
