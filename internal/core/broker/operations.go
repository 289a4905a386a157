package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// change applies an operation to an existing shard. It returns false if the kind of operation is unknown.
func (b *Broker) change(s *shard, batch *command.Batch, op *command.Op, r *Result, out *Output) bool {
	if err := b.checkOldLevel(op.Call); err != nil {
		r.Err = err
		return true
	}
	switch c := op.Call.(type) {
	case *api.OpenShard: // execute has already opened the shard
		s.parsePolicy()
	case *api.Send:
		b.send(s, op, c, r, out)
	case *api.Receive:
		at := len(out.deliveries)
		out.deliveries, r.Err = s.Receive(b.level, b.now(s, 0), c, out.deliveries)
		r.Deliveries = out.deliveries[at:len(out.deliveries):len(out.deliveries)]
		s.ownership.hashDeliveries(r.Deliveries)
	case *api.Delete, *api.Release, *api.ChangeVisibility, *api.DeadLetterNow:
		b.applyToHandles(s, c, r, out)
		if result, reported := op.By.PushResult(); reported && s.sub != nil {
			out.Pushes = append(out.Pushes, Push{op.Shard, result})
		}
	case *command.Rewind:
		r.Err = s.Rewind(c.To)
		if r.Err == nil && c.InFlight {
			s.RewindInFlight(c.To)
		}
	case *api.Clear:
		s.Clear(c.KeepLeaving)
		out.Cleared = append(out.Cleared, op.Shard)
	case *command.Expire:
		s.Expire(b.level, c)
	case *api.SetShard:
		b.adjust(op.Shard, s, c)
	case *api.Transfer:
		b.transfer(s, op, c, r, out)
	case *api.Move:
		b.move(s, op.Shard, c, r, out)
	case *api.Forget:
		s.Forget(c.Number)
	case *command.Fold:
		b.fold(s, op.Shard, c, r, out)
	case *command.StartJob, *command.SetJobState, *command.Pick, *command.Reclaim:
		b.job(s, op, r)
	case *api.ChangeDelay:
		r.Err = b.changeDelay(s, op, c, out)
	case *api.ChangeMessage:
		r.Err = changeMessage(s, c)
	case *command.Fail:
		b.fail(s, op, c, r, out)
	case *api.ChangeFailed:
		b.changeFailed(s, c, r)
	case *api.Replay:
		r.Err = b.replay(s, op.Shard, c)
	case *api.ReplayPage:
		r.Err = b.applyReplayPage(s, op, c, out)
	case *api.Discard:
		b.discard(s, op.Shard, c, r, out)
	case *api.OpenSession:
		r.Number = s.OpenSession(c.ID)
	case *api.Prepare:
		b.prepare(s, batch, op, c, r, out)
	case *api.Decide:
		b.decide(s, op.Shard, c, r, out)
	case *command.CorrectUsage:
		if s.meter != nil {
			s.meter.Correct(c.Out, c.First)
		}
	case *command.RecordQueries:
		at := len(out.queries)
		out.queries = s.RecordQueries(b.now(s, 0), c.IDs, out.queries)
		r.Queries = out.queries[at:len(out.queries):len(out.queries)]
	default:
		return false
	}
	return true
}

// applyToHandles applies Delete, Release, ChangeVisibility and GiveUp. Each handle gets its own result.
func (b *Broker) applyToHandles(s *shard, call api.Call, r *Result, out *Output) {
	at := len(out.errors)
	for i, h := range *api.HandlesIn(call) {
		err := (*api.Error)(nil)
		switch c := call.(type) {
		case *api.Delete:
			delivery := claim(h, c.Receipts, i, c.RequireLock)
			delivery.AnyDelivery = c.AnyDelivery
			err = s.Delete(delivery)
		case *api.Release:
			err = s.Release(h)
		case *api.DeadLetterNow:
			err = s.GiveUp(h, c.Reason, c.InOrder)
		case *api.ChangeVisibility:
			err = b.changeVisibility(s, c, claim(h, c.Receipts, i, c.RequireLock))
			if c.Retry && err == nil && s.sub == nil {
				s.Excuse(h)
			}
		}
		out.errors = append(out.errors, err)
	}
	r.Errors = out.errors[at:len(out.errors):len(out.errors)]
}

// changeVisibility applies a call to one of its deliveries.
func (b *Broker) changeVisibility(s *shard, c *api.ChangeVisibility, delivery queue.Claim) *api.Error {
	if c.Failure != "" {
		return s.ReportFailure(delivery.Handle, c.Failure)
	}
	if c.UnlessPinned && s.IsPinned(delivery.Handle) {
		return api.ErrHandleInvalid
	}
	if c.Uncounted {
		s.Uncount(delivery.Handle)
	}
	lock := c.Lock.Milliseconds()
	if c.DeadLetter { // the leader saw a dead-letter queue; if that is gone, the lock ends now
		lock = 0
	}
	deadLetter := c.DeadLetter && len(c.Receipts) == 0 && b.level >= featureImmediateDeadLetter
	err := s.ChangeVisibility(delivery, b.now(s, 0), lock, deadLetter)
	if c.UntilRetry && err == nil {
		s.MarkRetry(delivery.Handle, lock)
	}
	if c.Pin && err == nil {
		s.Pin(delivery.Handle)
	}
	return err
}

// claim returns the claim for the i-th handle of a call.
func claim(h api.Handle, receipts []api.Receipt, i int, requireLock bool) queue.Claim {
	if len(receipts) == 0 {
		return queue.Claim{Handle: h}
	}
	return queue.Claim{Handle: h, Receipt: &receipts[i], RequireLock: requireLock}
}
