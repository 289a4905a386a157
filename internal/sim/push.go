package sim

import (
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push/retry"
	"github.com/opencmq/cmq/internal/delivery/push/scheduler"
	"github.com/opencmq/cmq/internal/sim/check"
)

// timeScale is how much faster time runs for the push scheduler than for the cluster. Retry schedules last minutes and a run lasts
// 20 seconds, so every duration looks timeScale times as long to the scheduler.
//
// Some runs have a topic with push subscriptions. Package scheduler makes the decisions, as in a server. The pushers in this file do
// what package push does: they receive a message, deliver it and record the outcome. A pusher runs on a node that believes it leads
// the topic's set, and ends with that node's process. Endpoints (endpoint.go) outlive all nodes.
const timeScale = 20

// toSchedulerTime converts a duration in the cluster to the scheduler's time. toClusterTime converts back, and rounds up to whole
// milliseconds.
func toSchedulerTime(d time.Duration) time.Duration { return d * timeScale }

func toClusterTime(d time.Duration) time.Duration {
	return (d/timeScale + time.Millisecond - 1).Truncate(time.Millisecond)
}

// pushSubscription is a subscription that pushes to an endpoint. Its shard is one of the run's queues.
type pushSubscription struct {
	topic    *api.Topic
	sub      *api.Subscription
	endpoint *endpoint
	timeout  time.Duration          // of one attempt, in the scheduler's time
	givenUp  map[api.MsgID]*givenUp // see failed.go

	kept map[api.MsgID]*keptMessage // see failed_retention.go
}

// makePushes adds, in some seeds, a topic with two push subscriptions, one of which delivers in order.
func (w *world) makePushes(add func(name string) *queue) {
	s := newStream(w.cfg.Seed, "pushes")
	if !s.chance(35) {
		return
	}
	t := w.metadata.createTopic("orders", api.SetID(1+s.IntN(w.knobs.sets)))
	w.topics = append(w.topics, t)
	shop := &api.Subscription{Name: "shop", Strategy: api.ExponentialRetry}
	shop.Push.Concurrency = pick(s, []int{0, 0, 1, 4})
	shop.Push.Rate = pick(s, []int{0, 0, 1})
	bank := &api.Subscription{Name: "bank", Strategy: api.BackoffRetry, Tags: []string{"red", "blue"}}
	if s.chance(40) {
		bank.Strategy, bank.Push.Ordered = api.ExponentialRetry, true
	}
	if w.deliversLikeSNS() && bank.Strategy == api.BackoffRetry {
		bank.Format, bank.SNS.Delivery.Retry = api.FormatSNSRaw, api.RetryPolicy{
			Retries: 5, NoDelayRetries: 1, MaxDelayRetries: 1, MinDelay: 4 * time.Second, MaxDelay: 20 * time.Second,
		}
	}
	if givesUpEarly(w.cfg.Seed) {
		shop.Format = api.FormatSNSRaw
		shop.SNS.Delivery.Retry = api.RetryPolicy{Retries: 1, NoDelayRetries: 1, MinDelay: time.Second, MaxDelay: time.Second}
	}
	for _, sub := range []*api.Subscription{shop, bank} {
		t.push(s, sub, add)
	}
}

// deliversLikeSNS reports whether, in this run, a push subscription may have a DeliveryPolicy, and some outboxes convert their messages.
func (w *world) deliversLikeSNS() bool {
	return w.knobs.groups && newStream(w.cfg.Seed, "SNS delivery").chance(40)
}

