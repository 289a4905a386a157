package httpcall

import (
	"bytes"
	"errors"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// Peer is the client of one request. It hides which server read the request: http1, or net/http for unusual requests.
type Peer interface {
	// Respond writes the response. Each line of headers ends with CRLF. With flush, Respond writes to the connection before it
	// returns, so that a connection known to be broken yields an error. After a status of 500 or above, the connection is closed.
	//
	// With flush, an error means that the client cannot have the whole body. A client that has closed its sending half
	// may still be reading, so it gets the body once it has acknowledged the head.
	Respond(status int, headers string, body []byte, flush bool) error
	// Conn returns the client's connection, or nil if it is unknown.
	Conn() net.Conn

	// disconnected returns a channel that is closed when the client has closed at least its sending half. It may return nil if that
	// has not been observed.
	disconnected() <-chan struct{}
	// markAuthenticated counts the connection for the account from now on, unless the account has reached its connection quota.
	markAuthenticated(all *connTracker, account string) *quota.Excess
	// closeAfterResponse ends the connection with the response to this request, and says so in that response.
	closeAfterResponse()
}

// HTTP1Peer is a client served by package http1.
type HTTP1Peer struct{ HTTP1 *http1.Conn }

// Conn implements Peer.
func (p HTTP1Peer) Conn() net.Conn { return p.HTTP1.Net() }

func (p HTTP1Peer) markAuthenticated(all *connTracker, account string) *quota.Excess {
	if p.HTTP1.Authenticated {
		return nil
	}
	e := all.markAuthenticated(p.Conn(), account)
	p.HTTP1.Authenticated = e == nil
	return e
}

func (p HTTP1Peer) closeAfterResponse() { p.HTTP1.CloseAfterPipeline() }

var closedChan = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

func (p HTTP1Peer) disconnected() <-chan struct{} {
	if p.HTTP1.ClientClosed() {
		return closedChan
	}
	return nil
}

// Respond implements Peer.
func (p HTTP1Peer) Respond(status int, headers string, body []byte, flush bool) error {
	line := "200 OK"
	if status != http.StatusOK {
		line = strconv.Itoa(status) + " " + http.StatusText(status)
	}
	if !flush {
		p.HTTP1.Respond(line, headers, body)
		return nil
	}
	p.HTTP1.RespondHead(line, headers, len(body))
	err := confirmReader(p, p.HTTP1.Flush)
	if err != nil {
		p.HTTP1.Abort(err)
		return err
	}
	p.HTTP1.RespondBody(body)
	return p.HTTP1.Flush()
}

var errClientGone = errors.New("the client has disconnected")

// hasClosed reports whether the client is known to have closed at least its sending half.
func hasClosed(p Peer) bool { return isClosed(p.disconnected()) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// confirmReader fails if the client has closed both halves of its connection. Only a write can tell, so it may flush
// the head of the response. After the body it would be too late: a client may read everything and then reset the
// connection without an acknowledgement.
func confirmReader(p Peer, flushHead func() error) error {
	if !hasClosed(p) {
		return nil
	}
	err := flushHead()
	if err == nil && (p.Conn() == nil || !http1.WaitDelivered(p.Conn())) {
		return errClientGone
	}
	return err
}

// netHTTPPeer is a client served by net/http.
type netHTTPPeer struct {
	w http.ResponseWriter
	r *http.Request
}

// Conn implements Peer.
func (p *netHTTPPeer) Conn() net.Conn { return http1.ConnOf(p.r) }

func (p *netHTTPPeer) disconnected() <-chan struct{} { return p.r.Context().Done() }

func (p *netHTTPPeer) markAuthenticated(all *connTracker, account string) *quota.Excess {
	if conn := p.Conn(); conn != nil {
		return all.markAuthenticated(conn, account)
	}
	return nil
}

func (p *netHTTPPeer) closeAfterResponse() { p.w.Header().Set("Connection", "close") }

// responseTimeout is how long a client may take to read a response of this size.
func responseTimeout(size int) time.Duration {
	return 10*time.Second + time.Duration(size>>16)*time.Second
}

// Respond implements Peer.
func (p *netHTTPPeer) Respond(status int, headers string, body []byte, flush bool) error {
	header := p.w.Header()
	for line := range strings.Lines(headers) {
		name, value, _ := strings.Cut(line, ":")
		header.Set(name, strings.TrimSpace(value))
	}
	header.Set("Content-Length", strconv.Itoa(len(body)))
	if status >= http.StatusInternalServerError {
		header.Set("Connection", "close")
	}
	p.w.WriteHeader(status)
	control := http.NewResponseController(p.w)
	control.SetWriteDeadline(time.Now().Add(responseTimeout(len(body)))) // not supported by recorders in tests
	if flush {
		err := confirmReader(p, control.Flush)
		if err != nil {
			return err
		}
	}
	_, err := p.w.Write(body)
	if err == nil && flush {
		err = control.Flush()
	}
	return err
}

// ReadRequest reads a request that net/http has received, and returns it as http1 would. maxBodyOf returns the size limit of the body,
// which has not been read yet. ReadRequest first reserves memory for the largest possible body. The caller must call free when the
// request has been answered.
func (p *Port) ReadRequest(w http.ResponseWriter, r *http.Request, maxBodyOf func(*http1.Request) int) (peer Peer, request *http1.Request, free func()) {
	var headers bytes.Buffer
	r.Header.Write(&headers)
	request = &http1.Request{
		Method: r.Method, Host: r.Host, Path: rawPath(r), Query: []byte(r.URL.RawQuery), Headers: headers.Bytes(),
		Encoded:      slices.ContainsFunc(r.Header["Content-Encoding"], http1.Compressed),
		ForwardedFor: []byte(strings.Join(r.Header["X-Forwarded-For"], ",")),
	}
	peer, free = &netHTTPPeer{w, r}, func() {}
	if r.ContentLength == 0 || r.Body == nil {
		return peer, request, free
	}
	free, request.Err = p.readBody(w, r, request, int64(maxBodyOf(request)))
	if request.Err != nil {
		w.Header().Set("Connection", "close")
	}
	return peer, request, free
}

// readBody sets request.Body. A small body of a known size needs no reservation.
func (p *Port) readBody(
	w http.ResponseWriter, r *http.Request, request *http1.Request, limit int64,
) (free func(), err error) {
	free = func() {}
	if r.ContentLength > limit {
		return free, http1.ErrTooLarge
	}
	size := r.ContentLength
	if size < 0 {
		size = 2 * limit // the buffer grows by copying
	}
	if size > frontend.SmallRequest {
		reserved := p.ReserveBody(http1.ConnOf(r), size)
		if reserved == nil {
			return free, http1.ErrNoMemory
		}
		free = reserved.Free
	}
	begun := time.Now()
	body := bytes.NewBuffer(make([]byte, 0, max(r.ContentLength, 0)+bytes.MinRead))
	_, err = body.ReadFrom(http.MaxBytesReader(w, r.Body, limit))
	request.Body = body.Bytes()
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case os.IsTimeout(err):
		return free, http1.SlowBodyError{Bytes: body.Len(), Elapsed: time.Since(begun)}
	case tooLarge:
		return free, http1.ErrTooLarge
	case err != nil:
		return free, http1.ErrBody
	}
	return free, nil
}

// rawPath returns the path as it appears on the request line. net/http's URL.Path is decoded.
func rawPath(r *http.Request) string {
	if !strings.HasPrefix(r.RequestURI, "/") { // an absolute URL, as sent to proxies
		return r.URL.EscapedPath()
	}
	path, _, _ := strings.Cut(r.RequestURI, "?")
	return path
}
