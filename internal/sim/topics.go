package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/sim/check"
)

// topic is a topic of the run. Its subscriptions deliver to queues on any set. Most publishes match some subscriptions, and some
// match none. One subscription may end during the run. The movers transfer the messages to the queues, and the checker verifies that
// each queue gets exactly the matching messages, once. If a subscription has a dead-letter queue, that is its target queue itself,
// so overdue messages must arrive there like all others, by a different path.
type topic struct {
	w             *world
	id            api.TopicID
	asQueue       *queue // represents the topic where a queue is needed, and holds its location
	subscriptions []*subscription
	ending        *subscription // the subscription that ends during the run; nil if none does
	transient     *subscription // is added and removed during relocations, and matches nothing; nil while absent

	hasPolicies, fifo bool           // see policy_topic.go
	dedupWindow       time.Duration  // 0 means api.TopicDedupWindow, which outlasts the load
	recent            []eventMessage // the last messages with deduplication ids
}

// subscription is a subscription of a topic of the run.
type subscription struct {
	check.Subscription
	id         api.SubscriptionID
	to         *queue
	subscribed bool // its set has opened it

	maxAge time.Duration // after this time a message goes to the dead-letter queue; 0 means there is none
	lag    time.Duration // its mover starts this late during the load, so that moves and seeds meet different backlogs
}

// makeTopics creates a topic that keeps at least two of its three subscriptions, and a topic that may lose its only subscription.
func (w *world) makeTopics(s stream, add func(name string) *queue) {
	w.newTopic(s, "news", add, []check.Subscription{
		{Name: "green", Tags: []string{"green"}}, {Name: "only red", Tags: []string{"red"}}, {Name: "red and blue", Tags: []string{"red", "blue"}, RequiresHeaders: w.knobs.headers},
	})
	w.newTopic(s, "brief", add, []check.Subscription{{Name: "reader"}})
	w.makePolicyTopic(add)
}

// newTopic creates a topic whose first subscription may end during the run.
func (w *world) newTopic(s stream, name string, add func(name string) *queue, subscriptions []check.Subscription) *topic {
	t := w.metadata.createTopic(name, api.SetID(1+s.IntN(w.knobs.sets)))
	for _, of := range subscriptions {
		sub := &subscription{Subscription: of, id: w.metadata.subscribe(t), to: add(of.Name)}
		sub.Queue = sub.to.name
		if s.chance(50) {
			sub.maxAge = s.between(20*time.Millisecond, time.Second).Truncate(time.Millisecond)
		}
		if w.knobs.topicBacklogs {
			sub.lag = newStream(w.cfg.Seed, "lag of "+of.Name).between(0, 4*time.Second)
		}
		t.subscriptions = append(t.subscriptions, sub)
	}
	if s.chance(60) {
		t.ending = t.subscriptions[0]
	}
	w.topics = append(w.topics, t)
	return t
}

// subscribed reports whether all subscriptions have been opened on their sets.
func (w *world) subscribed() bool {
	for _, t := range w.topics {
		for _, s := range t.subscriptions {
			if !s.subscribed {
				return false
			}
		}
	}
	return true
}

// subscription returns the subscription that owns the shard, and its topic. Both are nil for any other shard.
func (w *world) subscription(shard api.ShardID) (*topic, *subscription) {
	for _, t := range w.topics {
		if t.transient != nil && t.transient.id.Shard() == shard {
			return t, t.transient
		}
		for _, s := range t.subscriptions {
			if s.id.Shard() == shard {
				return t, s
			}
		}
	}
	return nil, nil
}

// outbox returns the subscription that owns the shard if it delivers to a queue, and otherwise nil.
func (w *world) outbox(shard api.ShardID) *subscription {
	if _, s := w.subscription(shard); s != nil && s.to.push == nil {
		return s
	}
	return nil
}

// subscribe opens the remaining subscriptions on the topic's set, one after another.
func (a *actor) subscribe(t *topic, remaining []*subscription) {
	if len(remaining) == 0 {
		a.w.maybeStartLoad()
		return
	}
	s := remaining[0]
	var opened *check.Op
	if s.to.push != nil {
		opened = a.w.history.Invoke(&check.Op{Client: a.number, Kind: check.Set, Queue: s.to.name, Call: a.w.now, Settings: s.to.settings()})
	}
	op := a.invoke(&check.Op{Kind: check.Subscribe, Subscription: &s.Subscription})
	a.call(a.q.set, api.Request{Shard: s.id.Shard(), Call: s.shard(t, 1)}, 5*time.Second, func(ans answer) {
		a.finish(op, ans)
		if ans.outcome == check.OK {
			s.subscribed, remaining = true, remaining[1:]
			a.w.metadata.do(&meta.CompleteTask{Shard: s.id.Shard(), Version: 1})
			if opened != nil {
				opened.Finish(a.w.now, check.OK)
				s.to.open = true
			}
		}
		a.subscribe(t, remaining)
	})
}

