package http1

import (
	"io"
	"math/bits"
	"os"
	"sync"
	"time"
)

// input buffers the bytes that were read from a connection and are not yet consumed.
type input struct {
	buf       []byte
	pos, end  int // the unconsumed range of buf
	scanned   int // number of unconsumed bytes already searched for the end of a head
	small     *smallBuffer
	larger    *[]byte     // buf, if it is not small
	moved     bool        // the bytes were moved, so slices into buf are stale
	reserved  Reservation // of buf; nil unless buf is larger than Config.MaxUnreserved
	probeByte [1]byte     // receives a read while the connection has no buffer

	request    Request // the latest request
	host, path string  // cached, because they rarely change between requests
}

// smallBuffer fits nearly all requests. A connection keeps it between them.
type smallBuffer [4 << 10]byte

var (
	smallBuffers = sync.Pool{New: func() any { return new(smallBuffer) }}
	// doubledBuffers has buffers of 8 KiB to 2 MiB, which is enough for most requests with a message of the maximum
	// size.
	doubledBuffers [9]sync.Pool // *[]byte
)

// Time limits for reading a body. A body gets bodyBaseTimeout, plus one second for every minBodyRate bytes received, up to
// maxBodyTimeout in total. The client must never be silent for longer than bodyIdleTimeout.
const (
	bodyBaseTimeout = 10 * time.Second
	minBodyRate     = 1 << 10
	maxBodyTimeout  = 5 * time.Minute
	bodyIdleTimeout = 30 * time.Second
)

// nextRequest returns the next request. If the request is incomplete, it waits for the rest if wait is true, and otherwise returns
// nil. wait may be true only while no request is in progress, because waiting may move the bytes in the buffer.
func (c *Conn) nextRequest(wait bool) (*Request, error) {
	n, err := c.readHead(wait)
	if n == 0 || err != nil {
		return nil, err
	}
	var h head
	if err := h.parse(c.buf[c.pos : c.pos+n]); err != nil {
		return nil, err
	}
	if h.forPages(c.server.config.Pages) || h.isBelow(c.server.config.Admin) {
		return nil, errFallback
	}
	r := &c.request
	*r = Request{}
	c.moved = false
	size, next, err := c.readBody(&h, n, wait)
	switch err.(type) {
	case nil:
	case incompleteError, refusal:
		return nil, err
	case discardedError:
		r.Err = ErrNoMemory
	default:
		r.Err = err
		size, next = 0, c.end-c.pos
		c.last, c.mayStillSend = true, true
	}
	text := c.buf[c.pos : c.pos+next]
	if c.moved {
		h.parse(text[:n])
	}
	r.Method, r.Host, r.Path = h.method, intern(&c.host, h.host), intern(&c.path, h.path)
	r.Query, r.Body, r.Encoded = h.query, text[n:n+size:n+size], h.encoded
	r.Headers, r.ForwardedFor = h.headers, h.forwardedFor
	c.pos += next
	c.scanned, c.hadRequest, c.http10 = 0, true, h.http10
	c.last = c.last || h.closes || c.server.closing.Load()
	return r, nil
}

// intern returns b as a string. It reuses the previous string if the content is the same.
func intern(before *string, b []byte) string {
	if *before != string(b) {
		*before = string(b)
	}
	return *before
}

