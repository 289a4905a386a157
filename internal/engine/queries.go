package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// queryScheduler asks producers about prepared messages, and counts the messages that remain undecided. It owns the queryState of
// every shard.
type queryScheduler struct {
	*replicaState
	views   *shardViews
	alarms  *alarms
	enqueue func(*Call)
}

// queryState is the leader's state for the queries that ask producers to decide a shard's prepared messages. The front end of every
// node with producers of the queue parks a call here, as consumers do for messages. A query is counted in the log before it is sent,
// and none is counted while no call is parked to deliver it.
type queryState struct {
	parked    []*Call // oldest first
	inFlight  bool    // queries are queued or proposed; the next ones wait for them
	nextQuery alarm

	undecided     int64 // undecided messages at the last check
	nextUndecided alarm // for the next message to become undecided
	quietUntil    int64 // no further warning is logged before this time
}

// idle reports whether the state is empty and can be freed.
func (a *queryState) idle() bool {
	return a == nil || len(a.parked) == 0 && !a.inFlight && a.nextQuery.at == 0 && a.undecided == 0 && a.nextUndecided.at == 0
}

// queryState returns the shard's query state, or nil if it has none.
func (s *shard) queryState() *queryState {
	if s.waitState == nil {
		return nil
	}
	return s.waitState.queries
}

// ensureQueryState returns the shard's query state, creating it if necessary.
func (s *shard) ensureQueryState() *queryState {
	b := s.ensureWaitState()
	if b.queries == nil {
		b.queries = new(queryState)
	}
	return b.queries
}

// undecided returns the number of the shard's undecided messages at the last check.
func (s *shard) undecided() int64 {
	if a := s.queryState(); a != nil {
		return a.undecided
	}
	return 0
}

// maxQueries is the maximum number of queries in one reply.
const maxQueries = 64

// await handles a call that waits for queries.
func (q *queryScheduler) await(c *Call, ask *api.Queries) {
	c.maxItems, c.node = ask.Max, ask.Node
	if !q.b.Has(c.req.Shard) {
		q.enqueue(c) // the entry that opens the shard may not be applied yet
		return
	}
	if wait := ask.Wait.Milliseconds(); wait > 0 {
		c.until = q.now + wait
	}
	q.park(q.views.shard(c.req.Shard), c)
}

// park parks a call until there are queries for it or its time is up.
func (q *queryScheduler) park(s *shard, c *Call) {
	a := s.ensureQueryState()
	c.parked = true
	a.parked = append(a.parked, c)
	q.schedule(s)
	switch {
	case !c.parked:
	case c.until <= q.now:
		q.views.unpark(c)
		c.finish(&Result{}, nil)
	default:
		q.alarms.setTimeout(c, c.until, func(int64) {
			if c.parked && c.done != nil {
				q.views.unpark(c)
				c.finish(&Result{}, nil)
			}
		})
	}
}

// schedule queues the queries that are due if a call is parked to deliver them. If none is due, it sets the alarm for the
// next query.
func (q *queryScheduler) schedule(s *shard) {
	a := s.queryState()
	if a == nil || len(a.parked) == 0 || a.inFlight || q.diskTooFullFor(api.KindReceive) {
		return
	}
	c, ids := q.assign(s)
	if c != nil {
		c.ids, a.inFlight = ids, true
		q.views.unpark(c)
		q.enqueue(c)
		return
	}
	at := q.b.NextQuery(s.id)
	if at == 0 || a.nextQuery.dueBy(at) {
		return
	}
	q.alarms.move(&a.nextQuery, at, func(int64) {
		q.schedule(s)
		s.freeIfIdle()
	})
}