// push adds a push subscription. Messages that fail their last attempt go to a dead-letter queue or become failed messages.
func (t *topic) push(s stream, sub *api.Subscription, add func(name string) *queue) {
	w := t.w
	sub.ID, sub.Topic, sub.Protocol = w.metadata.subscribe(t), t.id, api.ProtocolHTTP
	q := &queue{w: w, name: sub.Name, id: api.QueueID(sub.ID), unit: t.asQueue.unit, subject: t.asQueue.subject, shard: sub.ID.Shard(), set: t.asQueue.set, fed: true}
	w.queues = append(w.queues, q)
	if sub.Strategy == api.BackoffRetry && s.chance(60) {
		q.deadLetterQueue = add(sub.Name + " dead")
		q.deadLetterQueue.hasProducers = false
		sub.Push.DeadLetter = q.deadLetterQueue.id
	}
	record := &api.Topic{ID: t.id, Name: t.asQueue.name, Set: t.asQueue.set, Filter: api.FilterTags}
	record.MsgRetention = pushRetention(w.cfg.Seed, q.name)
	q.push = &pushSubscription{
		topic:    record,
		sub:      sub,
		endpoint: newEndpoint(w, q),
		givenUp:  make(map[api.MsgID]*givenUp),
		timeout:  pick(s, []time.Duration{15 * time.Second, 15 * time.Second, time.Minute}),
	}
	q.attrs = sub.ShardAttributes(q.push.topic)
	t.subscriptions = append(t.subscriptions, &subscription{
		Name: sub.Name, Queue: q.name, Tags: sub.Tags, id: sub.ID, to: q,
	})
}

// schedule returns the retry schedule that docs/guides/push.md promises, in cluster time.
func (o *pushSubscription) schedule() *check.Schedule {
	s := &check.Schedule{
		MaxAttempts: 177, FromAttemptStart: true, MinPause: time.Second / timeScale, MaxAge: retry.Day / timeScale, Lock: toClusterTime(scheduler.LockTime), InOrder: o.sub.InOrder(),
		Slack: 2 * time.Millisecond, DeadLetters: o.sub.Push.DeadLetter != 0,
	}
	if s.InOrder {
		s.GiveUpAge = o.topic.MsgRetention - min(o.topic.MsgRetention/10, toClusterTime(5*time.Minute))
	}
	if o.sub.Format.OfSNS() { // see makePushes for the policy
		s.MaxAttempts, s.FromAttemptStart, s.MinPause = 1+o.sub.SNS.Delivery.Retry.Retries, false, 0
		for _, seconds := range []time.Duration{0, 4, 12, 20} {
			s.Pauses = append(s.Pauses, check.Pause{Min: seconds * time.Second / timeScale, Max: seconds * time.Second / timeScale})
		}
		return s
	}
	if o.sub.Strategy == api.BackoffRetry {
		s.MaxAttempts, s.FromAttemptStart, s.Pauses = 4, false, []check.Pause{{Min: 19 * time.Second / timeScale, Max: 29 * time.Second / timeScale}}
		return s
	}
	for seconds := time.Duration(1); seconds <= 512; seconds *= 2 {
		s.Pauses = append(s.Pauses, check.Pause{Min: seconds * time.Second / timeScale, Max: seconds * time.Second / timeScale})
	}
	return s
}

// schedulerTopic returns the topic with its retention in the scheduler's time.
func (o *pushSubscription) schedulerTopic() *api.Topic {
	t := *o.topic
	t.MsgRetention = toSchedulerTime(t.MsgRetention)
	return &t
}

// pushes lists the queues of the push subscriptions.
func (w *world) pushes() (list []*queue) {
	for _, q := range w.queues {
		if q.push != nil {
			list = append(list, q)
		}
	}
	return list
}

// beginPushing starts the pushers and endpoints. All subscriptions must be open.
func (w *world) beginPushing() {
	for _, q := range w.pushes() {
		q.push.endpoint.begin()
		w.changePushSettings(q, newStream(w.cfg.Seed, "settings of "+q.name))
	}
	for _, n := range w.nodes {
		for _, p := range n.replicas {
			p.updatePushers()
		}
	}
}