// shard returns the call that opens the subscription's shard on the topic's set.
func (s *subscription) shard(t *topic, version uint64) *api.OpenShard {
	if o := s.to.push; o != nil {
		return &api.OpenShard{Version: version, Attributes: s.to.attrs, Subscriber: o.sub.Subscriber(o.topic)}
	}
	wants := &api.Subscriber{Topic: t.id.Shard(), Filter: api.FilterTags, Tags: s.Tags, Forward: true, Inactive: s.Inactive}
	if t.hasPolicies {
		wants.Policy = s.policy()
	} else if s.RequiresHeaders {
		wants.Headers = []string{"of"}
	}
	return &api.OpenShard{Version: version, Attributes: s.attributes(), Subscriber: wants}
}

func (s *subscription) attributes() api.ShardAttributes {
	a := api.ShardAttributes{MsgRetention: time.Hour, VisibilityTimeout: time.Second}
	if s.maxAge > 0 {
		a.DeadLetter = api.DeadLetterPolicy{Queue: s.to.shard.Queue(), Policy: api.PolicyEither, MaxReceiveCount: 4, MaxTimeToLive: s.maxAge}
	}
	return a
}

// begin starts the publishers, and the client that ends a subscription. It returns the last client number that it has used.
func (t *topic) begin(number int) int {
	publishers := t.w.knobs.producers
	if t.w.knobs.topicBacklogs && len(t.subscriptions) > 1 {
		publishers += 4
	}
	for range publishers {
		number++
		a := t.w.newActor(t.asQueue, number)
		a.afterThinkTime(func() { a.publish(t) })
	}
	if t.ending != nil {
		number++
		a := t.w.newActor(t.asQueue, number)
		latest := time.Second
		if t.w.knobs.relocates {
			latest = loadTime / 2
		}
		a.w.after(a.rng.between(100*time.Millisecond, latest), func() { a.unsubscribe(t) })
	}
	return number
}

// drawPublish returns a publish of one message or a few.
func (a *actor) drawPublish(t *topic) (*api.Publish, *check.Op) {
	if t.hasPolicies {
		return a.drawEvents(t)
	}
	tags := pick(a.rng, [][]string{{"red"}, {"red", "blue"}, {"blue"}, {"green"}, {"black"}, nil})
	op := &check.Op{Kind: check.Publish, Tags: tags}
	publish := &api.Publish{Publication: api.Publication{Tags: tags}}
	for range 1 + a.rng.IntN(3) {
		b := a.body()
		op.Bodies, publish.Bodies = append(op.Bodies, b), append(publish.Bodies, []byte(b))
	}
	publish.Attributes = a.makeHeaders(publish.Bodies)
	for _, headers := range publish.Attributes {
		op.HasHeaders = append(op.HasHeaders, !headers.IsZero())
	}
	a.addPublishKeys(t, publish, op)
	return publish, op
}

// publish publishes again and again.
func (a *actor) publish(t *topic) {
	if !a.w.sharing.mayPublish(t) {
		a.afterThinkTime(func() { a.publish(t) })
		return
	}
	publish, op := a.drawPublish(t)
	ask := func(call api.Call, done func(answer)) { a.ask(call, time.Second, done) }
	if !publish.Deduplicates() && a.usesTimedSession() {
		publish.Session = a.nextTimedRequest()
		op.Session = true
		ask = a.askInSession
		a.w.stats.hit("publishes in a timed session")
	}
	a.invoke(op)
	ask(publish, func(ans answer) {
		switch {
		case ans.outcome == check.OK:
			op.IDs, op.Sequences = ans.reply.IDs, ans.reply.Sequences
			op.TopicTime = ans.topicTime
			a.w.stats.hit("publishes")
		case ans.reply != nil && ans.reply.Err == api.ErrNoSubscription:
			op.Refused = check.NoSubscription
			a.w.stats.hit("publishes without a subscription")
		case ans.reply != nil && ans.reply.Err == api.ErrNoMatch:
			op.Refused = check.NoMatch
			a.w.stats.hit("publishes that nobody wants")
		}
		a.finish(op, ans)
		a.afterThinkTime(func() { a.publish(t) })
	})
}

// unsubscribe ends a subscription, which discards its undelivered messages.
func (a *actor) unsubscribe(t *topic) {
	if a.w.phase != loading {
		return
	}
	op := a.invoke(&check.Op{Kind: check.Unsubscribe, Subscription: &t.ending.Subscription})
	m := a.w.metadata
	m.onDone[t.ending.id.Shard()] = func() {
		a.finish(op, answer{outcome: check.OK})
		a.w.stats.hit("subscriptions ended")
	}
	m.unsubscribe(t, t.ending.id)
	m.runTasks()
}

// changeSubscriptions gives a subscription a new version, or adds or removes the transient subscription. It does so only if the
// topic has a permanent subscription, so that the transient one never decides whether the topic has subscriptions.
func (t *topic) changeSubscriptions(rng stream) {
	m, last := t.w.metadata, t.subscriptions[len(t.subscriptions)-1]
	switch {
	case last == t.ending:
	case rng.chance(30):
		m.resubscribe(t, last.id)
	case t.transient == nil:
		t.transient = &subscription{Tags: []string{"white"}, id: m.subscribe(t), to: t.asQueue}
	default:
		m.unsubscribe(t, t.transient.id)
		t.transient = nil
	}
	m.runTasks()
}