// assign chooses a parked call and the due queries for it: those whose producer is at the caller's node, and those whose
// producer's node has no parked call.
func (q *queryScheduler) assign(s *shard) (c *Call, ids []api.MsgID) {
	parked := s.waitState.queries.parked
	at := func(node api.NodeID) int {
		return slices.IndexFunc(parked, func(c *Call) bool { return c.node == node })
	}
	looked := 0
	q.b.DueQueries(s.id, q.now, func(id api.MsgID, origin api.Origin) bool {
		own := at(origin.Node)
		if c == nil {
			c = parked[max(own, 0)]
		}
		if own < 0 || origin.Node == c.node {
			ids = append(ids, id)
		}
		looked++
		return looked < maxQueries && len(ids) < c.maxItems
	})
	return c, ids
}

// complete returns the queries to the caller. If all their messages were decided meanwhile, the call is parked again.
func (q *queryScheduler) complete(c *Call, queries []api.Query) {
	s := q.views.byID[c.req.Shard]
	if s != nil && s.queryState() != nil {
		s.waitState.queries.inFlight = false
		s.freeIfIdle()
	}
	switch {
	case len(queries) > 0:
		q.stats.Asked.Add(uint64(len(queries)))
		c.finish(&Result{Reply: api.Reply{Queries: slices.Clone(queries)}}, nil)
	case c.cancelled || c.until <= q.now:
		c.finish(&Result{}, nil)
	case !q.b.Serves(c.req.Shard):
		c.refuse(q.b.WhyNotServed(c.req.Shard))
	case q.b.Outdated(c.req.Shard, c.req.Epoch):
		c.refuse(api.ErrSealed)
	case !q.leading || s == nil:
		c.finish(nil, &api.NotLeaderError{Set: q.cfg.Set})
	default:
		q.park(s, c)
	}
}

// decide queues commits and rollbacks. Committed messages are receivable at once, so it also wakes parked polls.
func (m *Machine) decide(c *Call, call *api.Decide) {
	m.enqueue(c)
	s := m.views.shard(c.req.Shard)
	s.sends += commits(call.Decisions)
	m.polls.wake(s)
}

func commits(decisions []api.Decision) (n int64) {
	for _, d := range decisions {
		if d.Commit {
			n++
		}
	}
	return n
}

func (m *Machine) completeDecide(c *Call, decisions []api.Decision, errs []*api.Error) {
	if s := m.views.byID[c.req.Shard]; s != nil {
		s.sends -= commits(decisions)
	}
	for i, e := range errs {
		switch {
		case e != nil:
		case decisions[i].Commit:
			m.stats.Committed.Add(1)
		default:
			m.stats.RolledBack.Add(1)
		}
	}
}

// undecidedLogInterval is the minimum time between two warnings about one shard's undecided messages, in milliseconds.
const undecidedLogInterval = 10_000

// watchUndecided counts the shard's undecided messages and logs a warning if their number has grown. It sets an alarm for the time
// at which the next message becomes undecided.
func (q *queryScheduler) watchUndecided(s *shard) {
	before := s.undecided()
	if q.b.PreparedCount() == 0 && before == 0 {
		return
	}
	all, undecided := q.b.Prepared(s.id, q.now)
	if all == 0 && before == 0 {
		return
	}
	a := s.ensureQueryState()
	defer s.freeIfIdle()
	q.stats.Undecided.Add(undecided - before)
	a.undecided = undecided
	if undecided > before {
		q.cfg.Logger.Warn("prepared messages are undecided: their producers are not connected, or did not answer; "+
			"start the producers, or list the messages with cmq queue undecided and use cmq queue decide",
			"set", q.cfg.Set, "queue", q.cfg.queueName(s.id.Queue()), "shard", s.id, "undecided", undecided, "prepared", all)
		a.quietUntil = q.now + undecidedLogInterval
	}
	at := q.b.NextUndecided(s.id, q.now)
	if at == 0 || a.nextUndecided.dueBy(max(at, a.quietUntil)) {
		return
	}
	at = max(at, a.quietUntil)
	q.alarms.move(&a.nextUndecided, at, func(int64) { q.watchUndecided(s) })
}
