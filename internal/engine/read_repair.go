package engine

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// repairer completes the results of which some messages could not be read here. It runs on the loop.
type repairer struct {
	*replicaState
	bodies  *bodyReader
	enqueue func(*Call)

	active         []*repair  // results that wait for other replicas
	loggedLostRefs []lostRefs // lost ranges already reported by logQuarantined
}

// repair completes a result of which some messages could not be read here.
//
// An unreadable message is not necessarily damaged. It may have been deleted or expired between its delivery and the read, and
// compaction may have removed it. The state distinguishes the cases: a message must exist only if it is still locked by this
// delivery, or still at its place in the transfer list. Such a message is fetched from the other replicas. If no replica has the message
// or its reference, it can never be read, and the leader deletes it through the log, so that all replicas agree.
type repair struct {
	owner   *repairer
	r       *Result
	done    func(error)
	err     error      // why a message that still exists could not be fetched
	refsErr error      // why references could not be repaired
	lost    []lostRefs // references that no replica has
}

// lostRefs is the positions [lo, hi) of a lane whose references no replica has.
type lostRefs struct {
	key    msgindex.Key
	lo, hi uint64
}

func lostOf(d *msgindex.DamageError) lostRefs { return lostRefs{d.Key, d.Lo, d.Hi} }

// ReadRepair completes a result that ReadBodies could not complete. Deleted and lost messages are left out of the reply. Messages
// that cannot be fetched now are also left out, and done gets an error if no message remains because of that. Such messages stay
// locked, as if their consumer had crashed. done is called on the loop, possibly before ReadRepair returns.
func (m *Machine) ReadRepair(r *Result, done func(error)) {
	m.repairs.start(r, done)
}

// start begins the repair of a result.
func (rp *repairer) start(r *Result, done func(error)) {
	w := &repair{owner: rp, r: r, done: done}
	rp.active = append(rp.active, w)
	w.step()
}

// step drops the failures of messages that no longer exist. It then repairs damaged references, one range at a time, and finally
// fetches the messages.
func (w *repair) step() {
	w.dropRemoved()
	for i := range w.r.failures {
		t := &w.r.failures[i]
		var damage *msgindex.DamageError
		if !t.refKnown && errors.As(t.err, &damage) && !w.isLost(t) && w.r.tries < maxRepairs {
			w.r.tries++
			w.owner.refs.repair(damage, func(err error) {
				if errors.Is(err, maintain.ErrLost) { // the recoverable part has been repaired
					w.lost, err = append(w.lost, lostOf(damage)), nil
				}
				w.readAgain(err)
			})
			return
		}
	}
	w.fetch()
}

// dropRemoved drops the failures of messages that the state no longer needs. The test must be exact: compaction may have removed
// such a message from all replicas, and the search for it cannot end while any replica is unreachable.
func (w *repair) dropRemoved() {
	exists := func(i int) bool { return w.owner.stillExists(w.r, i) }
	if w.r.purpose == forListing || w.r.purpose == forReplay {
		stored := w.owner.b.Stores(w.r.shard, w.r.positions)
		exists = func(i int) bool { return stored[i] }
	}
	w.r.failures = slices.DeleteFunc(w.r.failures, func(t readFailure) bool { return !exists(t.i) && w.drop(&t) })
}

// isLost reports whether no replica has the reference of a message.
func (w *repair) isLost(t *readFailure) bool {
	var damage *msgindex.DamageError
	return !t.refKnown && errors.As(t.err, &damage) && slices.Contains(w.lost, lostOf(damage))
}

// maxRepairs limits the damaged ranges of references that are repaired for one result. Each of its messages may be in a different
// chunk.
const maxRepairs = 16

// drop marks a message to be left out of the reply. It always returns true.
func (w *repair) drop(t *readFailure) bool {
	w.r.positions[t.i].Seq = leftOut
	return true
}

// leftOut marks a message to be left out of the reply. No real position is that high.
const leftOut = 1<<64 - 1

// stillExists reports whether the state still needs message i of a receive or a transfer list.
func (rp *repairer) stillExists(r *Result, i int) bool {
	if r.purpose == forDelivery {
		m := &r.Reply.Messages[i]
		handle := m.Handle.Inward(r.shard.Queue())
		return rp.b.Holds(r.shard, handle) || r.mayLackLock && rp.b.IsReturned(r.shard, handle, m.Receipt)
	}
	number, at := rp.b.TransferHead(r.shard, len(r.positions))
	return number == r.Reply.FirstTransfer && i < len(at) && at[i].LaneSeq == r.positions[i]
}

// readAgain retries the failed reads after references were repaired. If the repair failed with err, it goes straight to fetch.
func (w *repair) readAgain(err error) {
	if err != nil {
		w.refsErr = err
		w.fetch()
		return
	}
	places := make([]int, len(w.r.failures))
	for i := range places {
		places[i] = w.r.failures[i].i
	}
	w.owner.cfg.Go(func() {
		w.r.failures = nil
		f := newReadPlan(len(places))
		for _, i := range places {
			w.owner.bodies.resolve(w.r, i, &f)
		}
		w.owner.bodies.read(&f)
	}, w.step)
}

// fetch asks the other replicas for the messages whose location is known but which cannot be read here.
func (w *repair) fetch() {
	var refs []store.Ref
	for i := range w.r.failures {
		t := &w.r.failures[i]
		if t.refKnown {
			w.owner.cfg.Logger.Warn("a message cannot be read on this node; fetching it from other replicas",
				"set", w.owner.cfg.Set, "shard", w.r.shard, "msg_id", w.owner.cfg.messageID(t.ref), "err", t.err)
			refs = append(refs, t.ref)
		} else if !w.isLost(t) {
			w.err = errors.Join(t.err, w.refsErr)
		}
	}
	if len(refs) == 0 {
		w.fetched(nil, nil)
		return
	}
	w.owner.cfg.Fetch(refs, w.fetched)
}

