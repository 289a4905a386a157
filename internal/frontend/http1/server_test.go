package http1

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// scriptedConn is a connection whose reads return the values that the test provides. A read blocks until there is a value, or until
// a deadline in the past is set.
type scriptedConn struct {
	net.Conn
	reads chan any // string, or error
	rest  string   // of a string that did not fit

	deadlines     []string // the read deadlines that were set, as durations from now
	writeDeadline time.Duration
	written       []string
	woken         chan struct{}
}

func newScriptedConn() *scriptedConn {
	return &scriptedConn{reads: make(chan any), woken: make(chan struct{}, 1)}
}

// give provides strings and errors, one for each read.
func (s *scriptedConn) give(reads ...any) {
	for _, r := range reads {
		s.reads <- r
	}
}

func (s *scriptedConn) Read(b []byte) (int, error) {
	if len(s.rest) > 0 {
		n := copy(b, s.rest)
		s.rest = s.rest[n:]
		return n, nil
	}
	select {
	case r, open := <-s.reads:
		if !open {
			return 0, io.EOF
		}
		if err, ok := r.(error); ok {
			return 0, err
		}
		n := copy(b, r.(string))
		s.rest = r.(string)[n:]
		return n, nil
	case <-s.woken:
		return 0, os.ErrDeadlineExceeded
	}
}

func (s *scriptedConn) Write(b []byte) (int, error) {
	s.written = append(s.written, string(b))
	return len(b), nil
}

func (s *scriptedConn) SetReadDeadline(at time.Time) error {
	if at == past {
		s.woken <- struct{}{}
		return nil
	}
	select {
	case <-s.woken:
	default:
	}
	s.deadlines = append(s.deadlines, time.Until(at).String())
	return nil
}

func (s *scriptedConn) SetWriteDeadline(at time.Time) error {
	s.writeDeadline = time.Until(at)
	return nil
}

func (s *scriptedConn) Close() error { return nil }

// echoHandler responds with the request's body. It responds at once, unless the body begins with "wait".
type echoHandler struct {
	mu    sync.Mutex
	begun []string
	polls chan *echoCall // the calls that wait
}

type echoCall struct {
	c        *Conn
	text     string
	answered chan struct{}
	shed     chan struct{} // closed by ReleaseMemory
	finished chan string   // the answer
}

