package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// inlineTransport is an HTTP/1.1 client without TLS or proxies, which writes and reads in the caller's goroutine.
// http.Transport passes each request through two other goroutines. Their processor time would lower the measured rate
// when the benchmark shares a machine with the server.
type inlineTransport struct {
	mu   sync.Mutex
	idle map[string][]*httpConn // by host, the most recently used last
}

type httpConn struct {
	net.Conn
	r    *bufio.Reader
	w    *bufio.Writer
	used time.Time
}

const (
	// maxIdleTime is how long an idle connection may be reused. Servers close one after a minute or more.
	maxIdleTime = 30 * time.Second
	// writeBufferBytes holds a full batch of the default size, so that it needs only one write.
	writeBufferBytes = 32 << 10
)

func newInlineTransport() *inlineTransport {
	return &inlineTransport{idle: make(map[string][]*httpConn)}
}

// RoundTrip implements http.RoundTripper. It reads the whole response before it returns.
func (t *inlineTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx := request.Context()
	host := net.JoinHostPort(request.URL.Hostname(), cmp.Or(request.URL.Port(), "80"))
	c, err := t.take(ctx, host)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { c.Close() })
	response, err := c.exchange(request)
	isOpen := stop()
	if err != nil {
		c.Close()
		return nil, cmp.Or(ctx.Err(), err)
	}
	if isOpen && !response.Close {
		t.put(host, c)
	} else {
		c.Close()
	}
	return response, nil
}

func (c *httpConn) exchange(request *http.Request) (*http.Response, error) {
	if err := cmp.Or(request.Write(c.w), c.w.Flush()); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(c.r, request)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(response.Body)
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, err
}

// take returns an idle connection to a host, or a new one.
func (t *inlineTransport) take(ctx context.Context, host string) (*httpConn, error) {
	var c *httpConn
	t.mu.Lock()
	if idle := t.idle[host]; len(idle) > 0 {
		c = idle[len(idle)-1]
		t.idle[host] = idle[:len(idle)-1]
	}
	t.mu.Unlock()
	if c != nil && time.Since(c.used) < maxIdleTime {
		return c, nil
	}
	if c != nil {
		c.Close()
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", host)
	if err != nil {
		return nil, err
	}
	return &httpConn{Conn: conn, r: bufio.NewReader(conn), w: bufio.NewWriterSize(conn, writeBufferBytes)}, nil
}

func (t *inlineTransport) put(host string, c *httpConn) {
	c.used = time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.idle[host] = append(t.idle[host], c)
}

// CloseIdleConnections is called by http.Client.
func (t *inlineTransport) CloseIdleConnections() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, idle := range t.idle {
		for _, c := range idle {
			c.Close()
		}
	}
	clear(t.idle)
}
