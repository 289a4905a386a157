package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"time"
)

// maxIdleTime is how long an idle connection may be reused. Servers close idle connections after a minute or more,
// and a request written to a closing connection would have an unknown outcome.
const maxIdleTime = 30 * time.Second

// httpAddress is a parsed HTTP endpoint.
type httpAddress struct {
	URL  string // "http://127.0.0.1:7670/v2/index.php"
	Host string // "127.0.0.1:7670" as signed and sent in the Host header
	Path string // "/v2/index.php" as signed and sent
	TLS  bool
}

// maxAnswer limits the size of a response. The largest valid response has sixteen bodies of 1 MiB, with each byte escaped to six.
const maxAnswer = 128 << 20

// httpTransport sends requests through net/http, with its proxies, TLS and HTTP/2.
type httpTransport struct {
	c         *http.Client
	diagnosis tlsDiagnosis // has the client's TLS configuration, if it is known
	width     *httpWidth   // learns from each response
}

func (c *Client) newHTTPTransport() httpTransport {
	t := cloneDefaultTransport()
	t.MaxIdleConnsPerHost = 256 // the default of 2 would make a new connection for most concurrent requests
	t.MaxIdleConns = 1024
	t.IdleConnTimeout = maxIdleTime
	// In HTTP/2 a request that times out leaves its connection open, so later requests would use a dead one again.
	t.HTTP2 = &http.HTTP2Config{SendPingTimeout: DefaultTimeout, PingTimeout: DefaultTimeout}
	if c.settings.tls != nil {
		t.TLSClientConfig = c.settings.tls.Clone()
	}
	if slices.ContainsFunc(c.addresses, func(a httpAddress) bool { return a.TLS }) {
		t.DialContext = keepingAlerts(t.DialContext)
	}
	hc := &http.Client{Transport: t}
	if c.settings.ca != nil {
		hc.Transport = &caTransport{ca: c.settings.ca, template: t}
	}
	return httpTransport{hc, tlsDiagnosis{c.settings.tls}, &c.httpWidth}
}

// cloneDefaultTransport copies http.DefaultTransport. If the program has wrapped that, for example for tracing, it
// returns a transport with the usual settings of net/http.
func cloneDefaultTransport() *http.Transport {
	if t, ok := http.DefaultTransport.(*http.Transport); ok {
		return t.Clone()
	}
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 30 * time.Second}).DialContext,
		ForceAttemptHTTP2:   true,
		TLSHandshakeTimeout: 10 * time.Second,
	}
}

// roundTrip sends one form to an endpoint, and appends the body of the response to dst. An error of the type notSent
// means that the request was not executed; after any other error it may have been.
func (t httpTransport) roundTrip(ctx context.Context, to httpAddress, form, dst []byte) ([]byte, error) {
	var looking, found bool // net/http has looked for a connection, and has found one
	var conn net.Conn
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { looking = true },
		GotConn: func(got httptrace.GotConnInfo) { found, conn = true, got.Conn },
	})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.URL, bytes.NewReader(form))
	if err != nil {
		return dst, notSent{err}
	}
	contentType := formType
	if isPacked(form) {
		contentType = packedType
	}
	req.Header.Set("Content-Type", contentType)
	req.Header.Set("User-Agent", requestClient) // for a server that refuses the request without reading its body
	resp, err := t.c.Do(req)
	if err != nil {
		return dst, t.failed(to, conn, err, isDialError(err) || closedWhileIdle(err) || (looking && !found))
	}
	defer resp.Body.Close()
	buf := bytes.NewBuffer(dst)
	buf.Grow(int(min(max(resp.ContentLength, 0), maxBatchBytes)) + bytes.MinRead)
	if _, err := buf.ReadFrom(io.LimitReader(resp.Body, maxAnswer)); err != nil {
		return dst, err
	}
	if err := t.width.noteResponse(form, resp, buf.Bytes()[len(dst):]); err != nil {
		return dst, err
	}
	if resp.StatusCode != http.StatusOK {
		return dst, statusError(resp.StatusCode, buf.Bytes()[len(dst):])
	}
	return buf.Bytes(), nil
}

// closedWhileIdle reports whether the server closed the connection before net/http began to write the request to it.
// net/http does not export that error, and does not repeat a POST after it.
func closedWhileIdle(err error) bool {
	cause := errors.Unwrap(err)
	return cause != nil && cause.Error() == "http: server closed idle connection"
}

// failed returns the error for a request that got no response. conn is its connection, if it had one.
func (t httpTransport) failed(to httpAddress, conn net.Conn, err error, unsent bool) error {
	if to.TLS {
		if known := cmp.Or(t.diagnosis.explain(err), t.diagnosis.explain(readError(conn))); known != nil {
			return notSent{known}
		}
	}
	switch {
	case !unsent:
		return err
	case to.TLS:
		err = t.diagnosis.explainDialError(err, "http://")
	}
	return notSent{err}
}

// errBodyTooLarge is the refusal of a request that exceeds the limit of a proxy. It has the codes of a batch that
// exceeds the service's limit.
var errBodyTooLarge = &Error{Code: 4470, Module: 10300, Reason: "batch_size",
	Message: "the request is too large for the server or a proxy (HTTP status 413); raise its limit, or send less"}

// statusError returns the error for a response with a status other than 200. Some have the service's usual JSON form:
// 503 and 408 mean that this server has executed nothing and another server may serve the request, and ErrNotPrivate
// means that TLS is required.
func statusError(status int, answer []byte) error {
	if status == http.StatusRequestEntityTooLarge {
		return new(*errBodyTooLarge)
	}
	var refusal struct {
		Code      int
		Message   string
		RequestID string
	}
	if json.Unmarshal(answer, &refusal) == nil && refusal.Code != 0 {
		e := newError("", refusal.Code, refusal.Message, refusal.RequestID).withCause(causeIn(answer))
		switch {
		case status == http.StatusServiceUnavailable, status == http.StatusRequestTimeout:
			return notSent{e}
		case errors.Is(e, ErrNotPrivate):
			return e
		}
	}
	return unexpectedStatus(status)
}

// unexpectedStatus is an HTTP status that the service does not send.
type unexpectedStatus int

func (s unexpectedStatus) Error() string {
	return fmt.Sprintf("HTTP status %d; is this a CMQ endpoint?", int(s))
}

// isTransient reports whether a proxy sends the status while a node fails or is overloaded.
func (s unexpectedStatus) isTransient() bool {
	return s >= http.StatusInternalServerError || s == http.StatusRequestTimeout || s == http.StatusTooManyRequests
}