func (k *echoHandler) Begin(c *Conn, r *Request, first bool) Call {
	text := string(r.Body)
	if r.Err != nil {
		text = r.Err.Error()
	}
	e := &echoCall{c: c, text: text, answered: make(chan struct{}), shed: make(chan struct{}), finished: make(chan string, 1)}
	k.mu.Lock()
	k.begun = append(k.begun, fmt.Sprint(e.text, " ", first))
	k.mu.Unlock()
	c.Authenticated = strings.HasSuffix(text, "signed")
	if strings.HasPrefix(e.text, "wait") {
		k.polls <- e
	} else {
		close(e.answered)
	}
	return e
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (e *echoCall) Ready() bool         { return isClosed(e.answered) }
func (e *echoCall) Barrier() bool       { return strings.HasPrefix(e.text, "barrier") }
func (e *echoCall) Waits() bool         { return !e.Ready() }
func (e *echoCall) Deadline() time.Time { return time.Now().Add(time.Minute) }
func (e *echoCall) ReleaseMemory() {
	if !isClosed(e.shed) {
		close(e.shed)
	}
}
func (e *echoCall) Finish() {
	if !e.c.ClientClosed() {
		<-e.answered
	}
	answer := fmt.Sprintf("%s shed=%t left=%t", e.text, isClosed(e.shed), e.c.ClientClosed())
	e.c.Respond("200 OK", "", []byte(answer))
	e.finished <- answer
}

func post(bodies ...string) (text string) {
	for _, body := range bodies {
		text += fmt.Sprintf("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	}
	return text
}

var heads = regexp.MustCompile(`HTTP/1.1 200 OK\r\nDate: [^\r]+\r\nContent-Length: \d+\r\n\r\n`)

// serve runs a connection until it reads the test's last value, which is an error, and returns the bytes that were written.
func serve(k *echoHandler, test func(*scriptedConn)) (*scriptedConn, string) {
	config := testConfig()
	config.Handler = k
	server, s := NewServer(config), newScriptedConn()
	server.accept(s)
	test(s)
	server.running.Wait()
	return s, heads.ReplaceAllString(strings.Join(s.written, " "), "|")
}

// Requests of one read all begin before the first is answered, unless they follow a barrier. Their responses share one write.
func TestPipelinedRequests(t *testing.T) {
	k := new(echoHandler)
	text := post("a", "b", "barrier", "c", "d")
	_, got := serve(k, func(s *scriptedConn) { s.give(text[:len(text)-1], text[len(text)-1:], io.EOF) })
	if want := "|a shed=false left=false|b shed=false left=false|barrier shed=false left=false |c shed=false left=false |d shed=false left=false"; got != want {
		t.Errorf("%q", got)
	}
	if want := "[a true b false barrier false c true d true]"; fmt.Sprint(k.begun) != want {
		t.Errorf("%v", k.begun)
	}
}

// A call that waits for long releases its memory, and notices when its client disconnects. Data that the client sends meanwhile is
// not lost.
func TestLongWait(t *testing.T) {
	late := os.ErrDeadlineExceeded
	large := strings.Repeat("x", 2*len(smallBuffer{}))
	answer := func(e *echoCall) {
		close(e.answered)
		e.c.Wake()
	}
	for _, c := range []struct {
		name string
		then func(*scriptedConn, *echoCall)
		want string
	}{
		{"answered soon", func(s *scriptedConn, e *echoCall) { answer(e); s.give(io.EOF) }, "|wait shed=false left=false"},
		{"answered late", func(s *scriptedConn, e *echoCall) { s.give(late); <-e.shed; answer(e); s.give(io.EOF) }, "|wait shed=true left=false"},
		{"woken for nothing", func(s *scriptedConn, e *echoCall) { s.give(late); <-e.shed; e.c.Wake(); answer(e); s.give(io.EOF) }, "|wait shed=true left=false"},
		{"gone soon", func(s *scriptedConn, e *echoCall) { s.give(io.EOF, io.EOF) }, "|wait shed=false left=true"},
		{"gone late", func(s *scriptedConn, e *echoCall) { s.give(late, io.EOF, io.EOF) }, "|wait shed=true left=true"},
		{"gone behind an empty line", func(s *scriptedConn, e *echoCall) { s.give(late, "\r\n", io.EOF, io.EOF) }, "|wait shed=true left=true"},
		{"gone behind a request", func(s *scriptedConn, e *echoCall) { s.give(post("next"), io.EOF, io.EOF) }, "|wait shed=false left=true |next shed=false left=true"},
		{"gone behind a large request", func(s *scriptedConn, e *echoCall) { s.give(post(large), io.EOF, io.EOF) }, "|wait shed=false left=true |" + large + " shed=false left=true"},
		{"next request early", func(s *scriptedConn, e *echoCall) { s.give(late, "P"); answer(e); s.give(post("next")[1:], io.EOF) }, "|wait shed=true left=false |next shed=false left=false"},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := &echoHandler{polls: make(chan *echoCall, 1)}
			_, got := serve(k, func(s *scriptedConn) {
				s.give(post("wait"))
				c.then(s, <-k.polls)
			})
			if got != c.want {
				t.Errorf("%q", got)
			}
		})
	}
}

func TestParkingKeepsTheVersionAndTheWishToClose(t *testing.T) {
	for _, c := range []struct{ version, header, want string }{
		{"HTTP/1.1", "Connection: close\r\n", "close"},
		{"HTTP/1.0", "", "close"},
		{"HTTP/1.0", "Connection: keep-alive\r\n", "keep-alive"},
	} {
		k := &echoHandler{polls: make(chan *echoCall, 1)}
		_, got := serve(k, func(s *scriptedConn) {
			s.give(strings.Replace(post("wait"), "HTTP/1.1\r\n", c.version+"\r\n"+c.header, 1))
			e := <-k.polls
			s.give(os.ErrDeadlineExceeded)
			<-e.shed
			close(e.answered)
			e.c.Wake()
			close(s.reads)
		})
		if !strings.HasPrefix(got, c.version) || !strings.Contains(got, "\r\nConnection: "+c.want) {
			t.Errorf("%s %q: %q", c.version, c.header, got)
		}
	}
}

// TestParking is like TestLongWait with real sockets, whose connections are parked without goroutines where the system allows it.
func TestParking(t *testing.T) {
	k := &echoHandler{polls: make(chan *echoCall, 1)}
	config := testConfig()
	config.Handler = k
	server := NewServer(config)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener)
	for _, c := range []struct {
		name string
		then func(net.Conn, *echoCall)
		want string
	}{
		{"answered", func(_ net.Conn, e *echoCall) { close(e.answered); e.c.Wake() }, "wait shed=true left=false"},
		{"woken for nothing", func(_ net.Conn, e *echoCall) { server.Wake(); close(e.answered); server.Wake() }, "wait shed=true left=false"},
		{"gone", func(conn net.Conn, _ *echoCall) { conn.Close() }, "wait shed=true left=true"},
		{"next request early", func(conn net.Conn, e *echoCall) { io.WriteString(conn, post("next")); close(e.answered); e.c.Wake() }, "wait shed=true left=false"},
		{"server closed", func(net.Conn, *echoCall) { server.Close() }, "wait shed=true left=true"},
	} {
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(conn, post("wait"))
		e := <-k.polls
		<-e.shed
		c.then(conn, e)
		if <-e.finished != c.want {
			t.Errorf("%s: not %s", c.name, c.want)
		}
		conn.Close()
	}
	server.running.Wait()
}