// fetched handles the messages that the other replicas returned.
func (w *repair) fetched(got []store.Message, err error) {
	lost := errors.Is(err, maintain.ErrLost)
	for i := range w.r.failures {
		t := &w.r.failures[i]
		k := slices.IndexFunc(got, func(msg store.Message) bool { return msg.Ref == t.ref })
		switch {
		case w.isLost(t):
			if !w.owner.quarantine(w.r, t) {
				w.err = errors.Join(t.err, maintain.ErrLost)
			}
			w.drop(t)
		case !t.refKnown:
			w.drop(t)
		case k >= 0:
			w.owner.stats.Repaired.Add(1)
			w.owner.bodies.setMessage(w.r, t.i, t.ref, t.sent, &got[k])
		case lost && !isTransient(t.err) && w.owner.quarantine(w.r, t):
			w.drop(t)
		default:
			w.err = fmt.Errorf("set %d: message %v: %w", w.owner.cfg.Set, w.owner.cfg.messageID(t.ref), errors.Join(t.err, err))
			w.drop(t)
		}
	}
	w.end(nil)
}

// isTransient reports whether an error says nothing about the stored data: the system is out of file descriptors or memory at the
// moment.
func isTransient(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// quarantine deletes, through the log, a message that no replica has, if the purpose of the read allows that. It returns
// false if this replica no longer leads.
func (rp *repairer) quarantine(r *Result, t *readFailure) bool {
	req := api.Request{Shard: r.shard, By: api.Caller("").WithRemoval(api.DiscardDamaged)}
	switch {
	case !rp.leading:
		return false
	case r.purpose == forListing, r.purpose == forReplay, !rp.stillExists(r, t.i):
		return true
	case r.purpose == forTransfer && t.i > 0:
		return true
	case r.purpose == forTransfer:
		req.Call = &api.Forget{Number: r.Reply.FirstTransfer + 1}
	case r.mayLackLock:
		m := &r.Reply.Messages[t.i]
		req.Call = &api.Delete{Handles: []api.Handle{m.Handle}, Receipts: []api.Receipt{m.Receipt}}
	default:
		req.Call = &api.Delete{Handles: []api.Handle{r.Reply.Messages[t.i].Handle}}
	}
	what := *t
	rp.enqueue(newCall(req, resultHandlerFunc(func(res *Result, err error) {
		if err != nil || len(res.Reply.Errors) > 0 && res.Reply.Errors[0] != nil {
			return // not deleted; the next receive of the message tries again
		}
		rp.stats.Quarantined.Add(1)
		rp.logQuarantined(r.shard, &what)
	})))
	return true
}

// logQuarantined logs which message was deleted. Lost references may affect very many messages, so their range of positions is
// logged once instead.
func (rp *repairer) logQuarantined(shard api.ShardID, t *readFailure) {
	log := rp.cfg.Logger.With("set", rp.cfg.Set, "queue", rp.cfg.queueName(shard.Queue()), "shard", shard)
	if t.refKnown {
		log.Error("a message is damaged on every replica and was deleted", "msg_id", rp.cfg.messageID(t.ref), "index", t.ref.Index, "slot", t.ref.Slot, "err", t.err)
		return
	}
	var damage *msgindex.DamageError
	if !errors.As(t.err, &damage) || slices.Contains(rp.loggedLostRefs, lostOf(damage)) {
		return
	}
	if len(rp.loggedLostRefs) == maxLoggedLostRefs {
		rp.loggedLostRefs = rp.loggedLostRefs[1:]
	}
	rp.loggedLostRefs = append(rp.loggedLostRefs, lostOf(damage))
	log.Error("a part of the message index is damaged on every replica: the messages at these positions cannot be located, "+
		"and are deleted when a consumer would receive them",
		"lane", damage.Key.Lane, "from", damage.Lo, "to", damage.Hi, "err", t.err)
}

// maxLoggedLostRefs is how many lost ranges of references are remembered as already logged.
const maxLoggedLostRefs = 64

// end calls done, at most once. If err is not nil, it leaves the result untouched, because a goroutine may still be reading into it.
func (w *repair) end(err error) {
	i := slices.Index(w.owner.active, w)
	if i < 0 {
		return
	}
	w.owner.active = slices.Delete(w.owner.active, i, i+1)
	if err == nil {
		err = w.finish()
	}
	w.done(err)
}

// finish removes the marked messages from the reply. It returns an error if no message remains and at least one of them still exists
// but could not be fetched.
func (w *repair) finish() error {
	r := w.r
	if r.peek != nil {
		r.peek.dropUnmatched(r)
	}
	messages := r.Reply.Messages[:0]
	for i := range r.positions {
		if r.inOrder && i > 0 && r.positions[i-1].Seq == leftOut && r.positions[i-1].Lane == r.positions[i].Lane {
			r.positions[i].Seq = leftOut // it stays locked, like the earlier message of its group
		}
		if r.positions[i].Seq != leftOut {
			messages = append(messages, r.Reply.Messages[i])
		} else if r.purpose.copies() {
			r.Reply.Upto = 0
			break
		}
	}
	r.Reply.Messages, r.positions, r.failures = messages, nil, nil
	r.Reply.Overdue = min(r.Reply.Overdue, len(messages))
	if r.peek != nil {
		r.peek.answer(r)
	}
	if len(messages) == 0 {
		return w.err
	}
	return nil
}