// changePushSettings periodically changes the subscription's limits, and pauses or resumes it. After the faults the subscription is
// not paused, unless it has long pauses.
func (w *world) changePushSettings(q *queue, s stream) {
	w.after(s.between(500*time.Millisecond, 5*time.Second), func() {
		sub := *q.push.sub
		sub.Push.Concurrency, sub.Push.Rate = pick(s, []int{0, 0, 1, 4}), pick(s, []int{0, 0, 1})
		sub.Push.FixedPacing = newStream(w.cfg.Seed, fmt.Sprint("pacing of ", q.name, w.now)).chance(30)
		q.push.sub = &sub
		if !q.hasLongPauses() {
			sub.Push.Paused = s.chance(25) && w.phase == loading
			w.pauseShardOf(q)
		}
		w.stats.hit("subscriptions changed")
		w.updatePushersSoon(s)
		if w.phase == loading {
			w.changePushSettings(q, s)
		}
	})
}

// updatePushersSoon makes each node notice a change of a subscription.
func (w *world) updatePushersSoon(s stream) {
	for _, n := range w.nodes {
		for _, p := range n.replicas {
			n.after(s.between(0, 200*time.Millisecond), p.updatePushers)
		}
	}
}

// noticeLeading detects that the replica has gained or lost the leadership. The node reacts a moment later.
func (p *replica) noticeLeading() {
	leading := p.r.Leading()
	if leading == p.wasLeader {
		return
	}
	p.wasLeader = leading
	if len(p.node.w.pushes()) > 0 || p.node.table != nil {
		p.node.after(p.node.rng.between(0, 50*time.Millisecond), p.node.applyTable)
	}
}

// updatePushers starts, updates and stops the replica's pushers. A replica pushes while it leads the topic's set, the topic is
// active at its site and the subscription is not paused.
func (p *replica) updatePushers() {
	w := p.node.w
	var kept []*pusher
	for i, q := range w.pushes() {
		c := p.findPusher(q)
		topic := p.node.knownTable().TopicByID(q.push.topic.ID)
		wanted := p.wasLeader && topic != nil && topic.Set == p.set && w.pair.serves(p.node.site, q) && !q.push.sub.Push.Paused && w.phase >= loading && w.phase < draining
		switch {
		case c != nil && !wanted:
			c.close()
		case c != nil:
			c.change()
			kept = append(kept, c)
		case wanted:
			c = newPusher(p, q, i)
			kept = append(kept, c)
			c.step()
		}
	}
	p.pushers = kept
}

// findPusher returns the replica's pusher for a subscription, or nil.
func (p *replica) findPusher(q *queue) *pusher {
	for _, c := range p.pushers {
		if c.q == q {
			return c
		}
	}
	return nil
}

// endPushing waits until nothing is left to deliver, and then stops all pushers.
func (w *world) endPushing(then func()) {
	waiting := w.pushes()
	if len(waiting) == 0 {
		then()
		return
	}
	n := len(waiting)
	for i, q := range waiting {
		w.newActor(q, 6000+i).whenEmpty(func() {
			n--
			if n == 0 {
				w.after(pushSettleTime, func() { w.stopPushing(); then() })
			}
		})
	}
}

// pushSettleTime covers an attempt that continues after its message is gone, and the transfer of dead letters.
const pushSettleTime = 3 * time.Second

func (w *world) stopPushing() {
	for _, n := range w.nodes {
		for _, p := range n.replicas {
			for _, c := range p.pushers {
				c.close()
			}
		}
	}
}

// whenEmpty polls the queue's status, and calls then when the queue is empty. With long pauses, the drain gets the
// ready messages.
func (a *actor) whenEmpty(then func()) {
	a.ask(&api.Status{}, time.Second, func(ans answer) {
		noneWaits := ans.outcome == check.OK && ans.reply.Status.Inactive+ans.reply.Status.Delayed == 0
		if noneWaits && (ans.reply.Status.Active == 0 || a.q.hasLongPauses()) {
			a.q.idle = true
			then()
			return
		}
		a.w.after(50*time.Millisecond, func() { a.whenEmpty(then) })
	})
}

// pusher delivers the messages of one push subscription.
type pusher struct {
	*actor
	node     *node
	replica  *replica
	schedule *scheduler.Scheduler
	pending  *queueRequest // the scheduler's request that is in flight; nil if there is none
	steps    int           // counts the steps, so that timers of earlier steps are ignored
	closed   bool
}