// A connection has a short timeout for its first request, a long one between requests, and a short one again from the first byte of
// a request. A body gets more time as its bytes arrive.
func TestDeadlines(t *testing.T) { synctest.Test(t, testDeadlines) }

func testDeadlines(t *testing.T) {
	text := post("a")
	long := fmt.Sprintf("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n", testMaxBody)
	s, _ := serve(new(echoHandler), func(s *scriptedConn) {
		s.give(text, text[:9], text[9:], long, strings.Repeat("x", 60<<10))
		s.give(strings.Repeat("x", 10<<10), io.EOF)
	})
	if want := "[1s 1m2.5s 1s 1m2.5s 10s 30s]"; fmt.Sprint(s.deadlines) != want {
		t.Errorf("%v", s.deadlines)
	}
	if s.writeDeadline < 10*time.Second || s.writeDeadline > 30*time.Second {
		t.Errorf("the client has %v to read its answers", s.writeDeadline)
	}
}

// A client that does not finish a head gets an error response. An idle connection is closed on time, however often it is woken.
func TestHeadTimeout(t *testing.T) {
	for _, row := range []struct {
		name, sent, want string
		after            time.Duration
	}{
		{"says nothing", "", "", time.Second},
		{"first head", "GET / HTTP/1.1\r\n", "HTTP/1.1 408 Request Timeout", time.Second},
		{"later head", post("a") + "GET / HTTP/1.1\r\n", "HTTP/1.1 200 OK", time.Second},
		{"idle", post("a"), "HTTP/1.1 200 OK", time.Minute},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, client := pipedServer()
				begun := time.Now()
				go io.WriteString(client, row.sent)
				ended := make(chan struct{})
				go func() {
					defer close(ended)
					got, _ := io.ReadAll(client)
					if line, _, _ := strings.Cut(string(got), "\r\n"); line != row.want || strings.Contains(row.name, "head") != strings.Contains(string(got), "did not arrive within 1s\n") {
						t.Errorf("%q", got)
					}
				}()
				for open := true; open && time.Since(begun) < time.Hour; {
					select {
					case <-ended:
						open = false
					case <-time.After(500 * time.Millisecond):
						server.Wake() // as when keys have changed
					}
				}
				if took := time.Since(begun); took < row.after || took > row.after+row.after/20 {
					t.Errorf("it took %v", took)
				}
				client.Close()
				server.running.Wait()
			})
		})
	}
}

// pipedServer returns a server with one connection, and the client's end of that connection.
func pipedServer() (*Server, net.Conn) {
	config := testConfig()
	config.Handler = new(echoHandler)
	server := NewServer(config)
	client, conn := net.Pipe()
	server.accept(conn)
	return server, client
}

