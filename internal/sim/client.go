package sim

import (
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/route/search"
	"github.com/opencmq/cmq/internal/sim/check"
)

// client calls the cluster as a node's router does. Package search decides which node to ask and how to interpret the answer.
type client struct {
	w       *world
	id      api.NodeID // its network address
	rng     stream
	leaders map[api.SetID]api.NodeID // the node that last answered for each set
	alive   func() bool              // reports whether its process still runs; nil means always

	validities map[api.SetID]*expiry.Validity
	crossings  expiry.Validity // of its requests to the other site
}

// newClient returns a client that lives in the node's process and ends with that process.
func (n *node) newClient(name string) *client {
	inc := n.incarnation
	return &client{
		w: n.w, id: n.id, rng: newStream(n.w.cfg.Seed, name), leaders: map[api.SetID]api.NodeID{},
		alive: func() bool { return n.up && n.incarnation == inc },
	}
}

// answer is the result of a call.
type answer struct {
	reply   *api.Reply
	outcome check.Outcome
	stamp   *replyStamp // of the reply; only in runs with two sites

	topicTime int64 // see check.Op.TopicTime
}

// call is a request to a set that is in progress. It may take several attempts.
type call struct {
	c             *client
	set           api.SetID
	site          *site // of the set; a replacement site may reuse the set number
	req           api.Request
	search        search.Search
	deadline      time.Duration
	done          func(answer)
	onRetry       func()                        // optional; called when the request is retried after an unknown outcome
	onCommitPoint func(when string) (lost bool) // optional; called before and after the commit, and may drop the reply
	ended         bool
	failed        *answer  // the search has failed with this answer, which the caller gets in a moment
	expired       bool     // it has failed because the expiry time with which it was forwarded has passed
	ambiguous     error    // set if the reply does not tell whether the request was applied
	current       *attempt // nil during a backoff
	latest        *attempt // the attempt that was made last
	held          bool     // the call waits for the expiry of an attempt

	began         time.Duration
	localOnly     bool             // the call is never forwarded to the other site
	remote        bool             // the set and the client are at different sites
	crossing      *search.Crossing // nil unless the call has been forwarded to the other site
	leg           *call            // the forwarded call's current request to one site; nil during a backoff
	latestLeg     *call            // the leg that was started last
	legUnanswered bool             // one of the legs has ended with an unknown outcome
}

// attempt is one try to have a particular node serve a call.
type attempt struct {
	call        *call
	req         api.Request
	node        *node
	inc         int // the node's incarnation when the request arrived
	engine      *engine.Call
	machine     *machine
	cancelled   bool          // the client has stopped waiting
	done        bool          // the node has answered
	lost        bool          // the client ignores the answer
	givenUpAt   time.Duration // when the call was repeated or answered without it; 0: it was not
	arrivedLate bool          // it reached the leader after that
	checked     bool          // checkNotLate has seen it
	sentTo      int           // the node's incarnation when the request was sent
	stamp       *replyStamp
	topicTime   int64
	readyShard  *readyShard   // set if the poll was seen waiting although a message was ready
	held        []*replyStamp // the positions of its placement units when the reply began to wait for a mirror
}

// leaderWait limits the search for a leader, as in a router.
const leaderWait = 8 * time.Second

// call sends a request and passes the result to done, at the latest after the timeout.
func (c *client) call(id api.SetID, req api.Request, timeout time.Duration, done func(answer)) *call {
	return c.newCall(id, req, timeout, done).begin()
}

// callLocal is like call, but never forwards the request to the other site.
func (c *client) callLocal(id api.SetID, req api.Request, timeout time.Duration, done func(answer)) *call {
	k := c.newCall(id, req, timeout, done)
	k.localOnly = true
	return k.begin()
}

func (c *client) newCall(id api.SetID, req api.Request, timeout time.Duration, done func(answer)) *call {
	if req.By == "" {
		req.By = caller(c.id).Caller()
	}
	return &call{c: c, set: id, site: c.w.siteOf(id), req: req, began: c.w.now, deadline: c.w.now + timeout, done: done}
}

func (k *call) begin() *call {
	k.c.w.eventQueue.push(k.deadline, k.expire)
	v := k.c.view(k.set)
	k.runStep(k.search.Begin(k.set, k.req, leaderWait, &v, k.c.time()))
	return k
}

