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
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	requestClient = "SDK_GO_CMQ_1.0" // servers send the reasons of errors to clients with this prefix
	formType      = "application/x-www-form-urlencoded"
	defaultPath   = "/v2/index.php"

	// MaxBatch is the maximum number of messages or handles in one batch request.
	MaxBatch = 16
	// MaxWide is the maximum number of messages or handles in one request, when the service is cmq. Over HTTP that
	// needs release 0.10.0. For sends and publishes, see ProducerOptions.Batch.
	MaxWide = 256

	// DefaultTimeout limits one attempt of a request. A receive gets its wait time in addition.
	DefaultTimeout = 10 * time.Second

	// DefaultRetries is the maximum number of retries of a request that is safe to retry.
	DefaultRetries = 3

	// QueueWait, passed as the wait time of a receive, selects the queue's PollingWait setting.
	QueueWait time.Duration = -1

	// maxWait is the longest long poll of the service.
	maxWait = 30 * time.Second
)

// Client is a client for one CMQ service. It is safe for concurrent use.
type Client struct {
	addresses  []httpAddress // http:// and https://
	tcpAddrs   []string      // host:port of the tcp:// or tcps:// endpoints
	keys       keyring
	token      string       // of WithToken
	identity   *webIdentity // nil without WithWebIdentity
	carrier    carrier
	tcp        *tcpCarrier // nil: messages go over HTTP
	checks     *checks     // of tcp, or else of a carrier only for the Checkers; nil: there is no TCP carrier
	settings   tcpSettings
	log        *slog.Logger
	observer   Observer
	endpoints  endpoints // the HTTP addresses, and which of them is in use
	transport  httpTransport
	httpWidth  httpWidth
	timeout    time.Duration
	retries    int
	clock      func() time.Time
	buffers    sync.Pool // of *[2][]byte: request form and response
	background background

	throttleWait time.Duration
	onThrottle   func(refusal error)
	dryRun       bool
	settingsOnly bool

	repeatUnknown bool
	sessions      sessionPools
	hasSent       atomic.Bool // a send or publish has succeeded, so the endpoints are right

	propagation propagation
}

// Option configures a Client in New.
type Option func(*Client) error

// WithToken adds the token of temporary credentials to every request.
func WithToken(token string) Option {
	return func(c *Client) error { c.token = token; return nil }
}

