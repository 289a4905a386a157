package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// The operations on failed messages do not depend on the feature level in force, so a copy or mirror applies them as its
// owner did.

// Failed counts the failed messages of a shard.
func (b *Broker) Failed(id api.ShardID) int64 {
	if s := b.shards[id]; s != nil {
		return s.Failed()
	}
	return 0
}

func (b *Broker) fail(s *shard, op *command.Op, c *command.Fail, r *Result, out *Output) {
	if !c.Reason.IsFailure() {
		r.Err = api.ErrParameters
		return
	}
	at := len(out.errors)
	for _, h := range c.Handles {
		out.errors = append(out.errors, s.FailDelivery(h, c))
	}
	r.Errors = out.errors[at:len(out.errors):len(out.errors)]
	if result, reported := op.By.PushResult(); reported {
		out.Pushes = append(out.Pushes, Push{op.Shard, result})
	}
	waiting := s.TransferCount()
	s.FailTransfers(c)
	if n := waiting - s.TransferCount(); n > 0 && b.isCounted(op.Shard) {
		out.FailedTransfers = append(out.FailedTransfers, Counted{op.Shard, n})
	}
}

func (b *Broker) changeFailed(s *shard, c *api.ChangeFailed, r *Result) {
	if !api.WellFormed(c) {
		r.Err = api.ErrParameters
		return
	}
	if c.Action == api.HurryRetries {
		r.N, r.Next = s.HurryRetries(c.RetriesUpTo)
		return
	}
	if c.Action == api.DeleteWaiting {
		if s.sub == nil {
			r.Err = api.ErrParameters
			return
		}
		r.N = int(s.DeleteWaiting(c.Spans, s.forwards()))
		return
	}
	if c.Action == api.DeadLetterFailed && s.Attributes().DeadLetter.Queue == 0 {
		r.Err = api.ErrNoDeadLetters
		return
	}
	b.changedFailed, r.Next = s.ChangeFailed(c, s.forwards())
	r.N = int(b.changedFailed.Sum(api.Removal.IsFailure))
}

// evicts reports whether the current operation is an api.EvictFailed, which only old logs have.
func (b *Broker) evicts() bool {
	c, ok := b.call.(*api.ChangeFailed)
	return ok && c.Action == api.EvictFailed
}

// recordEviction counts evicted messages as lost, for the reasons for which they had failed.
func (b *Broker) recordEviction(id api.ShardID, s *shard, out *Output) {
	for reason, n := range b.changedFailed {
		if n > 0 {
			b.recordRemoval(s, Removed{Shard: id, How: api.Removal(reason), N: n}, out)
		}
	}
}

var errFailedInOutbox = api.ErrUnsupported("a failed message of a subscription that delivers to a queue can only be released or deleted")

// changeFailedMessage applies a ChangeMessage that names a failed message.
func changeFailedMessage(s *shard, c *api.ChangeMessage) *api.Error {
	change := &api.ChangeFailed{Action: api.RedriveFailed, Spans: []api.Span{{Lane: c.At.Lane, Seq: c.At.Seq, N: 1}}}
	leaves := c.Change == api.ChangeMove || c.Change == api.ChangeDeadLetter
	switch {
	case leaves && s.forwards():
		return errFailedInOutbox
	case c.Change == api.ChangeDeadLetter && s.Attributes().DeadLetter.Queue == 0:
		return api.ErrNoDeadLetters
	case c.Change == api.ChangeDelete:
		change.Action = api.DeleteFailed
	}
	s.ChangeFailed(change, s.forwards())
	if leaves {
		return s.ChangeMessage(c)
	}
	return nil
}
