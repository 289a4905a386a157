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
)

// Transport carries one form to an endpoint and brings back the body of the answer. Errors made with NotSent
// say that nothing of the request left; after any other error the request may have been carried out.
// Implementations are safe for concurrent use.
//
// Deprecated: it goes on working, but was only ever meant for the SDK itself. Use [WithHTTPClient] for proxies, certificates and tests.
type Transport interface {
	// RoundTrip appends the answer to dst and returns the result.
	RoundTrip(ctx context.Context, to Address, form, dst []byte) ([]byte, error)
	// Close lets go of idle connections.
	Close() error
}

// Address is one endpoint, taken apart once.
//
// Deprecated: only a [Transport] is given one.
type Address struct {
	URL  string // "http://127.0.0.1:7670/v2/index.php"
	Host string // "127.0.0.1:7670" as signed and sent in the Host header
	Path string // "/v2/index.php" as signed and sent
	TLS  bool
}

// maxAnswer bounds what is read of an answer: sixteen bodies of 1 MiB, each byte escaped to six, is the largest.
const maxAnswer = 128 << 20

// httpTransport is the default: net/http, with its proxies, TLS and HTTP/2.
type httpTransport struct {
	c       *http.Client
	privacy privacy // as far as it is known
}

func (t httpTransport) RoundTrip(ctx context.Context, to Address, form, dst []byte) ([]byte, error) {
	var looking, found bool // for a connection
	var conn net.Conn
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { looking = true },
		GotConn: func(got httptrace.GotConnInfo) { found, conn = true, got.Conn },
	})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.URL, bytes.NewReader(form))
	if err != nil {
		return dst, NotSent(err)
	}
	req.Header.Set("Content-Type", formType)
	resp, err := t.c.Do(req)
	if err != nil {
		return dst, t.failed(to, conn, err, isDialError(err) || looking && !found)
	}
	defer resp.Body.Close()
	buf := bytes.NewBuffer(dst)
	if _, err := buf.ReadFrom(io.LimitReader(resp.Body, maxAnswer)); err != nil {
		return dst, err
	}
	if resp.StatusCode != http.StatusOK {
		return dst, statusError(resp.StatusCode, buf.Bytes()[len(dst):])
	}
	return buf.Bytes(), nil
}

// failed is the error of a request that got no answer. conn is its connection, if it had one.
func (t httpTransport) failed(to Address, conn net.Conn, err error, unsent bool) error {
	if to.TLS {
		if known := cmp.Or(t.privacy.known(err), t.privacy.known(readError(conn))); known != nil {
			return NotSent(known)
		}
	}
	switch {
	case !unsent:
		return err
	case to.TLS:
		err = t.privacy.failed(err, "http://")
	}
	return NotSent(err)
}

// statusError is the error of an answer with another status than 200. The service refuses in its usual form what another of its
// servers may do, and has done nothing then; and who speaks no TLS where it must.
func statusError(status int, answer []byte) error {
	var refusal struct {
		Code      int
		Message   string
		RequestID string
	}
	if json.Unmarshal(answer, &refusal) == nil && refusal.Code != 0 {
		e := newError("", refusal.Code, refusal.Message, refusal.RequestID)
		switch {
		case status == http.StatusServiceUnavailable:
			return NotSent(e)
		case errors.Is(e, ErrNotPrivate):
			return e
		}
	}
	return fmt.Errorf("HTTP status %d; is this a CMQ endpoint?", status)
}

func (t httpTransport) Close() error {
	t.c.CloseIdleConnections()
	return nil
}
