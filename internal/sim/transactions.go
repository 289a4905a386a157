package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// Producers of transactional queues prepare messages, and commit or roll them back: soon, late, twice, twice with different
// decisions, or never. Other clients do what frontend.Producers does on every node: they wait for queries about undecided messages
// and relay them to a producer, which may or may not answer.

// prepare sends one or a few prepared messages.
func (a *actor) prepare() {
	op := &check.Op{Kind: check.Prepare}
	prepare := &api.Prepare{Origin: api.Origin{Node: pick(a.rng, a.w.nodes).id, Conn: uint64(a.number)}}
	for range 1 + a.rng.IntN(4) {
		b := a.body()
		op.Bodies, prepare.Bodies = append(op.Bodies, b), append(prepare.Bodies, []byte(b))
	}
	prepare.Attributes = a.makeHeaders(prepare.Bodies)
	if a.rng.chance(30) {
		prepare.Interval = a.rng.between(50*time.Millisecond, time.Second).Truncate(time.Millisecond)
	}
	a.invoke(op)
	a.ask(prepare, time.Second, func(ans answer) {
		if ans.outcome == check.OK {
			op.IDs = ans.reply.IDs
			a.q.prepared = append(a.q.prepared, op.IDs...)
			a.planDecisions(op.IDs)
		}
		a.finish(op, ans)
		a.afterThinkTime(a.produce)
	})
}

// produce sends to a transactional queue: mostly prepared messages, and some ordinary messages.
func (a *actor) produce() {
	if a.rng.chance(75) {
		a.prepare()
	} else {
		a.send()
	}
}

// planDecisions schedules the producer's decisions about messages that it has prepared.
func (a *actor) planDecisions(ids []api.MsgID) {
	commit := a.rng.chance(60)
	soon := a.rng.skewedLow(0, 300*time.Millisecond)
	switch p := a.rng.IntN(100); {
	case p < 50:
		a.w.after(soon, func() { a.decideSome(ids, commit) })
	case p < 65:
		a.w.after(a.rng.between(0, 2*time.Second), func() { a.decideSome(ids, commit) })
	case p < 75: // twice, and perhaps differently
		again := a.rng.chance(70) == commit
		a.w.after(soon, func() { a.decideSome(ids, commit) })
		a.w.after(a.rng.skewedLow(0, time.Second), func() { a.decideSome(ids, again) })
	default: // the server has to query the producer
	}
}

func (a *actor) decideSome(ids []api.MsgID, commit bool) {
	if a.w.phase == loading {
		a.decide(ids, commit, func(*check.Op) {})
	}
}

// decide commits or rolls back.
func (a *actor) decide(ids []api.MsgID, commit bool, then func(op *check.Op)) {
	op := &check.Op{Kind: check.Decide}
	decide := &api.Decide{}
	for _, id := range ids {
		op.Decisions = append(op.Decisions, check.Decision{ID: id, Commit: commit})
		decide.Decisions = append(decide.Decisions, api.Decision{ID: id, Commit: commit})
	}
	a.invoke(op)
	a.ask(decide, time.Second, func(ans answer) {
		if ans.outcome == check.OK {
			op.Done = make([]bool, len(ids))
			for i, e := range ans.reply.Errors {
				op.Done[i] = e == nil
				if committed := e.Equal(api.ErrAlreadyCommitted); committed || e.Equal(api.ErrAlreadyRolledBack) {
					op.Earlier = append(op.Earlier, check.Decision{ID: ids[i], Commit: committed})
					a.w.stats.hit("decisions remembered")
				}
			}
		}
		a.finish(op, ans)
		then(op)
	})
}

// relayQueries waits for queries on behalf of a random node, and passes them to the producer.
func (a *actor) relayQueries() {
	queries := &api.Queries{Max: 1 + a.rng.IntN(10), Wait: a.rng.between(50*time.Millisecond, time.Second), Node: pick(a.rng, a.w.nodes).id}
	a.ask(queries, queries.Wait+time.Second, func(ans answer) {
		if ans.outcome == check.OK {
			for _, q := range ans.reply.Queries {
				a.answerQuery(q)
			}
		}
		a.afterThinkTime(a.relayQueries)
	})
}

// answerQuery simulates a producer that gets a query. It decides, or it does not know yet or is gone.
func (a *actor) answerQuery(q api.Query) {
	a.w.stats.hit("queries")
	if a.rng.chance(50) {
		commit := a.rng.chance(60)
		a.w.after(a.rng.skewedLow(0, 200*time.Millisecond), func() { a.decideSome([]api.MsgID{q.ID}, commit) })
	}
}

// commitUndecided commits all undecided messages once the queue is drained, and then drains it again. No undecided message may have
// been delivered before, and none may be lost.
func (a *actor) commitUndecided() {
	const atATime = 16
	if len(a.q.prepared) == 0 {
		a.listPrepared(0, func() {
			a.q.decided = true
			a.drain()
		})
		return
	}
	n := min(atATime, len(a.q.prepared))
	a.decide(a.q.prepared[:n:n], true, func(op *check.Op) {
		if op.Outcome != check.OK {
			a.w.after(50*time.Millisecond, a.commitUndecided)
			return
		}
		for _, done := range op.Done {
			if done {
				a.w.stats.hit("undecided to the end")
			}
		}
		a.q.decidedAtEnd, a.q.prepared = append(a.q.decidedAtEnd, a.q.prepared[:n]...), a.q.prepared[n:]
		a.commitUndecided()
	})
}

// listPrepared lists the prepared messages with ids above after, as an operator would. No decided message may be listed. The
// remaining messages belong to producers that never learned that their prepare was stored.
func (a *actor) listPrepared(after api.MsgID, then func()) {
	const atATime = 3
	a.ask(&api.ListPrepared{Max: atATime, After: after}, time.Second, func(ans answer) {
		if ans.outcome != check.OK {
			a.w.after(50*time.Millisecond, func() { a.listPrepared(after, then) })
			return
		}
		list := ans.reply.Prepared
		for _, p := range list {
			if p.ID <= after || p.Bytes == 0 || slices.Contains(a.q.decidedAtEnd, p.ID) {
				a.w.violation("decided and listed", "%s: message %d is listed as prepared: %+v", a.q.name, p.ID, p)
			}
		}
		a.w.stats.hit("lists of what is prepared")
		if len(list) >= atATime {
			slices.SortFunc(list, func(a, b api.Prepared) int { return cmp.Compare(a.ID, b.ID) })
			a.listPrepared(list[atATime-1].ID, then)
			return
		}
		then()
	})
}