func newPusher(p *replica, q *queue, i int) *pusher {
	n := p.node
	c := n.newClient(fmt.Sprint("courier ", n.id, n.incarnation, q.name, n.w.now))
	c.leaders[p.set] = n.id
	schedule := scheduler.New(q.push.schedulerTopic(), q.push.sub)
	schedule.SetMayWatch(true)
	return &pusher{node: n, replica: p, schedule: schedule, actor: &actor{q: q, number: 4000 + 10*int(n.id) + i, client: c}}
}

// now returns the scheduler's current time.
func (c *pusher) now() time.Time { return time.Unix(0, 0).Add(toSchedulerTime(c.node.now().Mono)) }

// pause calls then after a duration in the scheduler's time. It adds a margin, because the node's clock may run slow.
func (c *pusher) pause(d time.Duration, then func()) {
	d = max(d, 0)/timeScale + time.Microsecond
	c.node.after(d+d/1000, then)
}

// step carries out the scheduler's next step.
func (c *pusher) step() {
	if c.closed || c.pending != nil {
		return
	}
	c.steps++
	turn, step := c.steps, c.schedule.Next(c.now())
	switch {
	case step.Ask.Call != nil:
		c.pending = c.ask(step.Ask, func(reply *api.Reply, err error) {
			c.pending = nil
			for _, t := range c.schedule.Answered(c.now(), reply, err) {
				c.begin(t)
			}
			c.step()
		})
	case !step.Until.IsZero():
		c.pause(step.Until.Sub(c.now()), func() {
			if c.steps == turn {
				c.step()
			}
		})
	}
}

// change passes the subscription's current settings to the scheduler.
func (c *pusher) change() {
	c.schedule.Change(c.q.push.schedulerTopic(), c.q.push.sub)
	c.step()
}

// close stops receiving. Attempts that are in progress continue.
func (c *pusher) close() {
	c.closed = true
	if c.pending != nil {
		c.pending.expire()
	}
}

// ask sends a request of the scheduler to the queue, and records it in the history.
func (c *pusher) ask(of api.Request, then func(*api.Reply, error)) *queueRequest {
	req, lock := of, time.Duration(0)
	result, reported := of.By.PushResult()
	var op *check.Op // nil if the request changes nothing
	switch call := of.Call.(type) {
	case *api.Receive:
		lock = call.Lock
		one := &api.Receive{Max: call.Max, Lock: toClusterTime(lock), Wait: toClusterTime(call.Wait)}
		req.Call, op = one, &check.Op{Kind: check.Receive, Max: one.Max, Lock: one.Lock}
	case *api.Watch:
		req = of.WithWait(toClusterTime(call.Wait))
	case *api.Delete:
		op = &check.Op{Kind: check.Delete, Handles: call.Handles, GivesUp: reported && !result.Accepted}
	case *api.Release:
		op = &check.Op{Kind: check.Release, Handles: call.Handles}
	case *api.ChangeVisibility:
		lock = call.Lock
		req.Call = &api.ChangeVisibility{Handles: call.Handles, Lock: toClusterTime(lock), DeadLetter: call.DeadLetter}
		if call.DeadLetter { // the history records that as a negative lock
			lock = -lock
		}
		op = &check.Op{Kind: check.ChangeVisibility, Handles: call.Handles, Lock: toClusterTime(lock)}
		op.GivesUp = call.DeadLetter
	}
	if op != nil {
		c.invoke(op)
	}
	if reported {
		req.By = caller(c.id).Caller().WithPushResult(result)
	}
	k := c.actor.askAs(req.By, req.Call, req.Wait()+time.Second, func(ans answer) {
		c.node.exec(func() {
			if op != nil {
				c.record(op, ans)
			}
			then(toSchedulerReply(ans, lock))
		})
	})
	if op != nil {
		k.onRetry = c.retryRecorder(op)
	}
	return k
}

