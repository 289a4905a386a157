package client_test

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/client/internal/tcptest"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqtcp"
	"github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/test/support/memnet"
)

// queue is a queue on a real TCP front end, with a fault-injecting proxy between it and the client. Pass its Handle to
// Network.Start; several addresses may lead to the same queue. Set its fields before that.
type queue struct {
	// Refuse, if set, sees each request first. A non-nil result is sent instead of the server's response.
	Refuse func(r *tcptest.Request) *tcptest.Answer
	// Drop, if set, is called after the server has answered a request. If it returns true, the response is lost and the connection
	// breaks.
	Drop func(r *tcptest.Request) bool
	// NoExtensions simulates a service other than cmq, which does not know the commands from 10000 on.
	NoExtensions bool
	// RoundTrip delays each response.
	RoundTrip time.Duration

	name    string
	backend *frontendtest.Backend
	waiting *frontend.Polls
	net     memnet.Network
	frozen  atomic.Bool // requests get no response

	mu       sync.Mutex
	lines    map[*tcptest.Session]*upstream
	polls    int
	sessions []uint64
}

// upstream is the proxy's connection to the server, for one connection of the client.
type upstream struct {
	net.Conn
	mu    sync.Mutex
	asked map[int64]*tcptest.Request // not answered yet
}

// newQueue starts a server with transactional queues. The methods of the result refer to the first queue.
func newQueue(t interface{ Cleanup(func()) }, names ...string) *queue {
	q := &queue{name: names[0], backend: frontendtest.New(t, clock.Real()), waiting: frontend.NewPolls(0), lines: make(map[*tcptest.Session]*upstream)}
	for _, name := range names {
		_, err := q.backend.CreateQueue(context.Background(), "me", name, api.QueueSettings{Transaction: new(true)})
		must(err)
	}
	log := slog.New(slog.DiscardHandler)
	producers := frontend.NewProducers(frontendtest.Node, q.backend, nil, log)
	server := cmqtcp.New(cmqtcp.Config{Backend: frontend.NewBackend(q.backend), Keys: frontendtest.OneKey(testID, testKey, "me"), Producers: producers, Polls: q.waiting, Logger: log})
	listener, err := q.net.Listen("frontend")
	must(err)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	t.Cleanup(func() {
		listener.Close()
		<-served
		over, cancel := context.WithCancel(context.Background())
		cancel()
		server.Shutdown(over)
		producers.Close()
	})
	return q
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// Handle forwards a request to the server.
func (q *queue) Handle(s *tcptest.Session, r *tcptest.Request) {
	if q.frozen.Load() {
		return
	}
	if q.Refuse != nil {
		if a := q.Refuse(r); a != nil {
			s.Answer(r, *a)
			return
		}
	}
	if r.Cmd >= 10000 && q.NoExtensions {
		s.Answer(r, tcptest.Answer{Result: 10430, Error: "action name is not existed"})
		return
	}
	l := q.upstream(s, r)
	l.mu.Lock()
	l.asked[r.Seq] = r
	l.mu.Unlock()
	_, _ = l.Write(r.Frame) // the server closes it only when the test is over
}

// upstream returns the connection to the server for a client's session.
func (q *queue) upstream(s *tcptest.Session, r *tcptest.Request) *upstream {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch r.Cmd {
	case 1023, 1024:
		q.polls++
	case 10003:
		id, _ := r.Number(2)
		q.sessions = append(q.sessions, id)
	}
	l := q.lines[s]
	if l == nil {
		conn, err := q.net.Dial(context.Background(), "", "frontend")
		must(err)
		l = &upstream{Conn: conn, asked: make(map[int64]*tcptest.Request)}
		q.lines[s] = l
		login, err := tcppb.Frame(&tcppb.CMQProto{Cmd: proto.Int32(1020), Seqno: proto.Int64(-1), TcpAuth: &tcppb.Auth{
			SecretId: new(testID),
			ClientId: new("c"), SignatureMethod: new("sha256"), Signature: new(auth.SignConnect("c", testID, testKey, true)),
		}})
		must(err)
		_, err = l.Write(login)
		must(err)
		_, _, err = tcppb.Read(l)
		must(err)
		s.End = func() { l.Close() }
		go q.answer(s, l)
	}
	return l
}

// answer forwards the server's responses to the client.
func (q *queue) answer(s *tcptest.Session, l *upstream) {
	for {
		frame, m, err := tcppb.Read(l)
		if err != nil {
			return
		}
		l.mu.Lock()
		r := l.asked[m.GetSeqno()]
		delete(l.asked, m.GetSeqno())
		l.mu.Unlock()
		if r != nil && q.drops(r) {
			s.Conn.Close()
			return
		}
		if q.RoundTrip > 0 {
			time.AfterFunc(q.RoundTrip, func() { s.Write(frame) })
			continue
		}
		s.Write(frame)
	}
}

func (q *queue) drops(r *tcptest.Request) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.Drop != nil && q.Drop(r)
}

// Put stores messages.
func (q *queue) Put(bodies ...string) {
	list := make([][]byte, len(bodies))
	for i, b := range bodies {
		list[i] = []byte(b)
	}
	_, err := q.backend.Send(context.Background(), "me", q.name, list, 0)
	must(err)
}

// messages lists the messages in the queue, locked or not, in the order of the sends.
func (q *queue) messages() (all []api.Message) {
	for _, state := range []api.State{api.StateReady, api.StateLocked} {
		for ask := (api.Peek{Max: 16, State: state}); ; {
			reply, err := frontend.Ask(context.Background(), q.backend, "me", q.name, &ask)
			must(err)
			all = append(all, reply.Messages...)
			then, err := api.ReadPayload[api.PeekResult](reply.Payload)
			must(err)
			ask.From = then.Next
			if ask.From == nil {
				break
			}
		}
	}
	slices.SortFunc(all, func(a, b api.Message) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// Bodies returns the bodies of all messages.
func (q *queue) Bodies() (bodies []string) {
	for _, m := range q.messages() {
		bodies = append(bodies, string(m.Body))
	}
	return bodies
}

// Counts returns the numbers of ready and of locked messages.
func (q *queue) Counts() (ready, locked int) {
	_, status, err := q.backend.QueueAttributes(context.Background(), "me", q.name)
	must(err)
	return int(status.Active), int(status.Inactive)
}

// Receives returns the sum of the receive counts of the messages that were not deleted.
func (q *queue) Receives() (n int) {
	for _, m := range q.messages() {
		n += m.DequeueCount
	}
	return n
}

// Waiting returns the number of open long polls.
func (q *queue) Waiting() int { return q.waiting.Open() }

// Polls returns the number of receive requests so far.
func (q *queue) Polls() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.polls
}

// TakeSessions ends the producers' sessions, as other producers with the same session ids would.
func (q *queue) TakeSessions() {
	for _, id := range q.sessions {
		_, err := q.backend.OpenSession(context.Background(), "me", q.name, id)
		must(err)
	}
}
