package route

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/route/layout"
	"github.com/opencmq/cmq/internal/route/search"
)

// metadataSyncTimeout is how long to wait for this site to learn of a queue or subscription that the other site has created.
const metadataSyncTimeout = 2 * time.Second

// OtherSite calls ServeSite on any node of the linked site.
type OtherSite interface {
	// Start is like Remote.StartExpiring, except that api.ErrSiteDown means that no node was reached.
	Start(payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending
	// Down returns how long the link has been down, or 0 if it is up.
	Down() time.Duration
}

// noSite is the OtherSite of a cluster that is not linked.
type noSite struct{}

func (noSite) Start(_ []byte, _ time.Time, done func([]byte, error), _ func([]byte)) api.Pending {
	done(nil, api.ErrSiteDown)
	return api.Answered{}
}

func (noSite) Down() time.Duration { return time.Hour }

// Here executes req at the set that has the request's shard at this site, and never forwards it to the other site. The shard may be
// that of a queue, a topic or a subscription. A refusal is returned in the reply.
func (r *Router) Here(ctx context.Context, req api.Request) (*api.Reply, error) {
	if req.Call.Kind() == api.KindDropShard {
		return r.dropHere(ctx, req)
	}
	shard, q := r.locate(ctx, req)
	if q == nil {
		return &api.Reply{Err: api.ErrQueueNotExist}, nil
	}
	if req.Epoch != 0 { // each site numbers its own layouts
		req.Epoch = q.Placement.Epoch()
	}
	return r.DoHere(ctx, shard.Set, req)
}

// dropHere drops a shard only if this site's metadata has deleted it too. The requesting site may have been superseded by a forced
// failover without knowing it. A shard without a task is left to this site's controller.
func (r *Router) dropHere(ctx context.Context, req api.Request) (*api.Reply, error) {
	r.syncBriefly(ctx)
	table := r.cfg.Meta.Table()
	if _, q := layout.Find(table, req.Shard); q != nil {
		return &api.Reply{Err: api.ErrOtherSite}, nil
	}
	if set, owed := table.TaskSet(req.Shard); owed { // after the deletion, only the controller's pending task records the shard's set
		return r.DoHere(ctx, set, req)
	}
	return &api.Reply{Err: api.ErrQueueNotExist}, nil
}

// locate is layout.Find, retried with a synchronized table. For an OpenShard it waits up to metadataSyncTimeout, because the site
// that owns the metadata knows a new shard before this site does.
func (r *Router) locate(ctx context.Context, req api.Request) (api.Shard, *api.Queue) {
	shard, q := layout.Find(r.cfg.Meta.Table(), req.Shard)
	for until := clock.Instant(r.cfg.Clock).Add(metadataSyncTimeout); q == nil; {
		r.syncBriefly(ctx)
		shard, q = layout.Find(r.cfg.Meta.Table(), req.Shard)
		if q != nil || req.Call.Kind() != api.KindOpenShard || clock.Instant(r.cfg.Clock).After(until) || clock.Sleep(ctx, r.cfg.Clock, metadataSyncTimeout/40) != nil {
			break
		}
	}
	return shard, q
}

var errNotAtOtherSite = api.ErrSiteDown.Variant("site_unavailable", api.Phrasef("the other site has not caught up yet"))

// listsAsOwner reports whether this site owns the metadata of two sites, and lists the shard. The shard then exists,
// even if the other site answers that it does not.
func (r *Router) listsAsOwner(ctx context.Context, id api.ShardID) bool {
	sites := r.cfg.Meta.Table().Sites()
	if !sites.Linked() || sites.MetadataOwner == sites.Other.Number {
		return false
	}
	r.syncBriefly(ctx)
	_, q := layout.Find(r.cfg.Meta.Table(), id)
	return q != nil
}

// There executes req at the other site, through that site's Here. A client's change cannot take effect after
// There has returned.
func (r *Router) There(ctx context.Context, req api.Request) (*api.Reply, error) {
	if req.CanExpire() {
		return r.cross(ctx, 0, search.CrossDirectly(req, r.cfg.LeaderWait, &r.crossings, r.now()))
	}
	return r.there(ctx, req, keepExpiry(req.Expires))
}

func (r *Router) there(ctx context.Context, req api.Request, depart departure) (*api.Reply, error) {
	if req.Epoch != 0 && needsAllShards(req.Call) {
		req.Epoch = r.addedShards(req.Shard.Queue())
	}
	answer, err := api.Await(ctx, func(done func([]byte, error)) api.Pending {
		payload := encodeRequest(0, req)
		return r.sitePath.send(req, outgoing{payload, depart, done, func(late []byte) {
			if reply, err := decodeAnswer(nil, late); err == nil {
				r.releaseUnclaimedHere(req.Shard, reply.Deliveries())
			}
		}})
	})
	if err != nil {
		return nil, err
	}
	reply, err := decodeAnswer(req.Call, answer)
	if errors.Is(err, api.ErrDropped) || errors.Is(err, api.ErrStopping) {
		return nil, fmt.Errorf("at the other site: %w", api.ErrNoContact)
	}
	if err == nil && reply.Err != nil && reply.Err.Reason == api.ReasonSetLost {
		return nil, &api.LostSetError{Refusal: reply.Err}
	}
	return reply, err
}

// releaseUnclaimedHere is releaseUnclaimed, starting at the set that has the shard at this site.
func (r *Router) releaseUnclaimedHere(id api.ShardID, deliveries []api.Handle) {
	if len(deliveries) == 0 {
		return
	}
	if shard, q := layout.Find(r.cfg.Meta.Table(), id); q != nil {
		r.releaseUnclaimed(shard.Set, id, deliveries)
	}
}

// ServeSite is the server side of OtherSite, as Serve is of Remote. It never forwards a request back over the link.
func (r *Router) ServeSite(payload []byte, expires time.Time, reply func([]byte, error) bool) api.Pending {
	_, req, err := decodeRequest(payload)
	if err != nil {
		reply(nil, err)
		return api.Answered{}
	}
	req.Expires = expires
	pending := api.Background(func(ctx context.Context) (*api.Reply, error) {
		switch lacks, err := r.senderLacksShards(ctx, req); {
		case err != nil:
			return nil, err
		case lacks:
			return &api.Reply{Err: api.ErrSealed}, nil // its retrier waits for a newer table
		}
		execute := r.Here
		switch call := req.Call.(type) {
		case *api.Send, *api.Publish, *api.Prepare, *api.Receive, *api.Peek:
			execute = r.hereUnlessRevoked
		case *api.Spread:
			return r.spreadHere(ctx, req.By, call), nil
		case *api.ListLoads:
			return r.loadsHere(ctx, call), nil
		case *api.ReadTrace:
			if call.Attempts != nil {
				return r.attemptsHere(ctx, call.Attempts), nil
			}
			return r.traceHere(ctx, call.ID), nil
		case *api.Job:
			if req.Shard == 0 {
				return r.jobsHere(ctx)
			}
		}
		answer, err := execute(ctx, req)
		if err != nil {
			return r.lossForOtherSite(ctx, req, err)
		}
		return answer, nil
	}, func(answer *api.Reply, err error) {
		if errors.Is(err, api.ErrNoContact) && !errors.Is(err, api.ErrUnknownOutcome) {
			err = api.ErrDropped
		}
		if !reply(encodeAnswer(req.Call, answer, err), nil) {
			r.releaseUnclaimedHere(req.Shard, answer.Deliveries())
		}
	})
	return r.releasingIfDropped(0, req, pending)
}

// hereUnlessRevoked is Here for a client of the other site, which may not know of this site's revocations yet.
func (r *Router) hereUnlessRevoked(ctx context.Context, req api.Request) (*api.Reply, error) {
	revoked := func() bool { return r.cfg.Meta.Table().KeyRevoked(req.By.Info().Key) }
	if revoked() {
		return &api.Reply{Err: api.ErrKeyDisabled}, nil
	}
	reply, err := r.Here(ctx, req)
	if err == nil && len(reply.Deliveries()) > 0 && revoked() { // during a long poll
		r.releaseUnclaimedHere(req.Shard, reply.Deliveries())
		return &api.Reply{Err: api.ErrKeyDisabled}, nil
	}
	return reply, err
}

// forwardToOtherSite continues a request that this site's set has refused, or for which no leader was found.
func (q *leaderRequest) forwardToOtherSite(noLeader error) {
	c := q.search.Cross(noLeader, &q.r.crossings, clock.Instant(q.r.cfg.Clock))
	q.finishInBackground(func(ctx context.Context) (*api.Reply, error) { return q.r.cross(ctx, q.set, c) })
}

// finishInBackground runs find on a goroutine and answers the request with its result.
func (q *leaderRequest) finishInBackground(find func(context.Context) (*api.Reply, error)) {
	at := api.Background(find, q.done)
	q.mu.Lock()
	q.pending = at
	cancelled := q.cancelled
	q.mu.Unlock()
	if cancelled {
		at.Cancel()
	}
}

// cross executes the steps that a search.Crossing decides.
func (r *Router) cross(ctx context.Context, set api.SetID, c *search.Crossing) (reply *api.Reply, err error) {
	for turn := (search.Turn{There: true}); !turn.Done; turn = c.Answered(reply, err, r.cfg.OtherSite.Down(), clock.Instant(r.cfg.Clock)) {
		if turn.There {
			reply, err = r.there(ctx, c.Request(clock.Instant(r.cfg.Clock)), c)
		} else if err = clock.Sleep(ctx, r.cfg.Clock, turn.Backoff); err == nil {
			req := c.Request(clock.Instant(r.cfg.Clock))
			reply, err = r.DoHere(ctx, set, req)
			if err == nil {
				reply, err = r.correctMissing(ctx, set, req, reply)
			}
		}
		if err != nil && ctx.Err() != nil {
			r.holdCrossing(c, context.Canceled)
			return nil, ctx.Err()
		}
		r.holdCrossing(c, err)
	}
	return c.Outcome()
}

// holdCrossing waits until the attempt that has ended with err can no longer be executed at the other site. A cancellation does not
// end the wait.
func (r *Router) holdCrossing(c *search.Crossing, err error) {
	if left := c.Hold(err, r.now()); left > 0 {
		<-r.cfg.Clock.NewTimer(left).C()
	}
}
