package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/queue"
)

// A front end may report a delete that found no message as a successful repeat. That is wrong if a forced failover has undone the
// delivery: the message is then still waiting here, or is in the reconciliation report, and will be delivered again.

// forkHandles is the handles that a promoted shard had at its fork point. Only the fork snapshot shows which deliveries
// this site had. Once it is gone, the zero value applies: every delivery from before the failover may be undone.
type forkHandles struct {
	at      api.ReplicationPosition
	handles queue.HandleRange
}

// mayBeUndone reports whether a forced failover may have undone a delivery from before it.
func (f forkHandles) mayBeUndone(h api.Handle) bool { return !f.handles.Has(h) }

// undoneCheck is a reply that refuses handles from before a forced failover.
type undoneCheck struct {
	heldAnswer
	shard   api.ShardID
	handles map[int]api.Handle // by their position in the call

	// These are set if the reply waits for the fork snapshot.
	at       api.ReplicationPosition
	snapshot []byte
}

// answerByReceipt answers with handled, but adds the outcomes that only the leader determines: api.ErrHandleUndone,
// api.ErrRedelivered for a change of visibility while a later delivery holds the lock, and api.ErrLockExpired for a
// call with RequireLock whose message is still in the shard, or has recently moved to another queue.
func (m *Machine) answerByReceipt(c *Call, r *broker.Result) {
	res, id := handled(r), c.req.Shard
	handles, receipts := *api.HandlesIn(c.req.Call), api.ReceiptsIn(c.req.Call)
	var earlier map[int]api.Handle
	for i, refusal := range res.Reply.Errors {
		if len(receipts) == 0 || refusal == nil || !refusal.Is(api.ErrHandleInvalid) {
			continue
		}
		if h := handles[i].Inward(id.Queue()); m.b.PredatesFailover(id, h) {
			if earlier == nil {
				earlier = make(map[int]api.Handle)
			}
			earlier[i] = h
		}
		switch {
		case !refusal.Equal(api.ErrMessageGone):
		case c.req.Call.Kind() == api.KindChangeVisibility && m.b.IsInFlight(id, receipts[i]):
			res.Reply.Errors[i] = api.ErrRedelivered
		case *api.RequireLockIn(c.req.Call) && m.b.OutlivesLock(id, receipts[i]):
			res.Reply.Errors[i] = api.ErrLockExpired
		}
	}
	if earlier == nil {
		c.finish(res, nil)
		return
	}
	m.checkUndone(undoneCheck{heldAnswer: heldAnswer{c, res}, shard: id, handles: earlier})
}

// checkUndone sends the reply now, or when the fork snapshot is decoded.
func (m *Machine) checkUndone(check undoneCheck) {
	at := m.b.MirrorStatus(check.shard).ForkPoint
	if at == nil {
		check.finish(forkHandles{})
		return
	}
	check.at = *at
	check.snapshot = m.b.ForkSnapshot(check.shard)
	if m.maybeFinishUndone(check) {
		return
	}
	m.undoneChecks = append(m.undoneChecks, check)
	if len(m.undoneChecks) == 1 {
		m.decodeFork()
	}
}

// maybeFinishUndone sends the reply if its fork snapshot has been decoded.
func (m *Machine) maybeFinishUndone(check undoneCheck) (finished bool) {
	fork, known := m.forks[check.shard]
	if !known || fork.at != check.at {
		return false
	}
	check.finish(fork)
	return true
}

func (c *undoneCheck) finish(fork forkHandles) {
	for i, h := range c.handles {
		if fork.mayBeUndone(h) {
			c.result.Reply.Errors[i] = api.ErrHandleUndone
		}
	}
	c.call.finish(c.result, nil)
}

// decodeFork decodes the fork snapshot of the first waiting reply. It does so off the loop, because one with many
// groups would delay the set's other queues. The broker never modifies the bytes of a fork snapshot. The entries of the
// replies are committed, so they are valid also after a change of leader.
func (m *Machine) decodeFork() {
	first := m.undoneChecks[0]
	issued := map[api.ShardID]queue.HandleRange{first.shard: {}}
	m.cfg.Go(func() { readForkHandles(first.snapshot, issued) }, func() {
		for id, handles := range issued {
			m.forks[id] = forkHandles{first.at, handles}
		}
		m.undoneChecks = slices.DeleteFunc(m.undoneChecks, m.maybeFinishUndone)
		if len(m.undoneChecks) > 0 {
			m.decodeFork()
		}
	})
}

// readForkHandles records the handles that each shard of a unit had issued in its epoch when the snapshot was taken.
func readForkHandles(snapshot []byte, issued map[api.ShardID]queue.HandleRange) {
	unit, err := broker.ReadUnit(snapshot)
	if err != nil {
		return
	}
	for id, s := range unit.Shards {
		_, issued[id] = s.EpochHandles()
	}
}
