package broker

import "github.com/opencmq/cmq/internal/api"

// Assigned reports whether the shard is here and follows an api.Assignment.
func (b *Broker) Assigned(id api.ShardID) bool {
	s := b.shards[id]
	return s != nil && s.Assigned()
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