// readHead returns the length of the next head, or 0 if the head is incomplete and wait is false.
func (c *Conn) readHead(wait bool) (n int, err error) {
	var waitingSince, begun time.Time // when the wait began, and when the first byte arrived
	limit := c.server.config.MaxHead
	for {
		c.skipEmptyLines()
		if err := checkFirstBytes(c.buf[c.pos:c.end]); err != nil {
			return 0, err
		}
		n := endOfHead(c.buf[c.pos:c.end], c.scanned)
		if n > limit || n == 0 && c.end-c.pos > limit {
			return 0, errLongHead(limit)
		}
		if n > 0 {
			return n, nil
		}
		c.scanned = c.end - c.pos
		if !wait {
			return 0, nil
		}
		now := time.Now()
		if waitingSince.IsZero() {
			waitingSince = now
			c.lastResponseAt = now.UnixMilli()
		}
		if begun.IsZero() && c.scanned > 0 {
			begun = now
		}
		deadline, slack := c.headDeadline(waitingSince, begun)
		if !deadline.After(now) && c.server.closing.Load() {
			return 0, io.EOF
		}
		switch err := c.fill(c.scanned+1, deadline, slack); {
		case err == nil:
		case timedOut(err) && c.scanned > 0:
			return 0, errLateHead(c.server.config.HeadTimeout)
		default:
			return 0, err
		}
	}
}

// headDeadline returns the deadline for reading more of a head, and how much later the actual deadline may be.
func (c *Conn) headDeadline(waitingSince, begun time.Time) (deadline time.Time, slack time.Duration) {
	s := c.server
	closing := s.closing.Load()
	switch {
	case !begun.IsZero():
		deadline = begun.Add(s.config.HeadTimeout)
		if closing && s.shutdownDeadline.Before(deadline) {
			deadline = s.shutdownDeadline
		}
	case closing && c.hadRequest && !s.recentlyUsed(c.lastResponseAt):
		deadline = s.stopped
	case closing && waitingSince.After(s.stopped): // the connection was accepted or answered after the shutdown began
		deadline = waitingSince.Add(shutdownGrace)
	case closing:
		deadline = s.stopped.Add(shutdownGrace)
	case c.hadRequest:
		deadline, slack = waitingSince.Add(s.config.IdleTimeout), s.config.IdleTimeout/24
	default:
		deadline = c.parkDeadline
	}
	return deadline, slack
}

// skipEmptyLines drops empty lines before a request. Some clients send one after a body.
func (c *Conn) skipEmptyLines() {
	for c.end-c.pos >= 2 && c.buf[c.pos] == '\r' && c.buf[c.pos+1] == '\n' {
		c.pos += 2
		c.scanned = 0
	}
}

// errIncomplete means that a body has not arrived completely.
var errIncomplete error = incompleteError{}

type incompleteError struct{}

func (incompleteError) Error() string { return "the rest of the request has not arrived yet" }

// readBody reads the body that follows a head of n bytes. It returns the size of the body, and the offset of the next request from
// the start of this request.
func (c *Conn) readBody(h *head, n int, wait bool) (size, next int, err error) {
	limit := c.server.bodyLimit(h)
	switch {
	case h.size > int64(limit):
		return 0, 0, ErrTooLarge
	case h.size == 0:
		return 0, n, nil
	case h.size > 0 && c.end-c.pos >= n+int(h.size):
		return int(h.size), n + int(h.size), nil
	case !wait:
		return 0, 0, errIncomplete
	}
	arrived := time.Now()
	var noRoom error
	if h.size != chunked {
		noRoom = c.makeRoom(n+int(h.size), true)
	}
	if h.expects && c.end-c.pos == n {
		c.out = append(c.out, "HTTP/1.1 100 Continue\r\n\r\n"...)
		c.Flush()
	}
	if h.size == chunked {
		return c.readChunkedBody(n, limit)
	}
	if noRoom != nil {
		return 0, n, c.discardBody(n, int(h.size), arrived)
	}
	size, begun := int(h.size), time.Now()
	for c.end-c.pos < n+size {
		if err := c.fillBody(n+size, n, begun); err != nil {
			return 0, 0, err
		}
	}
	return size, n + size, nil
}

// bodyLimit returns the maximum size of the request's body. It calls MaxBodyOf only if MaxBody may be too small.
func (s *Server) bodyLimit(h *head) int {
	if s.config.MaxBodyOf == nil || h.size != chunked && h.size <= int64(s.config.MaxBody) {
		return s.config.MaxBody
	}
	return s.config.MaxBodyOf(&Request{Query: h.query, Headers: h.headers})
}

