package frontend

import (
	"errors"
	"hash/fnv"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// candidateSet holds an account's logged-in connections whose clients may have prepared messages over an earlier connection.
//
// A matching client_id does not prove that a connection can answer queries. Published clients derive the id from the machine's
// address, so a consumer on the producer's machine has the same id. A queue allows only a limited number of queries per message, and
// these must not be wasted on such a consumer. A candidate is therefore probed with uncounted queries, one message at a time, and
// only about messages for which no other connection is being queried. It becomes a producer of the queue as soon as it sends any
// decision.
type candidateSet struct {
	conns []producerConn
	added chan struct{} // signalled when a connection is added
}

const (
	// preparedPageSize is the number of prepared messages that one list request returns.
	preparedPageSize = 1000
	// maxOverdueProbes is the number of overdue messages, per client and queue, through which the probes rotate.
	maxOverdueProbes = 64

	// queryGrace is how long a due query may take to reach a connected producer. After that time the message counts as overdue.
	queryGrace = 500 * time.Millisecond

	minProbeInterval = time.Second
	maxProbeInterval = time.Minute
)

// makeConnID builds a connection id. The upper 32 bits are a hash of the client id used at login, so any node can recognize a client
// that reconnects.
func makeConnID(clientID []byte, n uint64) uint64 {
	h := fnv.New32a()
	h.Write(clientID)
	return max(1, uint64(h.Sum32())<<32|n&(1<<32-1))
}

// clientOf returns the part of a connection id that identifies the client.
func clientOf(number uint64) uint64 { return number >> 32 }

// LoggedIn records that the connection with this id has logged in. Its client may have prepared messages over another connection,
// possibly at another node, so the connection becomes a candidate for queries.
func (p *Producers) LoggedIn(principal *auth.Principal, number uint64, to Producer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	owner := principal.Account()
	if p.closed {
		return
	}
	r := p.candidateSets[owner]
	if r == nil {
		r = &candidateSet{added: make(chan struct{}, 1)}
		p.candidateSets[owner] = r
		p.wg.Go(func() { p.probeLoop(owner, r) })
	}
	r.conns = append(r.conns, producerConn{id: number, principal: principal, Producer: to})
	wake.Signal(r.added)
}

// probeLoop probes the owner's candidates until none is left. A candidate is removed when it disconnects, or when it is a producer
// of every queue in which its client has prepared messages, which includes the case that there is no such queue.
func (p *Producers) probeLoop(owner string, r *candidateSet) {
	pause, retry := minProbeInterval, minQueryBackoff
	for turn := 0; ; turn++ {
		p.mu.Lock()
		conns := slices.Clone(r.conns)
		if len(conns) == 0 || p.closed {
			delete(p.candidateSets, owner)
			p.mu.Unlock()
			return
		}
		p.mu.Unlock()
		var wait time.Duration
		overdue, err := p.overdue(owner, conns)
		if err != nil {
			p.log.Debug("could not list the account's queues whose prepared messages need a status query; retrying", "owner", owner, "error", err)
			wait, retry = retry, backoff.Next(retry, minQueryBackoff, maxQueryBackoff)
		} else {
			p.probeCandidates(owner, conns, overdue, turn)
			wait, pause, retry = pause, backoff.Next(pause, minProbeInterval, maxProbeInterval), minQueryBackoff
		}
		another := clock.Wait(p.ctx, p.clock, wait, r.added)
		if another {
			pause = minProbeInterval
		}
	}
}

// overdue returns, for each client of the connections, the queues in which the client has prepared messages. For each queue it lists
// the first messages whose query is due but has not been sent to any producer.
func (p *Producers) overdue(owner string, conns []producerConn) (map[uint64]map[string][]api.MsgID, error) {
	clients := make(map[uint64]map[string][]api.MsgID)
	for _, c := range conns {
		clients[clientOf(c.id)] = make(map[string][]api.MsgID)
	}
	names, err := p.backend.Transactional(p.ctx, owner)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		for after, more := api.MsgID(0), true; more; {
			reply, err := Ask(p.ctx, p.backend, owner, name, &api.ListPrepared{Max: preparedPageSize, After: after})
			if errors.Is(err, api.ErrQueueNotExist) {
				break
			}
			if err != nil {
				return nil, err
			}
			due := p.clock.Now().Add(-queryGrace)
			for _, m := range reply.Prepared {
				after = m.ID
				queues := clients[clientOf(m.Origin.Conn)]
				if queues == nil || m.Next.IsZero() {
					continue
				}
				ids := queues[name]
				if len(ids) < maxOverdueProbes && !m.Next.After(due) {
					ids = append(ids, m.ID)
				}
				queues[name] = ids
			}
			more = len(reply.Prepared) >= preparedPageSize
		}
	}
	return clients, nil
}

// probeCandidates sends each connection one query for each queue in which its client has prepared messages and of which it is not
// yet a producer. It removes the candidates that have no such queue.
func (p *Producers) probeCandidates(owner string, conns []producerConn, clients map[uint64]map[string][]api.MsgID, turn int) {
	for _, c := range conns {
		unproven := false
		for name, ids := range clients[clientOf(c.id)] {
			if p.has(owner, name, c.id) {
				continue
			}
			unproven = true
			if len(ids) > 0 {
				c.SendQuery(name, ids[turn%len(ids)])
			}
		}
		if !unproven {
			p.mu.Lock()
			p.removeCandidateLocked(owner, c.id)
			p.mu.Unlock()
		}
	}
}

// has reports whether the connection is one of the queue's producers.
func (p *Producers) has(owner, queue string, number uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queues[producerKey{owner, api.FoldName(queue)}]
	return q != nil && q.has(number)
}

func (p *Producers) removeCandidateLocked(owner string, number uint64) {
	if r := p.candidateSets[owner]; r != nil {
		r.conns = slices.DeleteFunc(r.conns, func(c producerConn) bool { return c.id == number })
	}
}
