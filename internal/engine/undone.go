package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/queue"
)

// A front end may report a delete that found no message as a successful repeat. That is wrong if a forced failover has undone the
// delivery: the message is then still waiting here, or is in the reconciliation report, and will be delivered again.

// forkHandles is the handles that a promoted shard had at its fork point.
type forkHandles struct {
	at      api.ReplicationPosition
	handles queue.HandleRange
}

// handledByReceipt is like handled, but adds the outcomes that only the leader determines: api.ErrHandleUndone,
// api.ErrRedelivered for a change of visibility while a later delivery holds the lock, and api.ErrLockExpired for a call
// with RequireLock whose message is still in the shard, or has recently moved to another queue.
func (m *Machine) handledByReceipt(c *Call, r *broker.Result) *Result {
	res, id := handled(r), c.req.Shard
	handles, receipts := *api.HandlesIn(c.req.Call), api.ReceiptsIn(c.req.Call)
	for i, refusal := range res.Reply.Errors {
		switch {
		case len(receipts) == 0 || refusal == nil || !refusal.Is(api.ErrHandleInvalid):
		case m.mayBeUndone(id, handles[i].Inward(id.Queue())):
			res.Reply.Errors[i] = api.ErrHandleUndone
		case refusal.Equal(api.ErrMessageGone) && c.req.Call.Kind() == api.KindChangeVisibility && m.b.IsInFlight(id, receipts[i]):
			res.Reply.Errors[i] = api.ErrRedelivered
		case refusal.Equal(api.ErrMessageGone) && *api.RequireLockIn(c.req.Call) && m.b.OutlivesLock(id, receipts[i]):
			res.Reply.Errors[i] = api.ErrLockExpired
		}
	}
	return res
}

// mayBeUndone reports whether a forced failover may have undone a delivery. Only the fork snapshot shows which deliveries this site
// had. Once it is gone, every delivery from before the failover may be undone.
func (m *Machine) mayBeUndone(id api.ShardID, h api.Handle) bool {
	if !m.b.PredatesFailover(id, h) {
		return false
	}
	at := m.b.MirrorStatus(id).ForkPoint
	if at == nil {
		return true
	}
	fork, known := m.forks[id]
	if !known || fork.at != *at { // decoding the snapshot is expensive
		fork = forkHandles{*at, handlesIn(m.b.ForkSnapshot(id), id)}
		m.forks[id] = fork
	}
	return !fork.handles.Has(h)
}

// handlesIn returns the handles that a shard had issued in its epoch when its unit's snapshot was taken.
func handlesIn(snapshot []byte, id api.ShardID) (issued queue.HandleRange) {
	unit, err := broker.ReadUnit(snapshot)
	if err != nil {
		return issued
	}
	for member, s := range unit.Shards {
		if member == id {
			_, issued = s.EpochHandles()
		}
	}
	return issued
}