// readChunkedBody is like readBody for a chunked body, which it decodes in place.
func (c *Conn) readChunkedBody(n, limit int) (size, next int, err error) {
	d := chunkDecoder{trailers: c.server.config.MaxHead}
	begun := time.Now()
	from, to := n, n
	for {
		var done bool
		from, to, done, err = d.decode(c.buf[c.pos:c.end], from, to)
		switch {
		case err != nil:
			return 0, 0, err
		case to-n+d.left > limit:
			return 0, 0, ErrTooLarge
		case done:
			return to - n, from, nil
		}
		copy(c.buf[c.pos+to:], c.buf[c.pos+from:c.end])
		c.end -= from - to
		from = to
		if err := c.fillBody(c.end-c.pos+1, n, begun); err != nil {
			return 0, 0, err
		}
	}
}

// fillBody is like fill, for the body of a request whose head has n bytes. It reports read errors as the client's fault.
func (c *Conn) fillBody(want, n int, begun time.Time) error {
	received := c.end - c.pos - n
	return bodyError(c.fill(want, c.bodyDeadline(received, begun), 0), received, begun)
}

// bodyDeadline returns the deadline for the next read of a body.
func (c *Conn) bodyDeadline(received int, begun time.Time) time.Time {
	earned := bodyBaseTimeout + time.Duration(received)*time.Second/minBodyRate
	deadline := begun.Add(min(earned, maxBodyTimeout, time.Since(begun)+bodyIdleTimeout))
	if c.server.closing.Load() && c.server.shutdownDeadline.Before(deadline) {
		return c.server.shutdownDeadline
	}
	return deadline
}

// bodyError converts the error of a read to the error of its request.
func bodyError(err error, received int, begun time.Time) error {
	switch {
	case err == nil || err == ErrNoMemory:
		return err
	case timedOut(err):
		return SlowBodyError{received, time.Since(begun)}
	}
	return ErrBody
}

// discardedError means that a body found no memory and was discarded. The connection can continue.
type discardedError struct{}

func (discardedError) Error() string { return "the body was discarded" }

// discardBody discards the incomplete body that follows a head of n bytes. A proxy would take a connection that closes
// in the middle of a request for a failed server. Clients that retry at once must not keep the processors busy, so
// discardBody keeps to lingerRate, and returns no earlier than Config.MemoryWait after the head has arrived.
func (c *Conn) discardBody(n, size int, arrived time.Time) error {
	received, begun := c.end-c.pos-n, time.Now()
	c.end = c.pos + n
	scratch := getBuffer(2 * len(smallBuffer{}))
	for received < size {
		got, err := c.read((*scratch)[:min(len(*scratch), size-received)], c.bodyDeadline(received, begun), 0)
		if got == 0 && err != errWoken {
			return bodyError(err, received, begun)
		}
		if (received+got)/lingerChunk > received/lingerChunk {
			time.Sleep(c.server.lingerPause())
		}
		received += got
	}
	putBuffer(scratch)
	select {
	case <-time.After(c.server.config.MemoryWait - time.Since(arrived)):
	case <-c.server.closed:
	}
	return discardedError{}
}

// fill reads more of the request that begins at pos. want is the known minimum size of the request, and exceeds the number of
// buffered bytes.
func (c *Conn) fill(want int, deadline time.Time, slack time.Duration) error {
	if err := c.makeRoom(want, false); err != nil {
		return err
	}
	n, err := c.read(c.buf[c.end:], deadline, slack)
	c.end += n
	if n > 0 || err == errWoken {
		return nil
	}
	return err
}

