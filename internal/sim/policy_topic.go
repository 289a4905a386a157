package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/sim/check"
)

// A seed with topics and with group policies gets a further topic, which has filter policies and an inactive
// subscription, and is usually a FIFO topic. Otherwise most of its messages have deduplication ids, if the level
// allows them. Most of its publishes allow unmatched messages.

// urgentField is the part of a body that the policy on the body accepts.
const urgentField = `"urgent":true`

// makePolicyTopic creates that topic.
func (w *world) makePolicyTopic(add func(name string) *queue) {
	s := newStream(w.cfg.Seed, "policy topic")
	if !w.knobs.groups {
		return
	}
	t := w.newTopic(s, "events", add, []check.Subscription{
		{Name: "unconfirmed", Inactive: true}, {Name: "with attribute", RequiresHeaders: true}, {Name: "urgent", BodyContains: urgentField},
	})
	t.hasPolicies, t.fifo = true, s.chance(70)
	hasLevel := w.knobs.level == api.NewestLevel && !w.cfg.Sites // from the first publish on
	if !t.fifo || hasLevel {
		t.dedupWindow = pick(s, []time.Duration{0, 300 * time.Millisecond, time.Second})
	}
	for _, sub := range t.subscriptions {
		sub.to.topicWindow = cmp.Or(t.dedupWindow, api.TopicDedupWindow)
	}
}

// policy returns the filter policy that has the effect which the checker expects of the subscription.
func (s *subscription) policy() api.FilterPolicy {
	switch {
	case s.RequiresHeaders:
		return api.FilterPolicy{Text: `{"of":[{"exists":true}]}`}
	case s.BodyContains != "":
		return api.FilterPolicy{Text: `{"urgent":[true]}`, OnBody: true}
	}
	return api.FilterPolicy{}
}

// eventMessage has the parts of a message that decide which subscriptions get it, and whether it is a duplicate.
type eventMessage struct {
	keys                 api.MessageKeys
	hasAttribute, urgent bool
}

// drawEvent returns the i-th message of a publish. It may repeat a recent message.
func (a *actor) drawEvent(t *topic, i int) eventMessage {
	const remembered = 20
	s := a.keyRNG
	if len(t.recent) > 0 && s.chance(30) {
		a.w.stats.hit("deduplication ids repeated at a topic")
		return pick(s, t.recent)
	}
	e := eventMessage{hasAttribute: s.chance(60), urgent: s.chance(60)}
	if t.fifo {
		e.keys = api.MessageKeys{GroupID: sprint("g", s.IntN(3)), DedupID: sprint("d", a.number, ".", a.counter, ".", i)}
	} else if a.w.sharedLevel() >= api.FeatureTopicDedup && s.chance(80) {
		e.keys = api.MessageKeys{DedupID: sprint("d", a.number, ".", a.counter, ".", i)}
		a.w.stats.hit("deduplication ids at a standard topic")
	}
	if e.keys.DedupID != "" {
		t.recent = append(t.recent[max(0, len(t.recent)+1-remembered):], e)
	}
	return e
}

// drawEvents returns a publish to the topic with policies. Even a duplicate has a new body, so a delivery shows which message was stored.
func (a *actor) drawEvents(t *topic) (*api.Publish, *check.Op) {
	publish := &api.Publish{AllowUnmatched: a.keyRNG.chance(80), FIFO: t.fifo}
	op := &check.Op{Kind: check.Publish, AllowUnmatched: publish.AllowUnmatched}
	for i := range 1 + a.rng.IntN(3) {
		e := a.drawEvent(t, i)
		body, attributes := fmt.Sprintf(`{"text":%q,"urgent":%t}`, a.body(), e.urgent), api.MessageAttributes{MessageKeys: e.keys}
		if e.hasAttribute {
			attributes.Typed = []api.TypedAttribute{{Name: "of", Type: "Number", Value: []byte("1")}}
		}
		a.w.headers[body] = string(attributes.Pack().Bytes())
		publish.Bodies, publish.Attributes = append(publish.Bodies, []byte(body)), append(publish.Attributes, attributes.Pack())
		op.Bodies, op.HasHeaders, op.Keys = append(op.Bodies, body), append(op.HasHeaders, e.hasAttribute), append(op.Keys, e.keys)
	}
	if t.fifo {
		publish.DedupWindow = t.dedupWindow
	} else if publish.HasDedupID() {
		publish.DedupWindow = cmp.Or(t.dedupWindow, api.TopicDedupWindow)
	}
	if !t.fifo && publish.AllowUnmatched && a.w.sharedLevel() >= api.FeatureReportedUnmatched {
		publish.ReportUnmatched = a.keyRNG.chance(50)
		op.ReportUnmatched = publish.ReportUnmatched
	}
	return publish, op
}

// recordTopicTime notes the topic's time for the reply to a publish. It leaves out a reply that has waited for the
// mirror, because a forced failover may undo the time that has passed since the publish.
func (a *attempt) recordTopicTime() {
	if a.req.Call.Kind() == api.KindPublish && a.held == nil {
		b := a.machine.Broker()
		a.topicTime = b.TimeOf(a.req.Shard, b.Time())
	}
}

// isDedupShardOn reports whether the shard is the deduplication shard of a topic that the table has on this set.
func (w *world) isDedupShardOn(table *meta.Table, set api.SetID, shard api.ShardID) bool {
	return slices.ContainsFunc(w.topics, func(t *topic) bool {
		return t.id.DedupShard() == shard && table.TopicByID(t.id).Set == set
	})
}
