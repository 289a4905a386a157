package route

import "github.com/opencmq/cmq/internal/api"

// servedCall is a request of another node or site. It releases the messages of a reply that the transport drops.
type servedCall struct {
	api.Pending
	r     *Router
	set   api.SetID // 0: the set that has the shard at this site
	shard api.ShardID
	call  api.Call
}

// CanUndo lets the transport refuse the call as busy if it has no room for the reply.
func (c *servedCall) CanUndo() bool {
	receive, ok := c.call.(*api.Receive)
	if !ok {
		return c.call.Kind() == api.KindPeek
	}
	q := c.r.cfg.Meta.Table().QueueByID(c.shard.Queue())
	return q != nil && receive.CanUndo(&q.Attributes.ShardAttributes)
}

// ReplyDropped implements flow.DropObserver.
func (c *servedCall) ReplyDropped(payload []byte) {
	reply, err := decodeAnswer(nil, payload)
	switch {
	case err != nil:
	case c.set == 0:
		c.r.releaseUnclaimedHere(c.shard, reply.Deliveries())
	default:
		c.r.releaseUnclaimed(c.set, c.shard, reply.Deliveries())
	}
}

// releasingIfDropped wraps the Pending of a served request. The replies to sends lock no messages.
func (r *Router) releasingIfDropped(set api.SetID, req api.Request, p api.Pending) api.Pending {
	if len(api.BodiesIn(req.Call)) > 0 {
		return p
	}
	return &servedCall{p, r, set, req.Shard, req.Call}
}
