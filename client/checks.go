package client

import (
	"context"
	"strconv"
	"strings"
	"sync"

	"github.com/opencmq/cmq/client/internal/link"
	"github.com/opencmq/cmq/client/internal/wire"
)

const (
	// maxChecks limits the number of Checkers that run concurrently.
	maxChecks = 64
	// maxPendingChecks limits the queries that wait or are being answered. After an outage, the service asks about all
	// prepared messages at once, and counts a query even if the Client drops it.
	maxPendingChecks = 1 << 17
)

// checks answers the service's queries about prepared messages.
type checks struct {
	t      *tcpCarrier
	ctx    context.Context // cancelled by close
	cancel context.CancelFunc
	used   map[string]chan struct{} // for each queue with a Checker, in lower case; see noteUse; the map never changes

	mu      sync.Mutex
	running int                  // goroutines in answerWaiting
	waiting []query              // oldest first
	pending map[query]*link.Conn // those that wait or are being answered, and the connection that asked last
	closed  bool
	work    sync.WaitGroup
}

type query struct {
	queue string
	id    uint64
}

func (k *checks) init(t *tcpCarrier) {
	k.t = t
	k.pending = map[query]*link.Conn{}
	k.used = map[string]chan struct{}{}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	for key, checker := range t.c.settings.checkers {
		used := make(chan struct{}, 1)
		k.used[key] = used
		k.work.Go(func() { k.stayRegistered(checker.queue, used) })
	}
}

func (k *checks) close() {
	k.mu.Lock()
	k.closed = true
	k.mu.Unlock()
	k.cancel()
	k.work.Wait()
}

// onQuery runs on the reader goroutine of a connection, so it does not wait for the Checker.
func (k *checks) onQuery(conn *link.Conn, queue string, id uint64) {
	if k.used[strings.ToLower(queue)] == nil {
		k.t.c.log.Warn("the service asks about a prepared message, but there is no checker for its queue",
			"queue", queue, "msg_id", id)
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	q := query{queue, id}
	if k.pending[q] != nil {
		k.pending[q] = conn
		return
	}
	if k.closed || len(k.pending) == maxPendingChecks {
		return
	}
	k.pending[q] = conn
	k.waiting = append(k.waiting, q)
	if k.running < maxChecks {
		k.running++
		k.work.Go(k.answerWaiting)
	}
}

// answerWaiting answers queries until none waits.
func (k *checks) answerWaiting() {
	for q, found := k.next(); found; q, found = k.next() {
		state, decided := k.check(q).wire()
		k.mu.Lock()
		conn := k.pending[q]
		delete(k.pending, q)
		k.mu.Unlock()
		if decided {
			k.answer(conn, q, state)
		}
	}
}

// next takes the oldest waiting query. If there is none, the calling goroutine must end.
func (k *checks) next() (q query, found bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed || len(k.waiting) == 0 {
		k.running--
		k.waiting = nil
		return q, false
	}
	q = k.waiting[0]
	k.waiting = k.waiting[1:]
	return q, true
}

// check calls the Checker. One that panics decides nothing.
func (k *checks) check(q query) State {
	defer func() {
		if r := recover(); r != nil {
			k.t.c.log.Error("a checker panicked; the service will ask again",
				"queue", q.queue, "msg_id", q.id, "panic", r)
		}
	}()
	return k.t.c.settings.checkers[strings.ToLower(q.queue)].check(k.ctx, q.queue, strconv.FormatUint(q.id, 10))
}

// answer sends a decision on the connection that the query came from.
func (k *checks) answer(conn *link.Conn, q query, state wire.State) {
	call := k.t.call(wire.Confirm, q.queue)
	defer k.t.put(call)
	call.Request.Decisions = append(call.Request.Decisions, wire.Decision{ID: q.id, State: state})
	if err := conn.Do(k.ctx, call, k.t.c.timeout); err != nil {
		k.t.c.log.Warn("a commit or rollback got no response; the service will ask again",
			"queue", q.queue, "msg_id", q.id, "error", err)
		return
	}
	for _, d := range call.Answer.Decisions {
		if err := decisionError(state, d); ErrAlreadyCommitted.matches(err) || ErrAlreadyRolledBack.matches(err) {
			k.t.c.log.Error("a checker contradicts an earlier decision", "queue", q.queue, "msg_id", q.id, "error", err)
		}
	}
}
