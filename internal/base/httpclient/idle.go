package httpclient

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// IdleTransport fails an HTTP request when no byte of it or of its response has moved for Limit. A request that makes
// progress may take any time, and so may the caller between two reads of the response.
type IdleTransport struct {
	Next  http.RoundTripper
	Limit time.Duration
}

// RoundTrip implements http.RoundTripper.
func (t IdleTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	timer := time.AfterFunc(t.Limit, func() {
		cancel(&net.OpError{Op: "transfer", Err: fmt.Errorf("no data was sent or received for %v", t.Limit)})
	})
	r = r.WithContext(ctx)
	r.GetBody = nil // net/http would repeat the request with a body that is not watched
	answered := new(atomic.Bool)
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = requestBody{r.Body, func() {
			if !answered.Load() {
				timer.Reset(t.Limit)
			}
		}}
	}
	response, err := t.Next.RoundTrip(r)
	answered.Store(true)
	timer.Stop()
	if err != nil {
		cancel(nil)
		return nil, err
	}
	response.Body = responseBody{response.Body, timer, t.Limit, cancel}
	return response, nil
}

// maxWatchedRead limits a read, because net/http fills the whole buffer before it returns a part of a chunked body.
const maxWatchedRead = 32 << 10

// requestBody reports each read, which shows that the bytes before it were sent.
type requestBody struct {
	io.ReadCloser
	moved func()
}

func (b requestBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p[:min(len(p), maxWatchedRead)])
	if n > 0 {
		b.moved()
	}
	return n, err
}

// responseBody runs the timer only while the caller waits for the server.
type responseBody struct {
	body   io.ReadCloser
	timer  *time.Timer
	limit  time.Duration
	cancel context.CancelCauseFunc
}

func (b responseBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.limit)
	defer b.timer.Stop()
	return b.body.Read(p[:min(len(p), maxWatchedRead)])
}

func (b responseBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