// A client that reads slowly gets the whole response. A client that reads nothing is disconnected after a timeout, which is shorter
// during shutdown.
func TestSlowReaders(t *testing.T) {
	for _, row := range []struct {
		name  string
		pause time.Duration // before each 8 KiB
		stop  bool
		whole bool
		limit time.Duration
	}{
		{"slow", 7 * time.Second, false, true, 3 * time.Minute},
		{"reads nothing", time.Hour, false, false, 30 * time.Second},
		{"reads nothing, and the server stops", time.Hour, true, false, time.Second},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, client := pipedServer()
				io.WriteString(client, post(strings.Repeat("x", 90<<10)))
				begun, got := time.Now(), 0
				ended := make(chan struct{})
				go func() {
					server.running.Wait()
					close(ended)
				}()
				synctest.Wait()
				if row.stop {
					go server.Shutdown(t.Context())
				}
				for open := true; open; {
					select {
					case <-time.After(row.pause):
						n, err := io.ReadFull(client, make([]byte, 8<<10))
						got += n
						if err != nil || got > 90<<10 {
							client.Close()
						}
					case <-ended:
						open = false
					}
				}
				if took := time.Since(begun); took > row.limit || got > 90<<10 != row.whole {
					t.Errorf("%d bytes in %v", got, took)
				}
			})
		})
	}
}

// TestSlowBodies: a body may come slowly, but not too slowly, nor for long when the server stops.
func TestSlowBodies(t *testing.T) {
	for _, row := range []struct {
		name         string
		fragmentSize int // bytes that arrive each second
		sent         int // before the client falls silent
		stop         bool
		want         string
	}{
		{"slow", 1 << 10, 60 << 10, false, strings.Repeat("x", 60<<10)},
		{"too slow", 100, 60 << 10, false, "1200 bytes arrived in 11s"},
		{"silent early", 5 << 10, 10 << 10, false, "10240 bytes arrived in 20s"},
		{"silent late", 10 << 10, 50 << 10, false, "51200 bytes arrived in 34s"},
		{"server stops", 1 << 10, 60 << 10, true, "4096 bytes arrived in 3s"},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, client := pipedServer()
				fmt.Fprintf(client, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n", 60<<10)
				if row.stop {
					time.AfterFunc(2300*time.Millisecond, func() { server.Shutdown(t.Context()) })
				}
				var sending sync.WaitGroup
				sending.Go(func() {
					for sent := 0; sent < row.sent; sent += row.fragmentSize {
						io.WriteString(client, strings.Repeat("x", min(row.fragmentSize, row.sent-sent)))
						<-time.After(time.Second)
					}
				})
				response, err := http.ReadResponse(bufio.NewReader(client), nil)
				if err != nil {
					t.Fatal(err)
				}
				got, _ := io.ReadAll(response.Body)
				if !strings.HasPrefix(string(got), row.want+" ") {
					t.Errorf("%.100s", got)
				}
				client.Close()
				sending.Wait()
				server.running.Wait()
			})
		})
	}
}

// A client that sends a malformed request is told the reason at once.
func TestRefused(t *testing.T) {
	for text, reason := range map[string]string{"\x16\x03": "this port speaks HTTP, not HTTPS", "GET / HTTP/1.1\n\n": "a line does not end with CR LF"} {
		_, got := serve(new(echoHandler), func(s *scriptedConn) { s.give(text) })
		if !strings.HasPrefix(got, "HTTP/1.1 400 ") || !strings.HasSuffix(got, "\r\n\r\n400 Bad Request: "+reason+"\n") {
			t.Errorf("%q: %q", text, got)
		}
	}
}

// A client that keeps sending after the last request of a connection, or after a refused request, still gets the whole response.
func TestStillSending(t *testing.T) {
	config := testConfig()
	config.Handler = new(echoHandler)
	config.Fallback = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, "odd") })
	server := NewServer(config)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener)
	more := strings.Repeat("\r\n", 2<<20)
	for _, row := range []struct {
		head string
		want int
	}{
		{"GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n", 200},
		{"GET / HTTP/1.0\r\n\r\n", 200},
		{"PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 4194304\r\n\r\n", 200},
		{"POST / HTTP/1.1\r\nContent-Length: 4194304\r\n\r\n", 400},
		{"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 4194304\r\nContent-Length: 1\r\n\r\n", 400},
		{"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: gzip\r\n\r\n", 501},
		{"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 4194304\r\nExpect: tea\r\n\r\n", 417},
	} {
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, err = io.WriteString(conn, row.head+more)
		response, err2 := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil || err2 != nil || response.StatusCode != row.want {
			t.Errorf("%q: %v, %v, %v", row.head, response, err, err2)
		}
		conn.Close()
	}
	if err := server.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}

