package web

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/delivery/push"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
)

// Limits of one request to an endpoint.
const (
	// Timeout is the documented time in which an endpoint must respond. It includes the time to connect.
	Timeout = 15 * time.Second
	// maxResponseBytes limits the headers of a response, and how much of its body is read.
	maxResponseBytes = 64 << 10
	// drainTime limits the time for reading a response's body. The body is read mainly so that the connection can be reused.
	drainTime = time.Second
	// idleTime is how long an idle connection is kept. It is below the 2 s after which gunicorn closes idle connections,
	// because a request sent at that moment would fail.
	idleTime = time.Second
	// maxIdle limits the idle connections of a pool.
	maxIdle = 4096
	// maxRoots limits the number of pools. There is one pool for each distinct list of trusted certificates.
	maxRoots = 256
)

// Client posts to endpoints. It follows no redirect, uses no proxy, asks for no compression and keeps no cookie.
type Client struct {
	guard   *guard.Guard
	timeout time.Duration
	hosts   hosts
	extras  hosts // a second, lower limit for the requests that are Extra

	mu    sync.Mutex
	tick  uint64
	pools map[string]*pool // keyed by the trusted certificates, as PEM
}

// pool holds the connections to endpoints with the same trusted certificates.
type pool struct {
	*http.Transport
	used uint64 // tick of the last use
}

// NewClient returns a client that connects through the guard and allows DefaultPerHost concurrent requests to each host. timeout
// limits one request, not counting its wait for that host limit; 0 means Timeout.
func NewClient(g *guard.Guard, timeout time.Duration) *Client {
	timeout = cmp.Or(timeout, Timeout)
	c := &Client{guard: g, timeout: timeout, pools: make(map[string]*pool)}
	c.hosts.busy, c.extras.busy = make(map[string]*host), make(map[string]*host)
	c.LimitHosts(DefaultPerHost)
	return c
}

// Close closes the idle connections.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.pools {
		p.CloseIdleConnections()
	}
}

// Check validates an endpoint's URL and, if its host is an IP address, checks that address with the guard.
func (c *Client) Check(endpoint string) error {
	u, err := guard.Endpoint(endpoint)
	if err != nil {
		return err
	}
	ip, err := netip.ParseAddr(u.Hostname())
	if err != nil {
		return nil // a host name; its address is checked when the client connects
	}
	at, err := netip.ParseAddrPort(hostOf(u))
	if err != nil {
		return err
	}
	return c.guard.Check(netip.AddrPortFrom(ip, at.Port()))
}

// pool returns the pool for these trusted certificates. An empty ca means the machine's certificates.
func (c *Client) pool(ca string) (*pool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tick++
	p := c.pools[ca]
	if p == nil {
		// Occasional requests each need a new connection, so they resume TLS sessions.
		conf := &tls.Config{MinVersion: tls.VersionTLS12, ClientSessionCache: tls.NewLRUClientSessionCache(0)}
		if ca != "" {
			conf.RootCAs = x509.NewCertPool()
			if !conf.RootCAs.AppendCertsFromPEM([]byte(ca)) {
				err := errors.New("the subscription's CA certificates cannot be read")
				return nil, &push.Failure{Reason: push.Certificate, Err: err, NoConnection: true}
			}
		}
		c.forgetOldest()
		p = &pool{Transport: httpclient.Transport(httpclient.Options{
			Dial: c.guard.Dial, TLS: conf, IdleConnections: c.hosts.maxIdlePerHost(), SetupTimeout: c.timeout,
		})}
		// A request that finds another connection leaves its own attempt to connect running. Without this limit, a host
		// that answers on old connections and stalls new ones would cost a descriptor for each request.
		p.MaxConnsPerHost = c.hosts.limit()
		p.DisableCompression, p.MaxResponseHeaderBytes = true, maxResponseBytes
		p.IdleConnTimeout, p.MaxIdleConns = idleTime, maxIdle
		c.pools[ca] = p
	}
	p.used = c.tick
	return p, nil
}

// forgetOldest closes the least recently used pool if there are maxRoots pools.
func (c *Client) forgetOldest() {
	if len(c.pools) < maxRoots {
		return
	}
	oldest := ""
	for ca, p := range c.pools {
		if o := c.pools[oldest]; o == nil || p.used < o.used {
			oldest = ca
		}
	}
	c.pools[oldest].CloseIdleConnections()
	delete(c.pools, oldest)
}

