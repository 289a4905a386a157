// Package httpclient creates all HTTP clients of the server and the commands. By default a client connects directly,
// closes its connection after each request, and follows no redirect.
//
// Every phase of a request has a limit. net/http continues to set up a connection after its request has ended, so the
// transport must limit that itself:
//
//	resolving and connecting, SOCKS, TLS handshake   Options.SetupTimeout for each
//	CONNECT through an HTTP proxy                    one minute, in net/http
//	request and response of a bounded size           the caller's context, or the timeout of New
//	request and response of any size                 IdleTransport
//	a kept connection without a request              idleTimeout
//
// The transports speak only HTTP/1.1, where a request that times out closes its connection. In HTTP/2 the next request
// would use the dead connection again.
package httpclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"
)

// idleTimeout is shorter than the minute after which many load balancers close an idle connection.
const idleTimeout = 30 * time.Second

// Options says how a transport connects.
type Options struct {
	Proxy           bool        // follow HTTP_PROXY, HTTPS_PROXY and NO_PROXY
	TLS             *tls.Config // nil: trust the system's certificate authorities
	IdleConnections int         // how many connections to each host stay open between requests

	SetupTimeout time.Duration // for each step of setting up a connection; 0: DefaultSetupTimeout

	Dial func(ctx context.Context, network, address string) (net.Conn, error) // nil: the machine's network
}

// Transport returns a new transport. Callers must limit the time of their requests; see the package comment.
func Transport(o Options) *http.Transport {
	o.SetupTimeout = cmp.Or(o.SetupTimeout, DefaultSetupTimeout)
	t := &http.Transport{
		DialContext:         limitedDial(o),
		TLSClientConfig:     o.TLS,
		TLSHandshakeTimeout: o.SetupTimeout,
		DisableKeepAlives:   o.IdleConnections == 0,
		MaxIdleConnsPerHost: o.IdleConnections,
		IdleConnTimeout:     idleTimeout,
	}
	if o.Proxy {
		t.Proxy = http.ProxyFromEnvironment
	}
	return t
}

// Direct returns a transport with the default options.
func Direct() *http.Transport { return Transport(Options{}) }

// New returns a client that follows no redirect, because a signature or token is meant for one address.
// A timeout of 0 means none.
func New(transport http.RoundTripper, timeout time.Duration) *http.Client {
	return &http.Client{
		Transport:     transport,
		Timeout:       timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// IsTimeout reports whether a time limit has caused err. Not all such errors match context.DeadlineExceeded.
func IsTimeout(err error) bool {
	failure, ok := errors.AsType[net.Error](err)
	return errors.Is(err, context.DeadlineExceeded) || (ok && failure.Timeout())
}

// RetryAfter parses the Retry-After header, which has seconds or a date. It returns 0 if the header is missing or invalid.
func RetryAfter(h http.Header, now time.Time) time.Duration {
	v := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(v, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(v); err == nil {
		return max(at.Sub(now), 0)
	}
	return 0
}