// makeRoom makes space for want bytes from pos on. exact tells whether that is the size of the whole request.
func (c *Conn) makeRoom(want int, exact bool) error {
	have := c.end - c.pos
	if have == 0 && c.small == nil {
		c.releaseBuffer()
		c.small = smallBuffers.Get().(*smallBuffer)
		c.buf = c.small[:]
	}
	if have == 0 { // use the whole buffer, so that the next request needs only one read
		c.pos, c.end = 0, 0
	}
	if c.pos+want <= len(c.buf) {
		return nil
	}
	c.moved = true
	if want <= len(c.buf) {
		copy(c.buf, c.buf[c.pos:c.end])
		c.pos, c.end = 0, have
		return nil
	}
	return c.grow(want, exact)
}

// minGuessedSize is the first reserved buffer of a request whose size is unknown. Only the first may wait for memory,
// so most requests should fit.
const minGuessedSize = 128 << 10

// grow switches to a buffer for want bytes. A request whose size is known grows only once.
func (c *Conn) grow(want int, exact bool) error {
	config := &c.server.config
	size := 1 << bits.Len(uint(want-1))
	switch {
	case poolOfSize(size) == nil && exact:
		size = want
	case poolOfSize(size) == nil:
		size = want + want/4
	case size > config.MaxUnreserved && !exact:
		size = max(size, minGuessedSize)
	}
	reserved := c.reserved
	if reserved == nil && size > config.MaxUnreserved {
		reserved = config.Reserve(c.net, int64(size))
		if reserved == nil {
			return ErrNoMemory
		}
	} else if reserved != nil {
		grown := reserved.Grow(int64(size - len(c.buf)))
		if !grown {
			return ErrNoMemory
		}
	}
	buf := getBuffer(size)
	have := copy(*buf, c.buf[c.pos:c.end])
	c.reserved = nil // the new buffer takes it over
	c.releaseBuffer()
	c.larger = buf
	c.buf = *buf
	c.end = have
	c.reserved = reserved
	return nil
}

// poolOfSize returns the pool of doubledBuffers that has buffers of this size, or nil.
func poolOfSize(size int) *sync.Pool {
	for i := range doubledBuffers {
		if size == len(smallBuffer{})<<(i+1) {
			return &doubledBuffers[i]
		}
	}
	return nil
}

func getBuffer(size int) *[]byte {
	if pool := poolOfSize(size); pool != nil {
		if buf, found := pool.Get().(*[]byte); found {
			return buf
		}
	}
	return new(make([]byte, size))
}

func putBuffer(buf *[]byte) {
	if pool := poolOfSize(len(*buf)); pool != nil {
		pool.Put(buf)
	}
}

// switchBuffer moves the unconsumed bytes from a full buffer to the largest buffer that needs no reservation. The calls
// in the pipeline may still use the old buffer, so it is left to the garbage collector. switchBuffer returns false if
// the new buffer would be full too, or if the old buffer is reserved memory.
func (c *Conn) switchBuffer() bool {
	size := c.server.config.MaxUnreserved
	if c.end-c.pos >= size || c.reserved != nil {
		return false
	}
	buf := getBuffer(size)
	c.end = copy(*buf, c.buf[c.pos:c.end])
	c.small = nil
	c.larger = buf
	c.buf = *buf
	c.pos = 0
	return true
}

// releaseBuffer frees the buffer. No request in progress may still use its bytes.
func (c *Conn) releaseBuffer() {
	if c.small != nil {
		smallBuffers.Put(c.small)
	}
	if c.larger != nil {
		putBuffer(c.larger)
	}
	if c.reserved != nil {
		c.reserved.Free()
	}
	c.small, c.larger, c.reserved = nil, nil, nil
	c.buf, c.pos, c.end, c.scanned = nil, 0, 0, 0
}

// bufferProbe takes a buffer and copies into it the n bytes that were read into probeByte.
func (c *Conn) bufferProbe(n int) {
	c.small = smallBuffers.Get().(*smallBuffer)
	c.buf = c.small[:]
	c.end = copy(c.buf, c.probeByte[:n])
}

// timedOut reports whether a read has ended because of its deadline.
func timedOut(err error) bool { return os.IsTimeout(err) }
