package client

import (
	"errors"
	"strings"
	"time"

	"github.com/opencmq/cmq/client/internal/link"
	"github.com/opencmq/cmq/client/internal/wire"
)

// The service sends the queries of a queue to the connections that have prepared or decided its messages. A program
// that has restarted may prepare nothing for days, and the pool connects only for a call. So from the first use of a
// queue that has a Checker, the Client registers a connection in the background, and replaces it when it ends.

const (
	// The pause before an attempt to replace a connection doubles between these limits.
	minReconnectPause = 250 * time.Millisecond
	maxReconnectPause = 8 * time.Second
	// deniedPause follows a registration that lacked the permission. Every denial is a record in the audit log.
	deniedPause = 10 * time.Minute
)

// noteUse records that the program uses a queue. It never blocks. k may be nil.
func (k *checks) noteUse(queue string) {
	if k == nil || len(k.used) == 0 {
		return
	}
	select {
	case k.used[strings.ToLower(queue)] <- struct{}{}: // nil for a queue without a Checker
	default:
	}
}

// stayRegistered runs until the Client is closed. If the queue does not exist, it waits for the next use.
func (k *checks) stayRegistered(queue string, used <-chan struct{}) {
	for {
		select {
		case <-used:
		case <-k.ctx.Done():
			return
		}
		for conn := k.connect(queue, 0); conn != nil; conn = k.connect(queue, minReconnectPause) {
			select {
			case <-conn.Ended():
			case <-k.ctx.Done():
			}
		}
	}
}

// connect waits, and then returns a connection that gets the queue's queries. It returns nil if the Client is closed
// or the queue does not exist.
func (k *checks) connect(queue string, wait time.Duration) *link.Conn {
	for {
		select {
		case <-time.After(wait):
		case <-k.ctx.Done():
			return nil
		}
		select {
		case <-k.used[strings.ToLower(queue)]: // this attempt also serves the uses so far
		default:
		}
		conn, err := k.register(queue)
		switch {
		case err == nil, errors.Is(err, ErrQueueNotExist):
			return conn
		case errors.Is(err, ErrNoRights):
			k.t.c.log.Warn("the checker is not asked about prepared messages, because a permission is missing",
				"queue", queue, "error", err)
			wait = deniedPause
		default:
			k.t.c.log.Debug("no connection for queries about prepared messages; retrying", "queue", queue, "error", err)
			wait = min(max(2*wait, minReconnectPause), maxReconnectPause)
		}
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
	call := link.NewCall() // t.call would count as a use of the queue
	call.Request = wire.Request{Cmd: wire.Confirm, Name: queue, Decisions: []wire.Decision{{State: wire.Commit}}}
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