// outcomeUnknown reports whether an attempt whose reply was lost may have been applied.
func (k *call) outcomeUnknown() bool { return k.legUnanswered || k.search.OutcomeUnknown() }

func (c *client) time() time.Time { return time.Unix(0, 0).Add(c.w.now) }

// view returns what the client's node knows about a set. A client outside of the nodes has no local replica, and so no leader hint.
func (c *client) view(id api.SetID) search.View {
	v := search.View{Self: c.id, LastLeader: c.leaders[id], Random: c.rng.Int64N}
	v.Peer = func(other api.NodeID) liveness.Peer {
		return liveness.Peer{Silence: c.w.net.silence(c.id, other), Exited: c.exited(other)}
	}
	v.Replicas, v.Validity = c.w.holders(id), c.validity(id)
	if n := c.w.node(c.id); n != nil && n.serves() && n.replica(id) != nil {
		v.Leader = n.replica(id).r.Leader()
	}
	return v
}

// runStep carries out the next step of the search: fail, back off or ask a node.
func (k *call) runStep(step search.Step) {
	k.current = nil
	switch {
	case step.Err != nil:
		a := failedAnswer(step.Err)
		k.failed, k.expired = &a, errors.Is(step.Err, api.ErrExpired)
		k.c.w.eventQueue.push(k.c.w.now+time.Millisecond, func() { k.end(a) })
	case step.Node == 0:
		k.c.w.eventQueue.push(k.c.w.now+step.Backoff, func() {
			if !k.ended {
				v := k.c.view(k.set)
				k.runStep(k.search.AfterBackoff(false, &v, k.c.time()))
			}
		})
	default:
		k.try(step)
	}
}

// try sends the request to a node. Simulated nodes refuse to relay, as a real node does without contact to the leader.
func (k *call) try(step search.Step) {
	w := k.c.w
	a := &attempt{call: k, req: k.search.Request(k.c.time()), node: w.node(step.Node)}
	k.current, k.latest, a.sentTo = a, a, a.node.incarnation
	if step.Via != 0 {
		w.after(2*w.net.latency(), func() { a.failed(api.ErrDropped) })
		return
	}
	a.watchForStall()
	k.deliver(k.c.id, step.Node, a.arrive)
}

// failed handles an error from the node that was asked.
func (a *attempt) failed(err error) {
	k := a.call
	if k.ended || a.lost {
		return
	}
	a.lost = true
	v := k.c.view(k.set)
	k.hold(k.search.Hold(err, &v, k.c.time()), func() { a.continueAfter(err) })
}

// continueAfter continues the search after the attempt's error.
func (a *attempt) continueAfter(err error) {
	k := a.call
	if errors.Is(err, api.ErrExpired) {
		k.c.w.stats.hit("requests expired")
	} else if k.c.leaders[k.set] == a.node.id && !errors.Is(err, api.ErrBusy) {
		delete(k.c.leaders, k.set)
	}
	v := k.c.view(k.set)
	step := k.search.Failed(err, &v, k.c.time())
	if errors.Is(err, api.ErrUnknownOutcome) && step.Err == nil {
		k.c.w.stats.hit("requests repeated")
	}
	// The final error of a receive does not mention a lost attempt, so the history must record that attempt here too.
	hidden := step.Err == nil || failedAnswer(step.Err).outcome == check.Fail
	if errors.Is(err, api.ErrUnknownOutcome) && hidden && k.onRetry != nil {
		k.onRetry()
	}
	k.runStep(step)
}

// answered handles the reply of the leader.
func (a *attempt) answered(reply *api.Reply) {
	k := a.call
	if k.ended || a.lost {
		return
	}
	k.c.leaders[k.set] = a.node.id
	if spread, ok := k.req.Call.(*api.Spread); ok && !k.localOnly && reply.Err == nil {
		k.c.spreadRemote(a.node.site, spread, reply, 0, func() { k.settle(reply, nil, nil, 0) })
	} else if !k.maybeForward(reply) {
		settled, err := k.search.Settle(reply)
		k.settle(settled, err, a.stamp, a.topicTime)
	}
}

// settle ends the call with a reply that package search has interpreted, or with its error.
func (k *call) settle(settled *api.Reply, err error, st *replyStamp, topicTime int64) {
	switch {
	case err != nil:
		k.ambiguous = err
		k.end(failedAnswer(err))
	case settled.Err != nil: // a request that the API rejects was not applied
		k.end(answer{reply: settled, outcome: check.Fail, stamp: st})
	default:
		k.end(answer{reply: settled, outcome: check.OK, stamp: st, topicTime: topicTime})
	}
}

