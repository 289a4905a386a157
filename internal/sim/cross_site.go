package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
	"github.com/opencmq/cmq/internal/route/search"
	"github.com/opencmq/cmq/internal/sim/check"
)

// A call first goes to the set at the client's own site. If that set answers that the other site is active, a search.Crossing
// decides how the call continues, as in a router. Each request to one of the sites is a separate call, a leg.

// callRemote calls the shard's set at the other site. It returns nil, and the call fails, if the link is not usable.
func (c *client) callRemote(here *site, shard api.ShardID, req api.Request, timeout time.Duration, done func(answer)) *call {
	if l := c.w.pair.wan; !l.up(here) || !l.compared || !here.paired() {
		c.w.after(time.Millisecond, func() { done(answer{outcome: check.Fail}) })
		return nil
	}
	c.w.stats.hit("requests to the other site")
	return c.callAt(here.other, here, shard, req, timeout, done)
}

// callAt calls the shard's set at site to, for a client at site from. The two may be the same. It returns nil, and the call fails,
// if site to does not know the shard.
func (c *client) callAt(to, from *site, shard api.ShardID, req api.Request, timeout time.Duration, done func(answer)) *call {
	if req.Call.Kind() == api.KindDropShard && c.w.knobs.operations {
		return c.dropAt(to, from, req, timeout, done)
	}
	at, q := layout.Find(to.metadata.table(), shard)
	if q == nil && req.Call.Kind() == api.KindDropShard {
		at, q = layout.Find(to.metadata.table(), c.w.pair.unitOf(shard).q.shard)
	}
	if q == nil || !to.opened[q.ID] {
		c.w.after(time.Millisecond, func() { done(answer{outcome: check.Fail}) })
		return nil
	}
	if req.Epoch != 0 {
		req.Epoch = q.Placement.Epoch()
	}
	k := c.newCall(at.Set, req, timeout, done)
	k.localOnly, k.remote = true, to != from
	return k.begin()
}

// dropAt is callAt for dropping the shard of a deleted queue or subscription. As in a router, a site drops the shard only if its own
// metadata has deleted it too.
func (c *client) dropAt(to, from *site, req api.Request, timeout time.Duration, done func(answer)) *call {
	table, refusal := to.metadata.table(), api.ErrQueueNotExist
	set, owed := table.TaskSet(req.Shard)
	if _, q := layout.Find(table, req.Shard); q != nil {
		owed, refusal = false, api.ErrOtherSite
	}
	if !owed {
		c.w.after(c.w.pair.wan.base, func() { done(answer{reply: &api.Reply{Err: refusal}, outcome: check.Fail}) })
		return nil
	}
	k := c.newCall(set, req, timeout, done)
	k.localOnly, k.remote = true, to != from
	return k.begin()
}

// deliver sends a message from the client to a node or back, over the local network or over the link between the sites.
func (k *call) deliver(from, to api.NodeID, deliver func()) {
	w := k.c.w
	switch {
	case !k.remote:
		w.net.send(from, to, false, deliver)
	case from == k.c.id:
		w.pair.wan.send(w.siteOf(k.set).other, deliver)
	default:
		w.pair.wan.send(w.siteOf(k.set), deliver)
	}
}

// maybeForward forwards the call to the other site if the reply asks for that, and reports whether it did.
func (k *call) maybeForward(reply *api.Reply) bool {
	if k.localOnly || !search.Elsewhere(reply) || !search.Crosses(k.req) {
		return false
	}
	k.crossing, k.current = k.search.Cross(nil, &k.c.crossings, k.c.time()), nil
	k.askSite(search.Turn{There: true})
	return true
}

// askSite sends the next leg to the site that turn names, or backs off first.
func (k *call) askSite(turn search.Turn) {
	w, here := k.c.w, k.c.w.siteOf(k.set)
	switch {
	case k.ended || k.c.alive != nil && !k.c.alive():
	case turn.There:
		k.leg = k.c.callRemote(here, k.req.Shard, k.crossing.Request(k.c.time()), k.deadline-w.now, k.onSiteAnswer)
	case turn.Backoff > 0: // backoffs of milliseconds over several seconds would use up most of a run's events
		w.after(max(turn.Backoff, (w.now-k.began)/2), func() { k.askSite(search.Turn{}) })
	default:
		k.leg = k.c.callAt(here, here, k.req.Shard, k.crossing.Request(k.c.time()), k.deadline-w.now, k.onSiteAnswer)
	}
	if k.leg != nil {
		k.leg.onRetry, k.latestLeg = k.onRetry, k.leg
	}
}

// onSiteAnswer handles the result of a leg.
func (k *call) onSiteAnswer(a answer) {
	leg := k.leg
	k.leg = nil
	if k.ended {
		return
	}
	reply, err := a.reply, error(nil)
	switch {
	case a.outcome == check.Info:
		reply, err, k.legUnanswered = nil, api.ErrUnknownOutcome, true
	case leg != nil && leg.expired:
		err = api.ErrExpired
	case reply == nil || reply.Err != nil && layout.Outdated(reply.Err):
		reply, err = nil, api.ErrNoContact
	}
	if k.c.w.now >= k.deadline && k.req.Call.Kind().Waits() { // a cancelled poll is not held
		k.nextTurn(a, reply, err)
		return
	}
	k.hold(k.crossing.Hold(err, k.c.time()), func() { k.nextTurn(a, reply, err) })
}

// nextTurn ends the call or starts the next leg, given the result of the last leg and its interpretation.
func (k *call) nextTurn(a answer, reply *api.Reply, err error) {
	turn := k.crossing.Answered(reply, err, k.c.w.pair.wan.down(k.c.w.siteOf(k.set)), k.c.time())
	switch {
	case turn.Done:
		reply, err = k.crossing.Outcome()
		k.settle(reply, err, a.stamp, a.topicTime)
	case k.c.w.now >= k.deadline:
		k.expire()
	default:
		if a.outcome == check.Info && k.onRetry != nil {
			k.onRetry()
		}
		k.askSite(turn)
	}
}

// spreadRemote sends the shares of a Spread that this site has rejected with ErrOtherSite to the other site, one at a time, and
// writes their results into the reply.
func (c *client) spreadRemote(here *site, spread *api.Spread, reply *api.Reply, from int, done func()) {
	i := from + slices.Index(reply.Errors[from:], api.ErrOtherSite)
	if i < from {
		done()
		return
	}
	single := *spread
	single.Shares = spread.Shares[i : i+1]
	c.callRemote(here, single.Shares[0].Shard, api.Request{Call: &single}, moveTimeout, func(a answer) {
		reply.Errors[i] = api.ErrSiteDown
		if a.outcome == check.OK {
			reply.Errors[i], reply.NextTransfers[i] = a.reply.Errors[0], a.reply.NextTransfers[0]
		}
		c.spreadRemote(here, spread, reply, i+1, done)
	})
}

// chooseSite returns the site for the actor's next call. An actor changes sites occasionally, and usually after a failure, like an
// SDK that knows both sites.
func (a *actor) chooseSite() *site {
	if n := a.w.node(a.id); n != nil {
		return n.site
	}
	if a.site == nil {
		a.site = a.w.home()
	}
	if o := a.site.other; o != nil && o.opened[a.q.unit] && !o.lost && (a.site.lost || a.rng.chance(5) || a.failed && a.rng.chance(70)) {
		a.site = o
	}
	return a.site
}
