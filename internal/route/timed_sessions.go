package route

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
)

// checkTime refuses a request of a timed session that no queue or topic could take at present.
func (r *Router) checkTime(s api.Session) error {
	if r.SharedLevel() < api.FeatureTimedSessions {
		return api.ErrNoSessions(api.ErrUpgradePending)
	}
	if now := r.cfg.Clock.Now(); s.Time > uint64(now.Add(api.MaxSessionLead).UnixMilli()) {
		return api.ErrSessionTime(now, s.Epoch)
	}
	return nil
}

// checkTimedSend refuses a send of a timed session unless its repeats would reach the same shard, or one that has
// inherited from it.
func (r *Router) checkTimedSend(q *api.Queue, send *api.Send) error {
	if err := checkSessions(q); err != nil {
		return api.ErrNoSessions(err)
	}
	if epoch := q.SessionEpoch(); send.Session.Epoch != epoch {
		return api.ErrSessionTime(r.cfg.Clock.Now(), epoch)
	}
	if len(send.Numbers) > 0 && len(q.ActiveShards()) > 1 {
		return api.ErrNotJoinable
	}
	return nil
}

// storeTimed is store for a send of a timed session, which has only one possible shard. If a send without a session
// could try another shard, the refusal says so.
func (c *call) storeTimed(ctx context.Context, t *retrier, shard api.Shard) (*api.Reply, error) {
	if lost := c.r.cfg.Meta.Table().LostSet(shard.Set); lost != nil && t.q.Standard() && !t.q.Linked() {
		return nil, api.ErrSessionShard(lost.Refusal())
	}
	reply, err := t.ask(ctx, shard, c.req)
	return reply, c.explainSession(t.q, err)
}

// explainSession returns the error for the client after a shard has refused a request of a timed session. It returns
// any other error unchanged. q is nil for a topic.
func (c *call) explainSession(q *api.Queue, err error) error {
	session := api.SessionOf(c.req.Call)
	refusal, isRefusal := errors.AsType[*api.Error](err)
	if !session.Timed() || !isRefusal {
		return err
	}
	if refusal.Equal(api.ErrSessionForgotten) {
		return api.ErrSessionTime(c.r.cfg.Clock.Now(), session.Epoch)
	}
	isFull := refusal.Is(api.ErrHeapFull) || refusal.Is(api.ErrDiskFull)
	if isFull && q != nil && len(q.ActiveShards()) > 1 {
		return api.ErrSessionShard(refusal)
	}
	return err
}
