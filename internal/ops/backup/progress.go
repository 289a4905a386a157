package backup

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// IdleTransport fails an HTTP request when no byte of it or of its response has moved for Limit. A request that makes
// progress may take any time.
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
	moved := func() { timer.Reset(t.Limit) }
	end := func() {
		timer.Stop()
		cancel(nil)
	}
	r = r.WithContext(ctx)
	r.GetBody = nil // net/http would repeat the request with a body that is not watched
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = watchedBody{r.Body, moved, func() {}}
	}
	response, err := t.Next.RoundTrip(r)
	if err != nil {
		end()
		return nil, err
	}
	moved()
	response.Body = watchedBody{response.Body, moved, end}
	return response, nil
}

// maxWatchedRead limits a read, because net/http fills the whole buffer before it returns a part of a chunked body.
const maxWatchedRead = 32 << 10

// watchedBody reports when a body is read, and when it is closed.
type watchedBody struct {
	body          io.ReadCloser
	moved, closed func()
}

func (b watchedBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p[:min(len(p), maxWatchedRead)])
	if n > 0 {
		b.moved()
	}
	return n, err
}

func (b watchedBody) Close() error {
	defer b.closed()
	return b.body.Close()
}
