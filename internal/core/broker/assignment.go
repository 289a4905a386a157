package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/queue"
)

// ErrSessionEnded says that the shard with the session has not stored the request, and never will.
var ErrSessionEnded = api.ErrSession.Variant("session_ended",
	api.Phrasef("the queue's shards have changed, and the request was not stored; send it in a new producer session"))

// rejectRequest refuses a send with RepeatOnly that repeats nothing. It records an empty result, so that a delayed
// attempt is refused too. The producer can then send the messages in another session without a duplicate.
func (s *shard) rejectRequest(of api.Session) *api.Error {
	if of.ID == 0 {
		return api.ErrSession
	}
	s.RecordRequest(of, queue.Sent{})
	return ErrSessionEnded
}

// Assigned reports whether the shard is here and follows an api.Assignment.
func (b *Broker) Assigned(id api.ShardID) bool {
	s := b.shards[id]
	return s != nil && s.Assigned()
}

// DrainedByAssignment is Drained for a shard that is served here, and that its api.Assignment has sealed.
func (b *Broker) DrainedByAssignment(id api.ShardID) bool {
	s := b.shards[id]
	return b.Assigned(id) && b.Serves(id) && !s.Attributes().Assignment.IsActive(id) && s.Empty(b.now(s, 0))
}

// refusesMessages returns the error with which a served shard refuses a call because of the layout of its queue.
//
// With an api.Assignment, only the owner of a source's key stores its transfers. Any shard stores sends, because the
// routers of one site may not learn of the assignment while the link is down. A session exists at only one shard.
func (s *shard) refusesMessages(id api.ShardID, call api.Call) *api.Error {
	transfer, isTransfer := call.(*api.Transfer)
	move, isMove := call.(*api.Move)
	switch {
	case isTransfer && transfer.Query:
		return s.refusesQuery(id, transfer)
	case !s.Assigned():
		return s.ownership.refuses(call)
	case isTransfer && !s.owns(id, transfer.From), isMove && !s.owns(id, move.From):
		return api.ErrSealed
	}
	return nil
}

// refusesQuery implements the refusals of api.Transfer.Query.
func (s *shard) refusesQuery(id api.ShardID, c *api.Transfer) *api.Error {
	switch {
	case s.wanted(c.From, c.Base) > c.Number:
		return nil
	case !s.Assigned() || s.owns(id, c.From):
		return api.ErrMoved
	}
	return api.ErrSealed
}

func (s *shard) owns(id, source api.ShardID) bool {
	return s.Attributes().Assignment.Owns(id, source.DedupKey())
}
