package engine

import "github.com/opencmq/cmq/internal/api"

// A message costs its consumer two entries, a receive and a delete, but its producer only one. With a single queue of calls,
// consumers with as many requests in flight as the producers would reach half their rate, and the backlog would grow as long as both
// run at full speed. So an entry is filled from two lists:
//
//	priority  deletes, lock changes, and receives of stored messages     half of the entry, plus the space that regular leaves
//	regular   all other calls; a receive follows the sends it expects    the rest
//
// In addition, if a shard's consumers fall behind although they mostly wait for the log, its sends take turns with them. Each
// message that is received and deleted earns credit for slightly less than one sent message. A send without credit is deferred to a
// later entry.
//
// Neither list starves. Each entry takes the first priority call. It also takes the first regular call, unless that is a send with
// fewer than maxDeferrals deferrals; the sends behind it have no more deferrals than it has. So a call with n calls before it in its
// list gets into one of the next n+1+maxDeferrals entries, unless calls of other shards overtake it (see callList). This also bounds what
// a backlog costs producers: a slow consumer does not set their rate.
const (
	// A shard's sends start to take turns when its consumers receive and delete at least turnThreshold messages in one entry. That
	// number must also be at least 1/consumerShare of the shard's messages being sent, and of its locked messages.
	turnThreshold, consumerShare = 8, 6
	// turnEntries is for how many entries the sends keep taking turns after the last entry that met the threshold.
	turnEntries = 4
	// sendCost is the credit that sending a message uses. creditEarned is the credit for receiving a message, and again for deleting
	// it. A backlog thus shrinks by an eighth of the consumed messages.
	sendCost, creditEarned = 16, 7
	// maxDeferrals is how many entries may leave out one send.
	maxDeferrals = 4
)

// turns tracks the shards whose sends take turns with their consumers.
type turns struct {
	*replicaState
	views *shardViews

	of            map[api.ShardID]*turn
	work          map[api.ShardID]int64 // messages that consumers receive and delete in the entry that is being filled
	deferred      []*Call               // reused
	deferredBytes int                   // size of the sends that the last entry deferred
}

// clear forgets all accounts when the leadership ends.
func (ts *turns) clear() { ts.of, ts.work, ts.deferred, ts.deferredBytes = nil, nil, nil, 0 }

// turn is the credit account of one shard.
type turn struct {
	until     uint64 // number of the last entry to which the account applies
	credit    int64
	deferring bool // a send was deferred in this entry, so all later sends are too, which keeps their order
}

// fill adds calls to the entry until its cost is about limit, and returns the calls added.
func (m *Machine) fill(limit int) []*Call {
	q := &m.queue
	calls := make([]*Call, 0, q.priority.fitting(limit)+q.regular.fitting(limit))
	calls = m.fillPriority(calls, max(limit/2, limit-q.regular.cost))
	m.turns.update(m.number, calls)
	return m.fillRegular(calls, limit)
}

// fillPriority adds calls from the priority list, the first one regardless of limit.
func (m *Machine) fillPriority(calls []*Call, limit int) []*Call {
	l, n := &m.queue.priority, 0
	for ; n < len(l.calls); n++ { // the list may grow meanwhile
		c := l.take(n)
		if n > 0 && m.entryCost()+c.cost() > limit {
			break
		}
		added, full := m.add(c)
		if full {
			break
		}
		if added {
			calls = append(calls, c)
		}
	}
	l.remove(n, nil)
	return calls
}

// fillRegular adds calls from the regular list. It adds the first call that is not deferred regardless of limit.
func (m *Machine) fillRegular(calls []*Call, limit int) []*Call {
	l, n, held := &m.queue.regular, 0, m.turns.deferred
	m.turns.deferredBytes = 0
	costBefore := m.entryCost()
	for ; n < len(l.calls); n++ { // the list may grow meanwhile
		c := l.take(n)
		t := m.turns.of[c.req.Shard]
		if t.defers(c) {
			c.deferrals++
			held, m.turns.deferredBytes = append(held, c), m.turns.deferredBytes+c.size
			continue
		}
		begun := m.entryCost() > costBefore // calls that were dropped or refused may have cost nothing
		if (len(held) > 0 && !t.mayPass(c)) || (begun && m.entryCost()+c.cost() > limit) {
			break
		}
		if n > len(held) && c.isUnmeasured() && c.turn-l.calls[0].turn > int64(limit) {
			break // its shard's earlier calls were costly, so the calls in this entry shall not wait for it
		}
		added, full := m.add(c)
		if full {
			break
		}
		if added {
			calls = append(calls, c)
			t.charge(c)
		}
	}
	l.remove(n, held)
	clear(held)
	m.turns.deferred = held[:0]
	return calls
}

// update updates the credit accounts for the entry with this proposal number, which contains the given consumer calls.
func (ts *turns) update(entry uint64, consumers []*Call) {
	for id, t := range ts.of {
		t.deferring = false
		if t.until < entry || !ts.views.backlogged(id) {
			delete(ts.of, id)
		} else if len(consumers) == 0 {
			t.credit = max(t.credit, sendCost*turnThreshold) // without consumer calls in the entry there is no reason to defer sends
		}
	}
	if len(consumers) == 0 {
		return
	}
	if ts.work == nil {
		ts.work, ts.of = make(map[api.ShardID]int64), make(map[api.ShardID]*turn)
	}
	work := int64(0)
	for i, c := range consumers {
		work += c.consumes()
		if i+1 == len(consumers) || consumers[i+1].req.Shard != c.req.Shard {
			ts.work[c.req.Shard], work = ts.work[c.req.Shard]+work, 0
		}
	}
	for id, work := range ts.work {
		t := ts.of[id]
		if ts.consumersLimitedByLog(id, work) {
			if t == nil {
				t = new(turn)
				ts.of[id] = t
			}
			t.until = entry + turnEntries
		}
		if t != nil {
			sends := sendCost * ts.views.shard(id).sends
			t.credit = min(max(t.credit, -sends)+creditEarned*work, max(sends, creditEarned*work))
		}
	}
	clear(ts.work)
}

// consumes returns how many messages a consumer's call concerns.
func (c *Call) consumes() int64 {
	if handles := api.HandlesIn(c.req.Call); handles != nil {
		return int64(len(*handles))
	}
	return int64(c.reserved)
}

// consumersLimitedByLog reports whether a shard's consumers, which handle work messages in this entry, have a backlog and would be
// faster with a larger part of the log.
func (ts *turns) consumersLimitedByLog(id api.ShardID, work int64) bool {
	if work < ts.cfg.turnThreshold() || !ts.views.backlogged(id) {
		return false
	}
	st, _ := ts.b.Status(id, ts.now)
	return consumerShare*work >= max(ts.views.byID[id].sends, st.Inactive)
}

// defers reports whether a call is deferred to a later entry. t may be nil.
func (t *turn) defers(c *Call) bool {
	if t == nil || c.req.Call.Kind() != api.KindSend {
		return false
	}
	t.deferring = t.deferring || t.credit <= 0 && c.deferrals < maxDeferrals
	return t.deferring
}

// mayPass reports whether a call may overtake deferred sends. t may be nil.
func (t *turn) mayPass(c *Call) bool {
	kind := c.req.Call.Kind()
	return (t == nil || !t.deferring) && (kind == api.KindSend || kind == api.KindReceive || kind == api.KindPublish)
}

// charge deducts the cost of a call that was added to the entry. t may be nil.
func (t *turn) charge(c *Call) {
	if t != nil {
		t.credit -= sendCost * int64(len(api.BodiesIn(c.req.Call)))
	}
}
