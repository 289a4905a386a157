package frontend

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// fakeQueries implements Queries with the data that the test provides.
type fakeQueries struct {
	mu    sync.Mutex
	waits map[string]int // open waits by "owner/queue"
	give  chan []api.Query
	fail  chan error

	prepared map[string][]api.Prepared // by queue, of every owner
	broken   int                       // number of requests that fail before one succeeds
}

func (q *fakeQueries) Transactional(context.Context, string) (names []string, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for name := range q.prepared {
		names = append(names, name)
	}
	return names, nil
}

func (q *fakeQueries) Start(caller api.Caller, owner, name string, req api.Call, done func(*api.Reply, error)) api.Pending {
	return api.Background(func(ctx context.Context) (reply *api.Reply, err error) {
		reply = new(api.Reply)
		switch call := req.(type) {
		case *api.ListPrepared:
			reply.Prepared, err = q.list(name, call.After, call.Max)
		case *api.Queries:
			reply.Queries, err = q.wait(ctx, owner, name, call.Max, call.Wait)
		}
		return reply, err
	}, done)
}

func (q *fakeQueries) list(name string, after api.MsgID, limit int) (list []api.Prepared, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.broken--
	if q.broken >= 0 {
		return nil, errors.New("no leader")
	}
	for _, m := range q.prepared[name] {
		if m.ID > after && len(list) < limit {
			list = append(list, m)
		}
	}
	return list, nil
}

// testPrincipal is the principal of the only key.
var testPrincipal = func() *auth.Principal {
	principal, _ := auth.NewVerifier(auth.Config{Keys: oneKey{}}).Connect([]byte("id"), nil, []byte(auth.SignConnect("", "id", "", false)), nil)
	return principal
}()

type oneKey struct{}

func (oneKey) Key(id string) (*api.AccessKey, bool) {
	return &api.AccessKey{ID: id, Owner: "me", Enabled: true}, true
}

func newFakeQueries() *fakeQueries {
	return &fakeQueries{waits: map[string]int{}, give: make(chan []api.Query), fail: make(chan error)}
}

func (q *fakeQueries) wait(ctx context.Context, owner, name string, limit int, wait time.Duration) ([]api.Query, error) {
	key := owner + "/" + name
	q.count(key, 1)
	defer q.count(key, -1)
	if limit < 1 || wait <= 0 {
		return nil, fmt.Errorf("asked for %d in %v", limit, wait)
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case list := <-q.give:
		return list, nil
	case err := <-q.fail:
		return nil, err
	case <-timer.C:
		return nil, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (q *fakeQueries) count(key string, n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waits[key] += n
	if q.waits[key] == 0 {
		delete(q.waits, key)
	}
}

func (q *fakeQueries) open() string {
	synctest.Wait()
	q.mu.Lock()
	defer q.mu.Unlock()
	return fmt.Sprint(q.waits)
}

// fakeProducer is a connection that records the queries it gets.
type fakeProducer struct {
	mu           sync.Mutex
	disconnected bool
	asked        []string
}

func (s *fakeProducer) SendQuery(queue string, id api.MsgID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.disconnected {
		return false
	}
	s.asked = append(s.asked, fmt.Sprint(queue, " ", id))
	return true
}

func (s *fakeProducer) Address() string { return "10.0.0.1:5" }

func (s *fakeProducer) want(t *testing.T, asked ...string) {
	t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !reflect.DeepEqual(s.asked, asked) && len(s.asked)+len(asked) > 0 {
		t.Errorf("asked %v, want %v", s.asked, asked)
	}
	s.asked = nil
}

func TestProducersReceiveQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFakeQueries()
		p := NewProducers(3, q, nil, slog.New(slog.DiscardHandler))
		defer p.Close()
		var a, b fakeProducer
		record, two := p.NewConnID([]byte("a")), p.NewConnID([]byte("b"))
		if record == 0 || record == two {
			t.Fatal(record, two)
		}
		p.Register(Target{caller: &Caller{Principal: testPrincipal}, owner: "me", name: "Orders"}, record, &a)
		p.Register(Target{caller: &Caller{Principal: testPrincipal}, owner: "me", name: "orders"}, two, &b)
		p.Register(Target{caller: &Caller{Principal: testPrincipal}, owner: "me", name: "orders"}, two, &b)
		if got := q.open(); got != "map[me/orders:1]" {
			t.Fatal(got)
		}
		q.give <- []api.Query{{ID: 1, Origin: api.Origin{Node: 3, Conn: two}}, {ID: 2, Origin: api.Origin{Node: 3, Conn: record}}}
		a.want(t, "Orders 2")
		b.want(t, "orders 1")
		for origin, want := range map[api.Origin]string{{Node: 3, Conn: two}: "10.0.0.1:5", {Node: 4, Conn: two}: "", {Node: 3, Conn: two + 1}: ""} {
			if got := p.Address(origin); got != want {
				t.Errorf("%+v is at %q, want %q", origin, got, want)
			}
		}

		// The client sent the message over another connection, at this node or another.
		q.give <- []api.Query{{ID: 7, Origin: api.Origin{Node: 3, Conn: two + 5}}, {ID: 8, Origin: api.Origin{Node: 4, Conn: record + 5}}}
		a.want(t, "Orders 8")
		b.want(t, "orders 7")

		// Unrelated connections are queried in turn.
		q.give <- []api.Query{{ID: 3, Origin: api.Origin{Node: 4, Conn: 9}}, {ID: 4, Origin: api.Origin{Node: 4, Conn: 9}}}
		synctest.Wait()
		if len(a.asked) != 1 || len(b.asked) != 1 {
			t.Fatalf("%v, %v", a.asked, b.asked)
		}
		a.asked, b.asked = nil, nil

		// The sender has disconnected, and the front end has not noticed yet.
		a.disconnected = true
		q.give <- []api.Query{{ID: 5, Origin: api.Origin{Node: 3, Conn: record}}}
		b.want(t, "orders 5")
		p.Unregister(record)
		q.give <- []api.Query{{ID: 6, Origin: api.Origin{Node: 3, Conn: record}}}
		b.want(t, "orders 6")
		p.Unregister(two)
		if got := q.open(); got != "map[]" {
			t.Fatal("nobody is there to be asked: ", got)
		}
		p.Register(Target{caller: &Caller{Principal: testPrincipal}, owner: "me", name: "orders"}, two, &b)
		if got := q.open(); got != "map[me/orders:1]" {
			t.Fatal(got)
		}
	})
}