// During shutdown, an active connection may send one more request, whose response announces the close. An idle connection is closed.
func TestRequestsDuringShutdown(t *testing.T) {
	for _, row := range []struct {
		name        string
		idle, again time.Duration // before the server stops, and from then to the next request
		want        bool
	}{
		{"in use", 20 * time.Millisecond, 50 * time.Millisecond, true},
		{"idle", time.Second, 50 * time.Millisecond, false},
		{"too late", 20 * time.Millisecond, time.Second, false},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, client := pipedServer()
				answers := bufio.NewReader(client)
				ask := func() (*http.Response, error) {
					if _, err := io.WriteString(client, "GET / HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
						return nil, err
					}
					response, err := http.ReadResponse(answers, nil)
					if err == nil {
						_, err = io.ReadAll(response.Body)
					}
					return response, err
				}
				if response, err := ask(); err != nil || response.Close {
					t.Fatal(response, err)
				}
				<-time.After(row.idle)
				stopped := make(chan error, 1)
				go func() { stopped <- server.Shutdown(t.Context()) }()
				<-time.After(row.again)
				response, err := ask()
				if row.want != (err == nil && response.Close) {
					t.Errorf("%v %v", response, err)
				}
				if err := <-stopped; err != nil {
					t.Error(err)
				}
				client.Close()
			})
		})
	}
}

// halfClosable is a connection whose sending half can be closed.
type halfClosable struct{ net.Conn }

func (halfClosable) CloseWrite() error { return nil }

// An unauthenticated client that sends endlessly is slowed down, so that it cannot starve others.
func TestGreedyClients(t *testing.T) {
	for _, row := range []struct {
		name, text   string
		least, limit time.Duration
	}{
		{"unauthenticated requests", strings.Repeat(post("barrier"), 100), 50 * time.Millisecond, time.Second},
		{"requests of somebody known", strings.Repeat(post("barrier, signed"), 100), 0, 0},
		{"no request", strings.Repeat("\x16", 16<<20), 100 * time.Millisecond, time.Second},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config := testConfig()
				config.Handler = new(echoHandler)
				server := NewServer(config)
				client, conn := net.Pipe()
				server.accept(halfClosable{conn})
				go io.Copy(io.Discard, client)
				begun := time.Now()
				io.WriteString(client, row.text)
				synctest.Wait()
				if took := time.Since(begun); took < row.least || took > row.limit {
					t.Error(took)
				}
				client.Close()
				server.running.Wait()
			})
		})
	}
}

// gatedListener does not accept connections until the test allows it.
type gatedListener struct {
	*net.TCPListener
	waitingSince, awake chan struct{}
	calls               int
}

func (l *gatedListener) Accept() (net.Conn, error) {
	select {
	case l.waitingSince <- struct{}{}:
	case <-l.awake:
	}
	<-l.awake
	l.calls++
	if l.calls == 3 {
		l.SetDeadline(past) // as if the goroutine had waited for a processor
	}
	return l.TCPListener.Accept()
}

// A client that is connected but not yet accepted when the server stops still gets a response.
func TestBacklogIsServedAtShutdown(t *testing.T) {
	config := testConfig()
	config.Handler = new(echoHandler)
	server := NewServer(config)
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener := &gatedListener{TCPListener: tcp.(*net.TCPListener), waitingSince: make(chan struct{}), awake: make(chan struct{})}
	served := make(chan error)
	go func() { served <- server.Serve(listener) }()
	var conns [5]net.Conn
	for i := range conns {
		conns[i], err = net.Dial("tcp", tcp.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conns[i].Close()
		io.WriteString(conns[i], post("x"))
	}
	<-listener.waitingSince
	server.stop()
	close(listener.awake)
	if err := <-served; err != http.ErrServerClosed {
		t.Error(err)
	}
	for _, conn := range conns {
		if response, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || !response.Close {
			t.Error(response, err)
		}
	}
	if err := server.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	if conn, err := net.Dial("tcp", tcp.Addr().String()); err == nil {
		conn.Close()
		t.Error("it still listens")
	}
}