// failedAnswer classifies an error: Fail if the request was certainly not applied, and Info if the outcome is unknown.
func failedAnswer(err error) answer {
	switch {
	case api.EffectOf(err) != api.EffectNone, errors.Is(err, api.ErrUnknownOutcome): // the latter is a lost receive
		return answer{outcome: check.Info}
	case errors.Is(err, api.ErrSiteDown):
		return answer{reply: &api.Reply{Err: api.ErrSiteDown}, outcome: check.Fail}
	}
	return answer{outcome: check.Fail}
}

func (k *call) end(a answer) {
	if k.ended {
		return
	}
	k.ended = true
	if !k.remote && !k.req.Call.Kind().Waits() { // the result of a leg at the other site is not yet an outcome for the client
		k.giveUp()
	}
	if k.c.alive != nil && !k.c.alive() {
		return
	}
	k.c.w.trace.mix(5, uint64(k.c.w.now), uint64(k.c.id), uint64(k.req.Call.Kind()), uint64(len(a.outcome)))
	k.done(a)
}

// expire ends the call at its deadline. The outcome of a request that is still in flight is unknown. A call other than a poll
// ends only when that request has expired.
func (k *call) expire() {
	if k.ended {
		return
	}
	switch a := k.current; {
	case k.failed != nil:
		k.end(*k.failed)
	case k.held && (k.remote || k.req.Call.Kind().Waits()):
		k.end(answer{outcome: check.Info})
	case k.held:
		k.deadline = k.c.w.now
	case k.leg != nil && !k.leg.ended:
		k.deadline = k.c.w.now
		k.leg.expire()
	case a != nil:
		k.cancelAttempt(a)
	case k.outcomeUnknown():
		k.end(answer{outcome: check.Info})
	default:
		k.end(answer{outcome: check.Fail})
	}
}

// disconnect closes the client's connection, which cancels a waiting poll at the node.
func (a *attempt) disconnect() {
	a.call.deliver(a.call.c.id, a.node.id, func() {
		a.node.exec(func() {
			a.cancelled = true
			if a.engine != nil && a.inc == a.node.incarnation && !a.done {
				a.machine.Cancel(a.engine)
				a.machine.p.drive()
			}
		})
	})
}

// arrive handles the request at the node.
func (a *attempt) arrive() {
	n := a.node
	if !n.up || a.givenUpAt != 0 && a.sentTo != n.incarnation { // a connection does not outlive the process
		a.refuse(api.ErrDropped) // connection refused
		return
	}
	a.inc = n.incarnation
	n.exec(func() {
		p := n.replica(a.call.set)
		if !n.serves() || p == nil || n.site != a.call.site {
			a.refuse(api.ErrDropped)
			return
		}
		if !p.r.Leading() {
			leader := p.r.Leader()
			if leader == n.id {
				leader = 0
			}
			a.refuse(&api.NotLeaderError{Set: a.call.set, Leader: leader})
			return
		}
		n.w.trace.mix(6, uint64(n.w.now), uint64(n.id), uint64(a.req.Call.Kind()), uint64(a.req.Shard))
		a.machine = p.m
		n.track(a)
		if ask, ok := a.req.Call.(*api.AskReplica); ok {
			p.askReplica(ask, func(r *api.Reply, err error) {
				a.done = true
				if err != nil {
					a.refuse(err)
					return
				}
				a.respond(func() { a.answered(r) })
			})
			p.drive()
			return
		}
		if a.call.onCommitPoint != nil {
			a.call.onCommitPoint(beforeCommit)
		}
		a.arrivedLate = a.givenUpAt != 0
		a.engine = p.m.Submit(p.r.Time(n.now()), a.localRequest(), func(r *engine.Result, err error) { a.result(p, r, err) })
		n.w.oracle.watchPoll(a)
		p.drive()
	})
}

// track remembers the attempt, so that a crash of the node can reset its connection.
func (n *node) track(a *attempt) {
	if len(n.attempts) > 64 {
		open := n.attempts[:0]
		for _, old := range n.attempts {
			if !old.done {
				open = append(open, old)
			}
		}
		n.attempts = open
	}
	n.attempts = append(n.attempts, a)
}

