package frontend

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// Producer is a connection that sent prepared messages. The server can query it whether to commit or roll back such a message.
type Producer interface {
	// SendQuery sends a query about a message and does not wait for the answer, which arrives later as a decision or never. queue is
	// spelled as the producer spelled it. SendQuery returns false if the connection is closed.
	SendQuery(queue string, id api.MsgID) bool
	// Address returns the producer's remote address, for display.
	Address() string
}

// Queries is the part of an Unguarded that Producers needs.
type Queries interface {
	Messages
	// Transactional lists the owner's queues that accept prepared messages.
	Transactional(ctx context.Context, owner string) ([]string, error)
}

// Producers forwards queries about prepared messages to the connections of this node that can answer them. For each queue that has a
// producer on this node, it keeps one long poll for queries open at the queue's leader. So a query reaches a producer at any node,
// and no query counts against the queue's limit while no producer is connected.
//
//	leader ──query──► Backend.Queries ──► Producers ──► the connection that sent the message,
//	                                                    else another connection of the same client,
//	                                                    else any connection of the account that sent to the queue
//
// Front ends register and unregister their connections. Producers is safe for concurrent use.
type Producers struct {
	node    api.NodeID
	backend Queries
	clock   clock.Clock
	log     *slog.Logger
	ctx     context.Context
	stop    context.CancelFunc
	wg      sync.WaitGroup

	mu     sync.Mutex
	next   uint64 // counter for connection ids
	queues map[producerKey]*producerQueue
	closed bool

	candidateSets map[string]*candidateSet // by owner
}

type producerKey struct{ owner, queue string } // queue is the case-folded name

// producerQueue holds the producers of one queue. It exists only while the queue has producers.
type producerQueue struct {
	key      producerKey
	conns    []producerConn // in order of registration
	rotation int            // round-robin position among the producers that did not send the message
	stop     context.CancelFunc
}

func (q *producerQueue) has(number uint64) bool {
	return slices.ContainsFunc(q.conns, func(c producerConn) bool { return c.id == number })
}

type producerConn struct {
	id        uint64
	name      string // of the queue, as this producer spells it
	principal *auth.Principal
	Producer
}

const (
	// queryBatchSize is the maximum number of queries that one long poll returns.
	queryBatchSize = 64
	// queriesWait is the duration of one long poll. The exact value does not matter.
	queriesWait = 30 * time.Second

	minQueryBackoff = 50 * time.Millisecond
	maxQueryBackoff = 5 * time.Second
)

// QueryPollKey is the key for clock.Task.Block during a long poll for queries. Push workers use shard ids, which are never 0.
const QueryPollKey = 0

// NewProducers creates the Producers of a node; Close stops it. Connection ids start at a random value, because prepared messages
// store them beyond the life of the process. A nil clock is the real one.
func NewProducers(node api.NodeID, backend Queries, c clock.Clock, log *slog.Logger) *Producers {
	ctx, stop := context.WithCancel(context.Background())
	return &Producers{
		node: node, backend: backend, clock: clock.OrReal(c), log: log, ctx: ctx, stop: stop,
		next: rand.Uint64() >> 1, queues: make(map[producerKey]*producerQueue), candidateSets: make(map[string]*candidateSet),
	}
}

// NewConnID returns an id for a connection of the given client. The connection sends its prepared messages under this id, which is
// never 0.
func (p *Producers) NewConnID(clientID []byte) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next++
	return makeConnID(clientID, p.next)
}

// Register records that the connection with this id has prepared messages in the queue, or has decided about some. It is idempotent.
func (p *Producers) Register(queue Target, number uint64, to Producer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	key := producerKey{queue.owner, api.FoldName(queue.name)}
	q := p.queues[key]
	if q == nil {
		ctx, stop := context.WithCancel(p.ctx)
		q = &producerQueue{key: key, stop: stop}
		p.queues[key] = q
		task := clock.StartTask(p.clock)
		p.wg.Go(func() { p.forwardQueries(ctx, task, q) })
	}
	if !q.has(number) {
		q.conns = append(q.conns, producerConn{number, queue.name, queue.caller.Principal, to})
	}
}

// Address returns the remote address of the producer of a prepared message, or "" if the producer is not connected to this node.
func (p *Producers) Address(from api.Origin) string {
	if from.Node != p.node {
		return ""
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range p.queues {
		for _, c := range q.conns {
			if c.id == from.Conn {
				return c.Address()
			}
		}
	}
	return ""
}

// Unregister removes the connection with this id from all queues and from the reconnection candidates.
func (p *Producers) Unregister(number uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	is := func(c producerConn) bool { return c.id == number }
	for owner := range p.candidateSets {
		p.removeCandidateLocked(owner, number)
	}
	for _, q := range p.queues {
		q.conns = slices.DeleteFunc(q.conns, is)
		if len(q.conns) == 0 {
			p.removeQueueLocked(q)
		}
	}
}

// removeQueueLocked stops forwarding the queries of a queue. The caller holds p.mu.
func (p *Producers) removeQueueLocked(q *producerQueue) {
	q.stop()
	if p.queues[q.key] == q {
		delete(p.queues, q.key)
	}
}

// Close stops all long polls and waits for their goroutines.
func (p *Producers) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.stop()
	p.wg.Wait()
}

// forwardQueries polls for the queue's queries and forwards them, until the queue's last producer has left or the queue is deleted.
func (p *Producers) forwardQueries(ctx context.Context, task *clock.Task, q *producerQueue) {
	defer task.End()
	defer q.stop()
	retry := minQueryBackoff
	for ctx.Err() == nil {
		task.Block(QueryPollKey)
		reply, err := Ask(ctx, p.backend, q.key.owner, q.key.queue, &api.Queries{Max: queryBatchSize, Wait: queriesWait})
		task.Resume()
		if err == nil {
			for _, query := range reply.Queries {
				p.forwardQuery(q, query)
			}
		}
		switch {
		case err == nil:
			retry = minQueryBackoff
			continue
		case errors.Is(err, api.ErrQueueNotExist):
			p.mu.Lock()
			p.removeQueueLocked(q)
			p.mu.Unlock()
			return
		case ctx.Err() == nil:
			p.log.Debug("could not fetch the prepared messages whose producers are due for a status query; the queries are delayed", "queue", q.key.queue, "error", err)
		}
		task.Wait(ctx, retry, nil)
		retry = backoff.Next(retry, minQueryBackoff, maxQueryBackoff)
	}
}

// forwardQuery sends a query to one connection, preferring the sender of the message. If no connection is left, the query is lost,
// and the leader repeats it after the query interval.
func (p *Producers) forwardQuery(q *producerQueue, query api.Query) {
	for _, c := range p.rankProducers(q, query.Origin) {
		if c.SendQuery(c.name, query.ID) {
			return
		}
	}
}

// rankProducers lists the connections that may receive the query, the best first.
func (p *Producers) rankProducers(q *producerQueue, from api.Origin) []producerConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(q.conns)
	if n == 0 {
		return nil
	}
	q.rotation++
	first := q.rotation % n
	all := slices.DeleteFunc(slices.Concat(q.conns[first:], q.conns[:first]), func(c producerConn) bool { return c.principal.KeyRevoked() })
	distance := func(c producerConn) int {
		switch {
		case c.id == from.Conn && from.Node == p.node:
			return 0
		case clientOf(c.id) == clientOf(from.Conn):
			return 1
		}
		return 2
	}
	slices.SortStableFunc(all, func(a, b producerConn) int { return distance(a) - distance(b) })
	return all
}