// Request is an HTTP request to an endpoint.
type Request struct {
	Method   string    // POST if empty
	Endpoint string    // URL
	CA       string    // PEM; empty: the machine's
	Response io.Writer // receives the beginning of the response's body; may be nil
	Header   http.Header
	Body     []byte
	Record   *push.Record // filled in if it is not nil
	Hidden   []string     // the headers, besides Authorization, whose values Record must not have
	Status   *int         // receives the response's status; may be nil
	Extra    bool         // the request leaves an eighth of its host's limit to others

	// Secrets, unless it is nil, asks for push.Failure.Response, and lists what that must not show.
	Secrets func() []string
}

// Do sends the request. It returns nil if the response's status is 2xx, and a *push.Failure otherwise.
func (c *Client) Do(ctx context.Context, r *Request) error {
	u, err := guard.Endpoint(r.Endpoint)
	if err != nil {
		return &push.Failure{Reason: push.Invalid, Err: err}
	}
	host := hostOf(u)
	limits := []*hosts{&c.extras, &c.hosts}
	if !r.Extra {
		limits = limits[1:]
	}
	for _, limit := range limits {
		err := limit.acquire(ctx, host)
		if err != nil {
			err = fmt.Errorf("%s: the limit of concurrent deliveries to this host is reached: %w", u.Host, err)
			return &push.Failure{Reason: push.TimedOut, Err: err}
		}
		defer limit.release(host)
	}
	var state requestState
	resp, cancel, err := c.exchange(ctx, u, r, &state)
	if err != nil {
		return err
	}
	defer cancel()
	accepted := resp.StatusCode >= 200 && resp.StatusCode < 300
	var beginning []byte
	// After status 101 the body is the raw connection, and reading it could block forever.
	if resp.Body != http.NoBody && resp.StatusCode != http.StatusSwitchingProtocols {
		stop := time.AfterFunc(drainTime, cancel)
		defer stop.Stop()
		if !accepted && r.Secrets != nil {
			beginning, _ = io.ReadAll(io.LimitReader(resp.Body, maxExaminedBytes)) // a part is enough
		}
		io.CopyN(cmp.Or(r.Response, io.Discard), resp.Body, maxResponseBytes)
	}
	resp.Body.Close()
	if r.Status != nil {
		*r.Status = resp.StatusCode
	}
	if r.Record != nil {
		r.Record.Status = resp.StatusCode
	}
	if accepted {
		return nil
	}
	f := &push.Failure{Reason: push.Answered, Status: resp.StatusCode}
	f.After = httpclient.RetryAfter(resp.Header, time.Now())
	switch {
	case len(beginning) == 0:
	case c.guard.MayRead(state.remoteAddr()):
		f.Response = excerpt(string(beginning), r.Secrets())
	default:
		f.ResponseWithheld = true
	}
	return f
}

// exchange sends the request and reads the response's headers. The returned function cancels the rest of the response.
func (c *Client) exchange(
	ctx context.Context, u *url.URL, r *Request, state *requestState,
) (*http.Response, context.CancelFunc, error) {
	p, err := c.pool(r.CA)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	method := r.Method
	method = cmp.Or(method, http.MethodPost)
	req, err := http.NewRequestWithContext(state.follow(ctx), method, u.String(), bytes.NewReader(r.Body))
	if err != nil {
		cancel()
		return nil, nil, &push.Failure{Reason: push.Invalid, Err: errors.New("the endpoint is not a URL")}
	}
	maps.Copy(req.Header, r.Header)
	if u.User != nil && req.Header.Get("Authorization") == "" {
		password, _ := u.User.Password()
		req.SetBasicAuth(u.User.Username(), password)
	}
	if r.Record != nil {
		r.Record.Sent = redacted(req, r.Body, r.Hidden...)
	}
	// The request must have no Idempotency-Key. With it, net/http would repeat the request whenever a reused connection
	// breaks, and a handler that crashes would run several times in one attempt.
	resp, err := p.RoundTrip(req)
	if err != nil {
		cancel()
		f := failure(u, err)
		f.NoConnection = state.connecting.Load()
		return nil, nil, f
	}
	return resp, cancel, nil
}

// failure converts an error to a *push.Failure that names only the endpoint's host.
func failure(u *url.URL, err error) *push.Failure {
	f := &push.Failure{Reason: push.Unreachable, Err: fmt.Errorf("%s: %w", u.Host, err)}
	var verify *tls.CertificateVerificationError
	var unresolved *net.DNSError
	switch {
	case errors.Is(err, guard.ErrRefused):
		f.Reason = push.Refused
	case errors.As(err, &unresolved):
		f.Reason = push.Unresolved
	case httpclient.IsTimeout(err):
		f.Reason = push.TimedOut
	case errors.As(err, &verify):
		f.Reason = push.Certificate
	}
	return f
}
