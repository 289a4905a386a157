package client

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// Session identifies a producer session. The caller stores it, for example in a file, so that a program can restart without storing
// messages twice. Other sends need none: the Client has its own sessions, which end with it.
type Session struct {
	ID    uint64 `json:"id"`
	Epoch uint64 `json:"epoch"`
}

// OpenSession opens a producer session with the queue. A queue remembers 1,024 sessions. A session that is not used while others are
// opened is evicted, and its requests then fail with ErrSession. The split of a linked queue can end a session too.
// A keyed queue with several Shards has no sessions, and returns
// ErrUnsupportedCombination.
//
// It is an extension of cmq. Other services reject it: see Unsupported.
func (q *Queue) OpenSession(ctx context.Context) (Session, error) {
	id := max(rand.Uint64(), 1) // 0 means no session
	epoch, err := q.c.carrier.openSession(ctx, q.name, id)
	return Session{id, epoch}, err
}

// SendNumbered is an idempotent BatchSend. number identifies the request within the session, starting at 1. Repeating a request with
// the same number and bodies stores the messages only once and returns the same ids, whatever the outcome of the first attempt was
// and whichever process made it.
//
// A request may be repeated as long as fewer than 1,024 numbers have followed it. After that the error is ErrRequestOld, and after
// the session is lost it is ErrSession. In both cases it is unknown whether the messages are stored.
func (q *Queue) SendNumbered(ctx context.Context, s Session, number uint64, bodies []string, delay time.Duration) ([]string, error) {
	return q.batchSend(ctx, bodies, &sendOptions{delay: delay, session: &wire.Session{ID: s.ID, Epoch: s.Epoch, Number: number}})
}
