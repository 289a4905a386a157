package sim

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// stall is the state of the fault "stall": the connections between one node and some of the other nodes and clients deliver nothing
// for a while, and then everything, in order.
type stall struct {
	node         api.NodeID
	others       uint64 // the ids of the affected nodes and clients, as bits modulo 64
	since, until time.Duration
}

// stallConnections injects a stall. It often spares the connections between the nodes, so that a leader stays the leader.
func (f *fault) stallConnections() {
	s := stall{node: f.leader().id, others: f.rng.Uint64(), since: f.w.now, until: f.w.now + f.briefDuration()}
	if f.w.net.stall.until > f.w.now {
		return
	}
	if f.rng.chance(70) {
		for _, n := range f.site.nodes {
			s.others &^= 1 << (n.id % 64)
		}
	}
	f.logf("node %d with %#x for %v", s.node, s.others, s.until-s.since)
	f.w.net.stall = s
}

// affects reports whether the connection between two parties is stalled now.
func (s *stall) affects(a, b api.NodeID, now time.Duration) bool {
	if b == s.node {
		a, b = b, a
	}
	return now < s.until && a == s.node && b != s.node && s.others&(1<<(b%64)) != 0
}

// watchForStall makes the client lose the attempt if its request is stuck in a stalled connection. A node gives up on a silent peer
// after liveness.UnreachableAfter, and earlier if its own end of the connection is closed or the set has a new leader.
func (a *attempt) watchForStall() {
	k, w := a.call, a.call.c.w
	stuck := w.net.stall.affects(k.c.id, a.node.id, w.now)
	if k.remote {
		stuck = w.pair.wan.stalled > w.now
	}
	if !stuck {
		return
	}
	w.after(k.c.rng.skewedLow(time.Millisecond, liveness.UnreachableAfter), func() {
		if k.ended || k.current != a || a.lost {
			return
		}
		w.stats.hit("requests lost in a stall")
		if k.remote { // the search runs at the other site, and the client only learns that the link has failed
			k.expire()
			return
		}
		a.disconnect()
		a.failed(api.ErrUnknownOutcome)
	})
}

// validity returns the client's validity for the requests to a set.
func (c *client) validity(id api.SetID) *expiry.Validity {
	if c.validities[id] == nil {
		if c.validities == nil {
			c.validities = map[api.SetID]*expiry.Validity{}
		}
		c.validities[id] = new(expiry.Validity)
	}
	return c.validities[id]
}

// exited reports whether the client's connections to a node are refused.
func (c *client) exited(id api.NodeID) bool {
	return !c.w.node(id).up && c.w.net.silence(c.id, id) == 0
}

// hold runs then after the time for which package search holds the call. If the call's deadline passes meanwhile, the call ends with
// an unknown outcome instead.
func (k *call) hold(d time.Duration, then func()) {
	if d == 0 {
		k.giveUp()
		then()
		return
	}
	k.held = true
	k.c.w.after(d, func() {
		k.held = false
		k.giveUp()
		switch {
		case k.ended:
		case k.c.w.now >= k.deadline:
			k.end(failedAnswer(api.ErrUnknownOutcome))
		default:
			then()
		}
	})
}

// cancelAttempt ends a call whose attempt has no answer at the deadline.
func (k *call) cancelAttempt(a *attempt) {
	delete(k.c.leaders, k.set)
	a.disconnect()
	a.lost = true
	end := func() { k.end(failedAnswer(api.ErrUnknownOutcome)) }
	if k.remote || k.req.Call.Kind().Waits() { // the crossing holds a leg at the other site, and a cancelled poll is not held
		end()
		return
	}
	v := k.c.view(k.set)
	k.hold(k.search.Hold(context.Canceled, &v, k.c.time()), end)
}

// giveUp records that the call's latest attempt must have no effect from now on, because the call is repeated or answered.
func (k *call) giveUp() {
	if a := k.latest; a != nil && a.givenUpAt == 0 {
		a.givenUpAt = k.c.w.now
	}
	if k.latestLeg != nil {
		k.latestLeg.giveUp()
	}
}

// instant returns the node's monotonic clock at a true time, in the form of api.Request.Expires.
func (n *node) instant(at time.Duration) time.Time { return time.Unix(0, 0).Add(n.monoAt(at)) }

// localRequest returns the attempt's request with its expiry time on the node's clock. The conversion uses a reading of that clock
// which is as old as the transport's readings get, and which arrived without delay: the worst case for the drift.
func (a *attempt) localRequest() api.Request {
	const readingAge = 10 * time.Second
	var peer expiry.PeerClock
	origin, readAt := time.Unix(0, 0), a.call.c.w.now-readingAge
	peer.Observe(expiry.StampOf(a.node.instant(readAt), origin), origin.Add(readAt))
	req := a.req
	if stamp, expires := peer.Translate(req.Expires); expires {
		req.Expires = stamp.Instant(origin)
	}
	return req
}

// newestChanges has the start times of the newest calls whose changes a leader has applied to a shard.
type newestChanges struct {
	any      time.Duration
	ordering time.Duration // of the calls that store or clear messages
}

// checkNotLate checks an executed attempt against the rule of internal/route/DESIGN.md. It must be called in the order of the log, so
// for a reply that waits for a mirror it is called when that wait begins.
func (o *oracle) checkNotLate(a *attempt) {
	kind := a.req.Call.Kind()
	if !a.req.CanExpire() || a.checked || a.node.id == a.call.c.id { // a real node cancels its own calls without the network
		return
	}
	a.checked = true
	if a.arrivedLate {
		o.w.violation("late operation", "node %d has executed a %s for shard %d that arrived after client %d had given it up at %v",
			a.node.id, kind, a.req.Shard, a.call.c.id, a.givenUpAt)
	}
	if kind.Waits() || kind == api.KindJob { // these may be answered without the log
		return
	}
	newest, stores := a.machine.newest[a.req.Shard], len(api.BodiesIn(a.req.Call)) > 0
	overtaker := newest.any
	if stores {
		overtaker = newest.ordering
	}
	if a.givenUpAt != 0 && overtaker > a.givenUpAt {
		o.w.violation("late operation", "node %d has executed a %s for shard %d, which client %d had given up at %v, after a call that began at %v",
			a.node.id, kind, a.req.Shard, a.call.c.id, a.givenUpAt, overtaker)
	}
	newest.any = max(newest.any, a.call.began)
	if stores || kind == api.KindClear {
		newest.ordering = max(newest.ordering, a.call.began)
	}
	a.machine.newest[a.req.Shard] = newest
}