func (c *pusher) record(op *check.Op, ans answer) {
	if op.Kind == check.Receive {
		c.recordDeliveries(op, ans)
	} else {
		c.recordDone(op, ans)
	}
	c.finish(op, ans)
}

// toSchedulerReply converts an answer, including its times, to the form that the scheduler expects.
func toSchedulerReply(ans answer, lock time.Duration) (*api.Reply, error) {
	switch {
	case ans.outcome == check.Info:
		return nil, api.ErrUnknownOutcome
	case ans.reply == nil:
		return nil, api.ErrBusy
	case ans.reply.Err != nil:
		return nil, ans.reply.Err
	}
	reply := *ans.reply
	reply.Messages = append([]api.Message(nil), reply.Messages...)
	for i := range reply.Messages {
		m := &reply.Messages[i]
		age := m.NextVisible.Add(-toClusterTime(lock)).Sub(m.Enqueued) - m.Uncounted
		m.NextVisible = m.Enqueued.Add(m.Uncounted + toSchedulerTime(age) + lock)
	}
	return &reply, nil
}

// pushAttempt is one attempt to deliver a message to the endpoint.
type pushAttempt struct {
	*scheduler.Attempt
	c     *pusher
	ended bool
}

// begin sends the message to the endpoint, and keeps extending its lock until the attempt ends.
func (c *pusher) begin(of *scheduler.Attempt) {
	t := &pushAttempt{Attempt: of, c: c}
	if t.Held {
		c.w.stats.hit("retries held by an open circuit")
		t.write(t.Release(), func(*api.Reply, error) {})
		return
	}
	e, inc := c.q.push.endpoint, c.node.incarnation
	if e.isBlocked() {
		c.pause(0, func() { t.end(scheduler.Outcome{Blocked: true}) })
		return
	}
	c.w.net.send(c.node.id, e.id, false, func() { e.receive(t, inc) })
	c.pause(c.q.push.timeout, func() { t.end(scheduler.Outcome{}) })
	t.extendLock()
}

func (t *pushAttempt) extendLock() {
	t.c.pause(scheduler.ExtendEvery, func() {
		if t.ended {
			return
		}
		asked := t.c.now()
		t.c.ask(t.Extend(), func(reply *api.Reply, err error) {
			if !t.ended {
				t.OnExtendReply(asked, reply, err)
				t.extendLock()
			}
		})
		t.c.w.stats.hit("locks kept")
	})
}

// end ends the attempt, when the endpoint's answer arrives or the attempt times out, and records the outcome in the queue.
func (t *pushAttempt) end(o scheduler.Outcome) {
	if t.ended {
		return
	}
	t.ended = true
	o.Random = t.c.rng.Float64()
	v := t.OnOutcome(t.c.now(), o)
	t.c.w.stats.hit([...]string{
		scheduler.Delivered: "pushed", scheduler.Retry: "push retries", scheduler.Dead: "pushes given up to a dead-letter queue",
		scheduler.Dropped: "pushes given up", scheduler.Blocked: "pushes blocked by the configuration",
	}[v.Disposition])
	answered := func(*api.Reply, error) {}
	if v.Disposition == scheduler.Dropped {
		answered = t.c.noteGivingUp(t.Message)
	}
	if m := t.c.q.push.givenUp[t.Message.ID]; m != nil && v.Disposition == scheduler.Delivered {
		m.delivered = true
	}
	t.write(v.Write, t.c.watchRetention(t.Message.ID, v.Disposition, answered))
}

func (t *pushAttempt) write(req api.Request, answered func(*api.Reply, error)) {
	t.c.ask(req, func(reply *api.Reply, err error) {
		answered(reply, err)
		pause, end := t.OnWriteReply(t.c.now(), reply, err)
		switch {
		case pause > 0:
			t.c.pause(pause, func() { t.write(req, answered) })
			return
		case end.Lost:
			t.c.w.stats.hit("pushes not written down")
		case t.c.schedule.CircuitOpen():
			t.c.w.stats.hit("circuits opened")
		}
		t.c.step()
	})
}