// WithEndpoints adds addresses of the same service, for either protocol. The Client fails over to the next address when a server
// cannot be reached, hangs while another server answers, or reports that it is unavailable. With addresses at two sites, the Client
// prefers the nearer site. Each argument may be a list, separated by commas.
func WithEndpoints(more ...string) Option {
	return func(c *Client) error {
		for _, e := range splitEndpoints(more) {
			scheme, hostPort, _ := strings.Cut(e, "://")
			if scheme == "tcp" || scheme == "tcps" {
				if _, _, err := net.SplitHostPort(hostPort); err != nil {
					return fmt.Errorf("endpoint %q is not of the form %s://HOST:PORT: %w", e, scheme, err)
				}
				if useTLS := scheme == "tcps"; len(c.tcpAddrs) > 0 && useTLS != c.settings.useTLS {
					return fmt.Errorf("endpoint %q: tcp:// and tcps:// endpoints cannot be mixed", e)
				}
				c.tcpAddrs, c.settings.useTLS = append(c.tcpAddrs, hostPort), scheme == "tcps"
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

// splitEndpoints splits lists of endpoints at their commas. A comma in a path, without a scheme after it, stays.
func splitEndpoints(lists []string) (all []string) {
	for _, list := range lists {
		inPath := false
		for part := range strings.SplitSeq(list, ",") {
			_, rest, hasScheme := strings.Cut(part, "://")
			if inPath && !hasScheme {
				all[len(all)-1] += "," + part
				continue
			}
			all = append(all, strings.TrimSpace(part))
			inPath = strings.Contains(strings.TrimRight(rest, "/ "), "/")
		}
	}
	return all
}

// WithLogger sets the logger for events such as broken connections and failed handlers. It gets every record. By
// default only warnings and errors go to slog.Default, at most five of a kind in a minute for each queue.
//
// Message bodies, receipt handles and keys are never logged. A handler's error or panic is logged with "[body]" in
// place of the message's body, but a part of the body in it cannot be recognized.
func WithLogger(l *slog.Logger) Option {
	return func(c *Client) error { c.log = l; return nil }
}

// WithObserver reports every operation to o, for traces and metrics.
func WithObserver(o Observer) Option {
	return func(c *Client) error { c.observer = o; return nil }
}

// WithTLS sets the TLS configuration for https:// and tcps:// endpoints, such as the trusted certificate authorities and a client
// certificate. By default the Client trusts the system's authorities. See also WithCAFile.
func WithTLS(config *tls.Config) Option {
	return func(c *Client) error { c.settings.tls = config; return nil }
}

// WithHTTPClient makes the Client use hc for HTTP requests. Its Timeout should be 0, because long polls take up to 30 s.
// With HTTP/2, set SendPingTimeout in the transport's HTTP2Config, or it keeps using a connection that has died.
func WithHTTPClient(hc *http.Client) Option {
	return func(c *Client) error {
		t := httpTransport{c: hc, width: &c.httpWidth}
		if own, ok := hc.Transport.(*http.Transport); ok {
			t.diagnosis.Config = own.TLSClientConfig
		}
		c.transport = t
		return nil
	}
}

// WithTimeout limits one attempt of a request. A receive gets its wait time in addition. The default is DefaultTimeout.
func WithTimeout(d time.Duration) Option {
	return func(c *Client) error { c.timeout = d; return nil }
}

// WithRetries sets the maximum number of retries of a request that is safe to retry. 0 disables retries, and
// with them the repeats and the sessions of Send and Publish.
func WithRetries(n int) Option {
	return func(c *Client) error { c.retries = n; return nil }
}

// WithDryRun makes a Client that changes nothing. For calls that create, change or delete queues, topics and
// subscriptions, or start jobs, cmq checks the parameters and the permissions, but not which queues and topics exist;
// ids in the results are empty. cmq rejects all other calls. A setting that the server's release does not have fails
// as it does without this option.
// Other services reject every call: see Unsupported.
func WithDryRun() Option {
	return func(c *Client) error { c.dryRun = true; return nil }
}

// WithSettingsOnly makes Queue.Attributes, Topic.Attributes and Topic.Subscription skip counts and delivery status, so
// that they also work while the nodes with the messages are down. The count and status fields are then zero.
func WithSettingsOnly() Option {
	return func(c *Client) error { c.settingsOnly = true; return nil }
}

// WithClock replaces the clock that provides the timestamps of signed requests and of sessions.
func WithClock(now func() time.Time) Option {
	return func(c *Client) error { c.clock = now; return nil }
}

// New returns a client for an endpoint such as "http://127.0.0.1:7670" or "tcp://127.0.0.1:7671", or for several that
// are separated by commas; see WithEndpoints. An HTTP endpoint without a path gets "/v2/index.php", the path of the
// classic CMQ service. New sends no request. With WithCredentials or WithWebIdentity, secretID and secretKey must be
// empty. See also NewFromEnv.
func New(endpoint, secretID, secretKey string, opts ...Option) (*Client, error) {
	c := newClient()
	if err := c.apply(append([]Option{WithEndpoints(endpoint)}, opts...)); err != nil {
		return nil, err
	}
	return c.open(secretID, secretKey)
}

// newClient returns a Client with the defaults, which is ready for options.
func newClient() *Client {
	c := &Client{
		timeout: DefaultTimeout,
		retries: DefaultRetries,
		clock:   time.Now,
		log:     newDefaultLogger(),
	}
	c.throttleWait = DefaultThrottleWait
	c.buffers.New = func() any { return new([2][]byte) }
	c.background.init()
	return c
}

func (c *Client) apply(opts []Option) error {
	for _, o := range opts {
		if err := o(c); err != nil {
			return err
		}
	}
	return nil
}

// open completes a Client whose options have been applied.
func (c *Client) open(secretID, secretKey string) (*Client, error) {
	if err := c.initKeys(secretID, secretKey); err != nil {
		return nil, err
	}
	c.initCAFile()
	if c.transport.c == nil {
		c.transport = c.newHTTPTransport()
	}
	c.endpoints.init(c)
	c.carrier = httpCarrier{c}
	if !c.dryRun && (len(c.tcpAddrs) > 0 || c.settings.wanted) {
		c.tcp = newTCPCarrier(c)
		c.carrier = c.tcp
		c.checks = &c.tcp.checks
	} else if !c.dryRun && len(c.settings.checkers) > 0 { // queries arrive only over TCP
		c.checks = &newTCPCarrier(c).checks
	}
	return c, nil
}

// Close closes the Client's connections. It waits until TCP connections are closed, and calls in flight on them fail with ErrClosed.
// Of HTTP connections it closes only the idle ones. Calls begun with StartSend, StartReceive or StartDelete fail with ErrClosed over
// both protocols, and their done functions have returned when Close returns.
func (c *Client) Close() error {
	c.background.end()
	if c.checks != nil {
		c.checks.t.close()
	}
	c.background.wait()
	c.keys.stopTimer()
	c.transport.c.CloseIdleConnections()
	return nil
}

// parseEndpoint validates and parses an HTTP endpoint.
func parseEndpoint(endpoint string) (httpAddress, error) {
	const wrong = "endpoint %q is not of the form http://HOST:PORT, https://HOST:PORT or tcp://HOST:PORT"
	if !strings.Contains(endpoint, "://") {
		if _, err := parseEndpoint("http://" + endpoint); err == nil {
			return httpAddress{}, fmt.Errorf(wrong+"; did you mean http://%s?", endpoint, endpoint)
		}
		return httpAddress{}, fmt.Errorf(wrong, endpoint)
	}
	u, err := url.Parse(endpoint)
	if err != nil {
		return httpAddress{}, fmt.Errorf("endpoint %q: %w", endpoint, err)
	}
	if (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.RawQuery != "" || u.User != nil {
		return httpAddress{}, fmt.Errorf(wrong, endpoint)
	}
	path := u.EscapedPath()
	if path == "" || path == "/" {
		path = defaultPath
	}
	host := strings.ToLower(u.Host)
	return httpAddress{URL: u.Scheme + "://" + host + path, Host: host, Path: path, TLS: u.Scheme == "https"}, nil
}

// retrySafety says after which failures an action may be retried.
type retrySafety int

const (
	onlyUnsent retrySafety = iota // only if the request was certainly not executed
	always                        // the action only reads
	idempotent                    // a retry changes nothing more, but an earlier attempt may have taken effect
)

// Call executes any action over HTTP, including actions that have no method in this package, and decodes the JSON response into out,
// which may be nil. If the service rejects the request, the error is an *Error.
func (c *Client) Call(ctx context.Context, action string, params []Param, out any) error {
	return c.call(ctx, action, params, onlyUnsent, out)
}

func (c *Client) call(ctx context.Context, action string, params []Param, safe retrySafety, out any) error {
	return c.callFor(ctx, action, params, 0, safe, out)
}

// callFor is like call, for an action whose response may take wait longer than the usual timeout.
func (c *Client) callFor(ctx context.Context, action string, params []Param, wait time.Duration, safe retrySafety, out any) error {
	return c.exchange(ctx, action, params, wait, safe, decodeInto(out))
}

// decodeInto returns a decoder that unmarshals a successful response into out, unless out is nil.
func decodeInto(out any) decoder {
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
			return 0, "", "", errors.New(`the response has no "code"`)
		}
		if *head.Code != 0 || out == nil {
			return *head.Code, head.Message, head.RequestID, nil
		}
		return 0, "", "", json.Unmarshal(data, out)
	}
}

// message executes an action on messages, such as a send or a receive, over HTTP.
func (c *Client) message(ctx context.Context, action string, params []Param, wait time.Duration) (*reply, error) {
	return c.messageIf(ctx, action, params, wait, onlyUnsent)
}

// messageIf is like message, with the given retry rule.
func (c *Client) messageIf(ctx context.Context, action string, params []Param, wait time.Duration, safe retrySafety) (*reply, error) {
	r := &reply{}
	err := c.exchange(ctx, action, params, wait, safe, r.decoder(action, nil))
	return r, err
}

// decoder parses a response and returns its code, message and request id.
type decoder func(data []byte) (code int, message, requestID string, err error)

// exchange signs and sends a request over HTTP, and retries it as far as safe allows.
func (c *Client) exchange(ctx context.Context, action string, params []Param, wait time.Duration, safe retrySafety, decode decoder) error {
	if len(c.addresses) == 0 {
		return &NeedsEndpointError{Action: action, Scheme: "http"}
	}
	if c.dryRun {
		action = "Check" + action
	}
	if len(params) > 0 && params[0].Name == "queueName" && action != "QueryQueueRoute" {
		defer c.checks.noteUse(params[0].Value) // afterwards, because the request may create the queue
	}
	return c.repeat(ctx, safe, func() error { return c.attempt(ctx, action, params, wait, decode) })
}

// repeat calls try, and retries as long as safe and the retry limit allow.
func (c *Client) repeat(ctx context.Context, safe retrySafety, try func() error) error {
	return c.repeatAfter(ctx, 0, try(), safe, try)
}

// repeatAfter is like repeat, for a request whose attempt number attempt has already returned err. Waits for a rate quota do not
// count as attempts.
func (c *Client) repeatAfter(ctx context.Context, attempt int, err error, safe retrySafety, try func() error) error {
	if err == nil {
		return nil
	}
	best, unclear, since := err, false, time.Now()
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
		err = try()
		if informativeness(err) >= informativeness(best) {
			best = err
		}
	}
	var last *TransportError
	if ctx.Err() == nil && errors.As(err, &last) && !last.Sent { // otherwise the last attempt determines the outcome
		err = best
	}
	if unclear && OutcomeOf(err) == NotStored { // NotStored applies only to the last attempt
		err = &DeliveryError{Attempts: attempt + 1, Outcome: Unknown, Err: err}
	}
	return err
}

// informativeness ranks how much a failed attempt reveals about the service. With several addresses, the last server tried may
// simply be down, while an earlier one has reported the real problem.
func informativeness(err error) int {
	var broken *TransportError
	switch {
	case !errors.As(err, &broken) || broken.Sent:
		return 0 // such an error is returned only if it is the last
	case errors.As(broken.Err, new(*Error)):
		return 3
	case errors.Is(err, context.DeadlineExceeded) || isDialError(err):
		return 1
	}
	return 2
}

// mayRepeat reports whether a failed attempt may be retried. Attempts are counted from 0.
func (c *Client) mayRepeat(ctx context.Context, attempt int, err error, safe retrySafety) bool {
	return err != nil && attempt < c.retries && ctx.Err() == nil && (repeatable(err, safe) || c.keys.mayRenewAfter(err))
}

func (c *Client) attempt(ctx context.Context, action string, params []Param, wait time.Duration, decode decoder) error {
	subject := subjectOf(params)
	to := c.endpoints.endpointFor(subject)
	err := c.roundTrip(ctx, to.endpoint, action, params, wait, decode)
	if errors.As(err, new(*TransportError)) && !errors.As(err, new(*CredentialsError)) {
		if ctx.Err() == nil {
			to.SetLost(true)
		}
		c.endpoints.failOver(to) // all callers use the next endpoint from now on
		return err
	}
	if otherSiteMayServe(err) {
		c.endpoints.detours.Refused(subject, to.endpoint)
	}
	c.endpoints.maybeSurvey()
	c.endpoints.maybeDiscover()
	return err
}

// roundTrip sends one request to an endpoint, without retries.
func (c *Client) roundTrip(ctx context.Context, to *endpoint, action string, params []Param, wait time.Duration, decode decoder) error {
	signer, err := c.keys.signer(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout+wait)
	defer cancel()
	if err := c.checkWide(ctx, to, action, params); err != nil {
		return err
	}
	buf := c.buffers.Get().(*[2][]byte)
	defer c.recycle(buf)
	buf[0] = signer.form(buf[0][:0], to.Host, to.Path, action, params, c.clock().Unix(), rand.Uint32())
	answer, err := c.endpoints.roundTrip(ctx, to, buf[0], buf[1][:0])
	buf[1] = answer
	if err != nil {
		buf[0] = nil                                                         // net/http may still be writing it
		if refused := new(Error); errors.As(err, &refused) && wasSent(err) { // every server of the service would give the same answer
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
		refused := newError(action, code, message, requestID).withCause(causeIn(answer))
		c.keys.noteRefusal(signer.SecretID, refused)
		return refused
	}
	return nil
}

// recycle returns buffers to the pool. It drops large ones, so that one large response does not hold its memory forever.
func (c *Client) recycle(buf *[2][]byte) {
	for i := range buf {
		if cap(buf[i]) > 2*wideBytes {
			buf[i] = nil
		}
	}
	c.buffers.Put(buf)
}

func repeatable(err error, safe retrySafety) bool {
	if missing, ok := errors.AsType[*CredentialsError](err); ok {
		return !missing.Permanent
	}
	if t, ok := errors.AsType[*TransportError](err); ok {
		return !t.Sent || safe != onlyUnsent
	}
	return errors.Is(err, ErrThrottled) || errors.Is(err, ErrFrequency) || errors.Is(err, ErrDiskFull) || otherSiteMayServe(err)
}

func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// SignedForm returns the URL and the form body of a signed POST request, for use with other programs such as curl. The signature is
// valid as long as the service accepts its timestamp. Both results are empty if the Client has no HTTP endpoint, or cannot
// get credentials.
func (c *Client) SignedForm(action string, params ...Param) (url, form string) {
	signer, err := c.keys.signer(context.Background())
	if len(c.addresses) == 0 || err != nil {
		return "", ""
	}
	to := c.addresses[0]
	return to.URL, string(signer.form(nil, to.Host, to.Path, action, params, c.clock().Unix(), rand.Uint32()))
}