// A client that has prepared messages and logs in again elsewhere is queried about them before it sends any more. No other client is
// queried. These probes do not count against the queue's query limit until the client has answered. So a consumer with the same
// client id, which published clients on one machine share, cannot use up the limit.
func TestReconnectedClientsReceiveQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFakeQueries()
		before := NewProducers(4, q, nil, slog.New(slog.DiscardHandler))
		defer before.Close()
		var list []api.Prepared
		for i := range 2 * preparedPageSize {
			list = append(list, api.Prepared{ID: api.MsgID(i + 1), Origin: api.Origin{Node: 4, Conn: before.NewConnID([]byte("other"))}, Next: time.Now().Add(-time.Second)})
		}
		origin := api.Origin{Node: 4, Conn: before.NewConnID([]byte("till"))}
		q.prepared = map[string][]api.Prepared{"orders": append(list,
			api.Prepared{ID: 5000, Origin: origin, Next: time.Now().Add(-time.Second)},
			api.Prepared{ID: 5001, Origin: origin}, // undecided
			api.Prepared{ID: 5002, Origin: origin, Next: time.Now().Add(20 * time.Second)},
		), "idle": nil}
		q.broken = 3 // the node was stopped, and its sets have no leader yet
		p := NewProducers(3, q, nil, slog.New(slog.DiscardHandler))
		defer p.Close()
		var till, silent, consumer, disconnected fakeProducer
		p.LoggedIn(testPrincipal, p.NewConnID([]byte("consumer")), &consumer)
		number, left := p.NewConnID([]byte("till")), p.NewConnID([]byte("till"))
		p.LoggedIn(testPrincipal, number, &till)
		p.LoggedIn(testPrincipal, p.NewConnID([]byte("till")), &silent)
		p.LoggedIn(testPrincipal, left, &disconnected)
		p.Unregister(left)
		<-time.After(900 * time.Millisecond)
		till.want(t, "orders 5000")
		silent.want(t, "orders 5000")
		if got := q.open(); got != "map[]" {
			t.Fatal("who has not answered takes questions: ", got)
		}
		p.Register(Target{caller: &Caller{Principal: testPrincipal}, owner: "me", name: "orders"}, number, &till) // it has answered
		if got := q.open(); got != "map[me/orders:1]" {
			t.Fatal(got)
		}
		<-time.After(70 * time.Second)
		till.want(t)
		silent.want(t, "orders 5000", "orders 5000", "orders 5000", "orders 5000", "orders 5000", "orders 5002")
		q.give <- []api.Query{{ID: 5000, Origin: origin}}
		till.want(t, "orders 5000")
		q.mu.Lock()
		q.prepared["orders"] = list
		q.mu.Unlock()
		<-time.After(2 * maxProbeInterval)
		silent.want(t)
		consumer.want(t)
		disconnected.want(t)
		p.Unregister(number)
		if got := q.open(); got != "map[]" {
			t.Fatal(got)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.candidateSets) != 0 {
			t.Fatal("there is nothing to ask, and somebody is remembered")
		}
	})
}

func TestProducersOutliveFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFakeQueries()
		p := NewProducers(3, q, nil, slog.New(slog.DiscardHandler))
		var a fakeProducer
		number := p.NewConnID(nil)
		p.Register(Target{caller: &Caller{Principal: testPrincipal}, owner: "me", name: "q"}, number, &a)
		for range 3 {
			q.fail <- errors.New("no leader")
			if got := q.open(); got != "map[]" {
				t.Fatal("asked again at once: ", got)
			}
			<-time.After(time.Second)
		}
		q.give <- []api.Query{{ID: 1}}
		a.want(t, "q 1")
		<-time.After(time.Minute) // a long poll that ends empty is repeated at once
		if got := q.open(); got != "map[me/q:1]" {
			t.Fatal(got)
		}
		q.fail <- fmt.Errorf("route: %w", api.ErrQueueNotExist)
		if got := q.open(); got != "map[]" {
			t.Fatal(got)
		}
		p.Register(Target{caller: &Caller{Principal: testPrincipal}, owner: "me", name: "q"}, number, &a) // a queue with this name exists again
		if got := q.open(); got != "map[me/q:1]" {
			t.Fatal(got)
		}
		p.Close()
		if got := q.open(); got != "map[]" {
			t.Fatal(got)
		}
		p.Register(Target{caller: &Caller{Principal: testPrincipal}, owner: "me", name: "q"}, number, &a)
		if got := q.open(); got != "map[]" {
			t.Fatal(got)
		}
	})
}
