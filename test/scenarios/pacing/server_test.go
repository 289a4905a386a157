package pacing

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/time/rate"
)

// A server can give these answers in place of an HTTP status.
const (
	refuses = 1 + iota // it accepts no connection
	silent             // it never answers
	frozen             // it queues the request, and has one slow worker when it returns
	resets             // it reads the request, and closes the connection
)

const (
	slowWorker = 1200 * time.Millisecond
	quickly    = 2 * time.Millisecond // a refusal takes this long
)

// endpoint describes the behavior of a server.
type endpoint struct {
	latency   time.Duration
	oneWorker bool          // requests queue up, and are run even after they have timed out, as in gunicorn
	pool      int           // requests beyond this number at once get status 500; 0: no limit
	limiter   int           // the status for requests beyond limitedRate; 0: no limit
	quota     int           // requests beyond this number in a minute get 429, and Retry-After until its end; 0: none
	idleClose time.Duration // the close of a connection that was idle for this long crosses the next request

	isBad      func(number int) bool // nil: no message is bad
	failsOneIn int                   // one request in this many gets badAnswer, whatever its message; 0: none
	badAnswer  int
	badLatency time.Duration // 0: latency
	retryAfter int           // seconds, with status 429 or 503; 0: no header
	// firstAnswer is the status for the first request for each good message; 0: 200
	firstAnswer int

	outage       time.Duration
	outageAnswer int
}

// limitedRate is both the rate and the burst of a limiter.
const limitedRate = 10

// capacity returns how many messages a second the endpoint can take from a consumer with this concurrency.
func (e *endpoint) capacity(concurrency int) float64 {
	if e.oneWorker || e.outageAnswer == frozen {
		return 1 / slowWorker.Seconds()
	}
	if e.quota > 0 {
		return float64(e.quota) / time.Minute.Seconds()
	}
	if e.limiter != 0 {
		return limitedRate
	}
	return float64(min(concurrency, cmp.Or(e.pool, concurrency))) / e.latency.Seconds()
}

// neededRequests returns how many requests a good message needs at least.
func (e *endpoint) neededRequests() int {
	if e.firstAnswer != 0 {
		return 2
	}
	return 1
}

// server is the HTTP server of an endpoint.
type server struct {
	endpoint
	down, up time.Time // the outage
	tokens   *rate.Limiter

	mu       sync.Mutex
	running  int
	free     time.Time   // when the one worker has finished its queue
	runs     map[int]int // of each good message
	requests map[int]int // for each message
	inOutage int         // requests
	minute   time.Time   // the start of the quota's current minute
	used     int         // of the quota
}

func newServer(e endpoint) *server {
	tokens := rate.NewLimiter(limitedRate, limitedRate)
	return &server{endpoint: e, tokens: tokens, runs: make(map[int]int), requests: make(map[int]int)}
}

func (s *server) isDown() bool { return !time.Now().Before(s.down) && time.Now().Before(s.up) }

func (s *server) dial(context.Context, string, string) (net.Conn, error) {
	if s.isDown() && s.outageAnswer == refuses {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	go s.serve(far)
	return near, nil
}

func (s *server) serve(conn net.Conn) {
	defer conn.Close()
	if s.outageAnswer == refuses && time.Now().Before(s.down) {
		_ = conn.SetReadDeadline(s.down) // fails only if the connection is closed already
	}
	for in := bufio.NewReaderSize(conn, 1024); ; {
		idleSince := time.Now()
		r, err := http.ReadRequest(in)
		if err != nil || (s.idleClose > 0 && time.Since(idleSince) >= s.idleClose) {
			return
		}
		body, _ := io.ReadAll(r.Body)
		number, _ := strconv.Atoi(string(body))
		status, latency := s.admit(number)
		if status == silent || latency > time.Minute { // the client gives up first
			_, _ = in.ReadByte()
			return
		}
		// Without jitter, a response can arrive at the very instant at which net/http's timer for idle connections fires.
		<-time.After(latency + time.Duration(1+number%997)*time.Microsecond)
		s.finish(status)
		if status == resets {
			return
		}
		fmt.Fprintf(conn, "HTTP/1.1 %d \r\n%sContent-Length: 0\r\n\r\n", status, s.header(status))
	}
}

// header returns the Retry-After line of a response, or "".
func (s *server) header(status int) string {
	seconds := s.retryAfter
	if s.quota > 0 {
		seconds = 60 - time.Now().Second()
	}
	if seconds == 0 || (status != http.StatusTooManyRequests && status != http.StatusServiceUnavailable) {
		return ""
	}
	return fmt.Sprintf("Retry-After: %d\r\n", seconds)
}

// useQuotaLocked reports whether the quota allows another request.
func (s *server) useQuotaLocked() bool {
	if time.Since(s.minute) >= time.Minute {
		s.minute = time.Now().Truncate(time.Minute)
		s.used = 0
	}
	s.used++
	return s.used <= s.quota
}

// admit returns the answer to a request, and how long it takes.
func (s *server) admit(number int) (status int, latency time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests[number]++
	if s.isDown() {
		s.inOutage++
	}
	switch {
	case s.isDown() && s.outageAnswer == http.StatusGatewayTimeout:
		return s.outageAnswer, 10 * time.Second
	case s.isDown() && s.outageAnswer != frozen:
		return s.outageAnswer, quickly
	case s.limiter != 0 && !s.tokens.Allow():
		return s.limiter, quickly
	case s.quota > 0 && !s.useQuotaLocked():
		return http.StatusTooManyRequests, quickly
	case s.pool > 0 && s.running >= s.pool:
		return http.StatusInternalServerError, quickly
	case s.isBad != nil && s.isBad(number), s.failsOneIn > 0 && isDrawn(number, s.requests[number], s.failsOneIn):
		return s.badAnswer, cmp.Or(s.badLatency, s.latency)
	case s.firstAnswer != 0 && s.requests[number] == 1:
		return s.firstAnswer, quickly
	}
	s.running++
	s.runs[number]++
	hasFrozen := s.outageAnswer == frozen && !time.Now().Before(s.down)
	if !s.oneWorker && !hasFrozen {
		return http.StatusOK, s.latency
	}
	s.free = latest(time.Now(), s.free, s.up).Add(slowWorker)
	return http.StatusOK, time.Until(s.free)
}

func (s *server) finish(status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if status == http.StatusOK {
		s.running--
	}
}

// duplicates counts the runs of good messages beyond their first.
func (s *server) duplicates() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, runs := range s.runs {
		n += runs - 1
	}
	return n
}

func (s *server) requestsInOutage() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inOutage
}

func latest(first time.Time, others ...time.Time) time.Time {
	for _, t := range others {
		if t.After(first) {
			first = t
		}
	}
	return first
}
