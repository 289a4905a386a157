package client

import (
	"errors"
	"strings"
	"time"

	"github.com/opencmq/cmq/client/internal/link"
	"github.com/opencmq/cmq/client/internal/wire"
)

// The service sends the queries of a queue to the connections that have prepared or decided its messages. The pool
// connects only for a call, so an idle producer must replace such a connection itself.

// The pause before an attempt to replace a connection doubles between these limits.
const (
	minReconnectPause = 250 * time.Millisecond
	maxReconnectPause = 8 * time.Second
)

// keepConnected notes that conn may have prepared messages. If their queue has a Checker, the Client from now on keeps
// a connection for its queries, until the Client is closed or the queue is found to be deleted.
func (k *checks) keepConnected(conn *link.Conn, queue string) {
	key := strings.ToLower(queue)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed || k.connected[key] || k.t.c.settings.checkers[key] == nil {
		return
	}
	k.connected[key] = true
	k.work.Go(func() {
		for conn != nil {
			select {
			case <-conn.Ended():
			case <-k.ctx.Done():
			}
			conn = k.reconnect(queue)
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.connected, key)
	})
}

// reconnect returns a connection that gets the queue's queries, or nil if the Client is closed or the queue is deleted.
func (k *checks) reconnect(queue string) *link.Conn {
	for wait := minReconnectPause; ; wait = min(2*wait, maxReconnectPause) {
		select {
		case <-time.After(wait):
		case <-k.ctx.Done():
			return nil
		}
		conn, err := k.register(queue)
		if err == nil || errors.Is(err, ErrQueueNotExist) {
			return conn
		}
		k.t.c.log.Debug("no connection for queries about prepared messages; retrying", "queue", queue, "error", err)
	}
}

// register makes a connection a producer of the queue. The protocol has no command for that, so it sends a decision
// about the id 0, which no message has.
func (k *checks) register(queue string) (*link.Conn, error) {
	t := k.t
	to, err := t.routes.lookup(k.ctx, false, queue)
	if err != nil {
		return nil, err
	}
	call := t.call(wire.Confirm, queue)
	defer t.put(call)
	call.Request.Decisions = []wire.Decision{{State: wire.Commit}}
	conn, err := t.pool.Get(k.ctx, to, t.c.timeout)
	if err == nil {
		err = conn.Do(k.ctx, call, t.c.timeout)
	}
	err = t.outcome("Confirm", conn, call, err)
	if err != nil && len(call.Answer.Decisions) == 0 { // the request failed, and not only its decision
		return nil, err
	}
	return conn, nil
}