// reset breaks the attempt's connection, because the node's process or its replica has ended.
func (a *attempt) reset() {
	if a.done {
		return
	}
	a.done = true
	a.refuse(api.ErrUnknownOutcome)
}

func (a *attempt) refuse(err error) { a.respond(func() { a.failed(err) }) }

// respond sends a response to the client. The response may be lost.
func (a *attempt) respond(f func()) {
	if !a.call.c.w.loseReply() {
		a.call.deliver(a.node.id, a.call.c.id, f)
	}
}

// result handles the state machine's result, on the node's event loop.
func (a *attempt) result(p *replica, r *engine.Result, err error) {
	a.done = true
	if err == nil && r.Reply.Err == nil {
		p.node.w.oracle.checkNotLate(a)
	}
	if err == nil {
		p.node.w.oracle.checkReply(a, &r.Reply)
		p.node.w.oracle.checkEmptyPoll(a, &r.Reply)
		p.node.w.pair.observeReply(a, &r.Reply)
		a.recordTopicTime()
	}
	switch {
	case err == nil && a.call.onCommitPoint != nil && a.call.onCommitPoint(afterCommit):
		a.refuse(api.ErrUnknownOutcome)
	case err == nil && a.cancelled && a.req.Call.Kind() == api.KindReceive && len(r.Reply.Messages) > 0:
		a.releaseDeliveries(p, r)
	case err == nil && r.Unread():
		// In a real node another goroutine reads the bodies, a moment later.
		a.done = false
		p.node.after(p.node.rng.skewedLow(10*time.Microsecond, 2*p.node.w.knobs.diskLatency), func() { a.readBodies(p, r) })
	case err == nil:
		reply := r.Reply
		a.respond(func() { a.answered(&reply) })
	default:
		a.refuse(err)
	}
}

// readBodies reads the bodies of the result. Bodies that this replica cannot read are fetched from the other replicas, which takes a
// while.
func (a *attempt) readBodies(p *replica, r *engine.Result) {
	a.machine.ReadBodies(r)
	if r.Complete() {
		a.bodiesRead(p, r, nil)
		return
	}
	locked := len(r.Reply.Messages)
	p.node.exec(func() {
		a.machine.ReadRepair(r, func(err error) {
			if err == nil && len(r.Reply.Messages) < locked {
				a.recordOmission()
			}
			a.bodiesRead(p, r, err)
		})
		p.drive()
	})
}

// recordOmission tells the checker that the reply to a receive omits messages that could not be read.
func (a *attempt) recordOmission() {
	w := a.call.c.w
	q := w.queueByID(a.req.Shard.Queue())
	if w.exempt(a.req.Call.Kind() == api.KindReceive && q != nil, "a receive has omitted a message that could not be read") {
		w.history.Omissions = append(w.history.Omissions, check.Omission{Queue: q.name, Call: a.call.began})
	}
}

// bodiesRead ends the attempt. Reading an existing message may fail only if too many replicas are unreachable, which the oracle
// checks. The client is then told to retry later.
func (a *attempt) bodiesRead(p *replica, r *engine.Result, err error) {
	a.done = true
	if err != nil {
		p.node.w.oracle.checkReadFailure(p, err)
		a.refuse(err)
		return
	}
	// engine.Service repeats a receive of which no message could be read. If the shard has moved, the messages stay
	// locked on its new set, as after a lost reply.
	unread := a.req.Call.Kind() == api.KindReceive && len(r.Reply.Messages) == 0
	if unread && p.node.w.exempt(!a.machine.Broker().Has(a.req.Shard), "a shard left before its deliveries were read") {
		a.refuse(api.ErrUnknownOutcome)
		return
	}
	reply := r.Reply
	a.stamp.recordTransferred(&reply)
	a.respond(func() { a.answered(&reply) })
}

// releaseDeliveries unlocks messages that were received for a client that has stopped waiting, as engine.Service does.
func (a *attempt) releaseDeliveries(p *replica, r *engine.Result) {
	n := p.node
	api.ReleaseDeliveries(r.Reply.Deliveries(), func(call api.Call, _ func(*api.Reply, error)) {
		n.w.stats.hit("receives undone")
		n.after(0, func() {
			p.m.Submit(p.r.Time(n.now()), api.Request{Shard: a.req.Shard, Call: call}, nil)
			p.drive()
		})
	}, nil)
}
