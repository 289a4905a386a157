package client

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// Every send and publish is a request of a timed session, which the service opens when it stores the first one. See
// "Sending once" in DESIGN.md.

const (
	// timeStep is the precision of a request's time. The service joins single sends only if their times are equal.
	timeStep = 100 * time.Millisecond
	// probeEvery is how often a Client tries a session again at a queue or topic that has refused one.
	probeEvery = time.Minute
	// maxCorrections limits how often one attempt is made again with the time and the epoch that the service names.
	maxCorrections = 2
	// maxLead is how far the time of a request may be ahead of the service's clock.
	maxLead = 10 * time.Second
	// maxDestinations limits the queues and topics whose sessions a Client keeps. New sessions cost no request.
	maxDestinations = 1 << 14
)

// The Reasons for which the service refuses a request of a timed session.
const (
	reasonNoSessions   = "session_unsupported" // the queue or topic has none at present
	reasonSessionShard = "session_shard"       // the request's shard is full or lost, and another one may not be
	reasonSessionTime  = "session_time"        // the Args are the time and the epoch to use
	reasonSetLost      = "set_lost"
)

// destination is a queue or a topic.
type destination struct {
	name    string
	isTopic bool
}

// sessionPools has the sessions of a Client.
type sessionPools struct {
	mu sync.RWMutex
	of map[destination]*sessionPool
}

func (p *sessionPools) poolOf(to destination) *sessionPool {
	p.mu.RLock()
	pool := p.of[to]
	p.mu.RUnlock()
	if pool != nil {
		return pool
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of[to] == nil {
		if p.of == nil || len(p.of) >= maxDestinations {
			p.of = make(map[destination]*sessionPool)
		}
		p.of[to] = new(sessionPool)
	}
	return p.of[to]
}

// sessionPool has the sessions with one destination. It has several only if one could not number all requests in
// flight.
type sessionPool struct {
	mu       sync.Mutex
	sessions []*timedSession
	current  int           // index of the session that numbers new requests while it has room
	offset   time.Duration // of the service's clock; 0 until it has refused a time
	epoch    uint64
	accepted bool      // the service has stored a request of these sessions
	probeAt  time.Time // zero, unless the destination has refused sessions; requests have none until then
}

// timedSession numbers requests. Invariant: next-lowest <= maxUnanswered, so the service still has the result of every
// request that may be repeated.
type timedSession struct {
	id     uint64
	next   uint64
	lowest uint64              // all requests below it have ended
	ended  [maxUnanswered]bool // for the requests from lowest on, by number modulo the length
}

// ticket is the place of one request in a timed session. The zero value has none.
type ticket struct {
	wire.Session
	pool *sessionPool
	of   *timedSession
}

// take returns the ticket for a new request. It returns the zero ticket if the request must do without a session.
func (p *sessionPool) take(now time.Time) ticket {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.probeAt.IsZero() {
		if now.Before(p.probeAt) {
			return ticket{}
		}
		p.probeAt = now.Add(probeEvery) // one request finds out for all
	}
	s := p.withRoomLocked()
	at := max(now.Add(p.offset).Truncate(timeStep).UnixMilli(), 1)
	request := wire.Session{ID: s.id, Epoch: p.epoch, Number: s.next, Acked: s.lowest, Time: uint64(at)}
	s.next++
	return ticket{request, p, s}
}

func (p *sessionPool) withRoomLocked() *timedSession {
	for range p.sessions {
		if s := p.sessions[p.current]; s.next-s.lowest < maxUnanswered {
			return s
		}
		p.current = (p.current + 1) % len(p.sessions)
	}
	p.current = len(p.sessions)
	p.sessions = append(p.sessions, &timedSession{id: max(rand.Uint64(), 1), next: 1, lowest: 1})
	return p.sessions[p.current]
}

// end records that the request will not be repeated again. It must be called once.
func (t *ticket) end(stored bool) {
	p, s := t.pool, t.of
	p.mu.Lock()
	defer p.mu.Unlock()
	s.ended[t.Number%maxUnanswered] = true
	for s.ended[s.lowest%maxUnanswered] {
		s.ended[s.lowest%maxUnanswered] = false
		s.lowest++
	}
	if stored {
		p.accepted = true
		p.probeAt = time.Time{}
	}
}

// correct adopts the time and the epoch that a refusal names.
func (p *sessionPool) correct(refused *Error, now time.Time) {
	args := refused.Args()
	if len(args) < 2 {
		return
	}
	at, errTime := strconv.ParseInt(args[0], 10, 64)
	epoch, errEpoch := strconv.ParseUint(args[1], 10, 64)
	if errors.Join(errTime, errEpoch) != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offset = time.UnixMilli(at).Sub(now)
	p.epoch = epoch
}

// clockError is the refusal of a repeat whose time is ahead of the service's clock. The repeat cannot get another time,
// because a node with another clock may have stored an earlier attempt. It can only wait for its time to come.
type clockError struct {
	lead time.Duration
	err  error
}

func (e *clockError) Error() string {
	return fmt.Sprintf("the clock of this machine is about %v ahead of the service's, which allows %v; "+
		"synchronize the clocks: %v", e.lead.Round(time.Second), maxLead, e.err)
}

func (e *clockError) Unwrap() error { return e.err }

// endsSoon reports whether the service will accept the request's time within the usual period of repeats.
func (e *clockError) endsSoon() bool { return e.lead < maxLead+defaultRetryFor }

// explainClock returns err, as a clockError if the service has refused the ticket's time for being ahead.
func (t *ticket) explainClock(refused *Error, err error) error {
	args := refused.Args()
	if refused.Reason != reasonSessionTime || len(args) == 0 {
		return err
	}
	now, errTime := strconv.ParseInt(args[0], 10, 64)
	lead := time.UnixMilli(int64(t.Time)).Sub(time.UnixMilli(now))
	if errTime != nil || lead < maxLead {
		return err
	}
	return &clockError{lead, err}
}

// suspend makes requests do without a session for a while.
func (p *sessionPool) suspend(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probeAt = now.Add(probeEvery)
}

func (p *sessionPool) hasAccepted() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted
}
