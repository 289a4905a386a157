package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// maxUnanswered limits the requests of a session that are in flight. The service keeps the responses to 1,024 requests, and the
// difference allows for requests that overtake each other.
const maxUnanswered = 512

// session is the opened session of a Producer with Once. Its requests have numbers, by which the service recognizes a
// request that it has already executed.
//
// A request and all its retries use the same number. If the service has forgotten the session, a new session is opened for later
// requests, and the outcome of the requests in flight is unknown.
type session struct {
	q *Queue

	opening chan struct{} // holds a token while a caller is in next, so that only one opens the session
	refusal error         // why the queue has no sessions; guarded by opening, like probeAt
	probeAt time.Time     // until then, refusal is not checked again

	mu      sync.Mutex
	id      uint64              // random
	epoch   uint64              // 0: not open
	last    uint64              // the newest number
	pending map[uint64]struct{} // numbers of the requests that may still be retried
}

func newSession(q *Queue) *session {
	return &session{q: q, opening: make(chan struct{}, 1), pending: make(map[uint64]struct{})}
}

// next returns the session id, epoch and number for a new request. It opens the session first if necessary. It returns
// ErrUnsupportedCombination if the queue has no sessions.
func (s *session) next(ctx context.Context) (*wire.Session, error) {
	select {
	case s.opening <- struct{}{}:
		defer func() { <-s.opening }()
	case <-ctx.Done():
		return nil, ErrClosed
	}
	if s.refusal != nil && time.Now().Before(s.probeAt) {
		return nil, s.refusal
	}
	s.mu.Lock()
	open := s.epoch != 0
	s.mu.Unlock()
	if !open {
		opened, err := s.q.OpenSession(ctx)
		if errors.Is(err, ErrUnsupportedCombination) {
			s.refusal = err
			s.probeAt = time.Now().Add(probeEvery)
			return nil, err
		}
		if err != nil {
			return nil, &TransportError{Endpoint: "tcp", Action: "SendMessage", Err: err} // the send itself was not attempted
		}
		s.mu.Lock()
		s.id, s.epoch, s.last = opened.ID, opened.Epoch, 0
		clear(s.pending)
		s.mu.Unlock()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	s.pending[s.last] = struct{}{}
	return &wire.Session{ID: s.id, Epoch: s.epoch, Number: s.last, Acked: s.ackedLocked()}, nil
}

// ackedLocked returns the lowest pending number. The service may forget the responses to all lower numbers.
func (s *session) ackedLocked() uint64 {
	lowest := s.last
	for n := range s.pending {
		lowest = min(lowest, n)
	}
	return lowest
}

// done records that a request will not be retried again.
func (s *session) done(of *wire.Session, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if of.ID != s.id {
		return
	}
	delete(s.pending, of.Number)
	if sessionLost(err) {
		s.epoch = 0
	}
}

// sessionLost reports whether the service has forgotten the session, or its response to the request.
func sessionLost(err error) bool {
	return errors.Is(err, ErrSession) || errors.Is(err, ErrRequestOld)
}

// temporaryEpoch is set in the epoch of a session that the service has opened while a replica set of the queue was lost.
const temporaryEpoch = 1 << 62

// needsOtherShard reports whether an attempt has stored nothing, and may succeed in a new session. Either the session's
// replica set is lost, or the session has ended because that set has returned.
func needsOtherShard(of *wire.Session, err error) bool {
	refused, ok := errors.AsType[*Error](err)
	if !ok || errors.As(err, new(*DeliveryError)) {
		return false
	}
	return refused.Reason == reasonSetLost || (refused.Is(ErrSession) && of.Epoch&temporaryEpoch != 0)
}
