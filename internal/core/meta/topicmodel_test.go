package meta

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
)

// The model's limits are low enough for the test to reach them.
const (
	maxModelTopics        = 4
	maxModelSubscriptions = 3
)

var errUnsupported = api.ErrUnsupported("")

type modelTopic struct {
	id          api.TopicID
	owner, name string
	creator     string
	set         api.SetID
	filter      api.FilterType
	size        int64
	retention   int64
	version     uint64
	created     int64
	modified    int64
	subs        []*modelSubscription
	shared      string // the preset with which the topic is shared with the other account
}

type modelSubscription struct {
	id       api.SubscriptionID
	name     string
	foreign  bool // the other account has created it
	protocol api.Protocol
	endpoint string
	strategy api.Strategy
	tags     []string
	keys     []string
	ordered  bool
	agent    string
	policy   string
	identity api.SNSIdentity // zero unless an SNS client has created the subscription
	dlq      *modelQueue
	version  uint64
	reported uint64 // version the shard's set is known to have
	want     uint64 // version the shard's set must have
	created  int64
	modified int64
}

func (s *modelSubscription) bySNS() bool { return s.identity.UUID != "" }

// filter returns the subscription's filter as its shard must know it.
func (s *modelSubscription) filter() []any {
	return []any{s.tags, s.keys, s.protocol == api.ProtocolQueue, s.policy}
}

// keeps returns the shard's retention in seconds.
func (s *modelSubscription) keeps(topic *modelTopic) int64 {
	if s.dlq != nil {
		return topic.retention + 86400
	}
	return topic.retention
}

// inShard describes, as text, all settings that the shard depends on.
func (s *modelSubscription) inShard() string {
	inOrder := s.ordered || s.strategy == api.BackoffRetry && !s.bySNS()
	if s.dlq == nil {
		return fmt.Sprint(s.filter(), inOrder)
	}
	return fmt.Sprint(s.filter(), inOrder, s.dlq.id, s.strategy)
}

// isDead reports whether the queue is the dead-letter queue of any queue or subscription.
func (m *model) isDead(q *modelQueue) bool { return m.isDeadOfSubscription(q) || len(m.sources(q)) > 0 }

func (m *model) isDeadOfSubscription(q *modelQueue) bool {
	for _, topic := range m.topics {
		for _, sub := range topic.subs {
			if sub.dlq == q {
				return true
			}
		}
	}
	return false
}

func (m *model) topic(owner, name string) *modelTopic {
	for _, topic := range m.topics {
		if topic.owner == owner && strings.EqualFold(topic.name, name) {
			return topic
		}
	}
	return nil
}

func (t *modelTopic) sub(name string) *modelSubscription {
	for _, sub := range t.subs {
		if strings.EqualFold(sub.name, name) {
			return sub
		}
	}
	return nil
}

func (m *model) createTopic(c *CreateTopic, now int64) *api.Error {
	count := 0
	for _, topic := range m.topics {
		if topic.owner == c.Owner {
			count++
		}
	}
	switch {
	case m.topic(c.Owner, c.Name) != nil:
		return api.ErrTopicExists
	case count >= maxModelTopics:
		return api.ErrTopicLimit
	}
	topic := &modelTopic{owner: c.Owner, name: c.Name, creator: m.creator(c.Owner), set: m.emptiest(), filter: 1, size: 65536, retention: 86400, version: 1, created: now, modified: now}
	if c.Settings.Filter != nil {
		topic.filter = *c.Settings.Filter
	}
	topic.change(&c.Settings)
	topic.id = api.TopicID(m.newID(c.Owner))
	m.topics = append(m.topics, topic)
	return nil
}

func (t *modelTopic) change(s *api.TopicSettings) {
	if s.MaxMsgSize != nil {
		t.size = *s.MaxMsgSize
	}
	if s.MsgRetentionSeconds != nil {
		t.retention = *s.MsgRetentionSeconds
	}
}

func (m *model) setTopic(c *SetTopic, now int64) *api.Error {
	topic := m.topic(c.Owner, c.Name)
	if topic == nil {
		return api.ErrTopicNotExist
	}
	size, retention := topic.size, topic.retention
	topic.change(&c.Settings)
	topic.modified = now
	if size != topic.size || retention != topic.retention {
		topic.version++
	}
	for _, sub := range topic.subs {
		if retention != topic.retention {
			sub.version++
			sub.want = sub.version
		}
	}
	return nil
}

func (m *model) deleteTopic(owner, name string, force bool) *api.Error {
	topic := m.topic(owner, name)
	switch {
	case force && !m.newest:
		return api.ErrUpgradePending
	case topic == nil:
		return api.ErrTopicNotExist
	case len(topic.subs) > 0 && !force:
		return api.ErrTopicInUse
	}
	for len(topic.subs) > 0 {
		m.unsubscribe(owner, name, topic.subs[0].name)
	}
	m.topics = slices.DeleteFunc(m.topics, func(o *modelTopic) bool { return o == topic })
	if m.level >= api.FeatureTopicDedupInCluster {
		m.dropping = append(m.dropping, api.Shard{ID: topic.id.Shard(), Set: topic.set, Epoch: topic.version})
	}
	return nil
}

func (m *model) subscribe(c *Subscribe, now int64) *api.Error {
	topic := m.topic(c.Owner, c.Topic)
	switch {
	case topic == nil:
		return api.ErrTopicNotExist
	case topic.sub(c.Name) != nil:
		return api.ErrSubscriptionExists
	case len(topic.subs) >= maxModelSubscriptions:
		return api.ErrSubscriptionLimit
	}
	sub := &modelSubscription{
		name: c.Name, protocol: *c.Settings.Protocol, endpoint: *c.Settings.Endpoint, strategy: api.ExponentialRetry,
		version: 1, want: 1, created: now, modified: now,
	}
	sub.foreign = strings.Contains(sub.endpoint, "/")
	switch {
	case !sub.foreign:
	case m.level < api.ClusterLevel(featureSharedSubscribers):
		return api.ErrUpgradePending
	case topic.shared != api.SubscriberPreset:
		return api.ErrTopicNotExist
	case slices.ContainsFunc(topic.subs, func(o *modelSubscription) bool { return o.foreign }): // its part of the limit is 1
		return errUnsupported
	}
	if identity := c.Settings.SNS.Identity; identity != nil {
		sub.identity = *identity
	}
	if err := m.changeSubscription(topic, sub, &c.Settings); err != nil {
		return err
	}
	sub.id = api.SubscriptionID(m.newID(c.Owner))
	topic.subs = append(topic.subs, sub)
	return nil
}

func (m *model) changeSubscription(topic *modelTopic, sub *modelSubscription, s *api.SubscriptionSettings) *api.Error {
	if (s.FilterPolicy != nil || s.SNS.Identity != nil) && !m.newest {
		return api.ErrUpgradePending
	}
	if s.DeadLetter != nil {
		sub.dlq = nil
		if *s.DeadLetter != "" {
			target := m.find(choose(sub.foreign, otherAccount(topic.owner), topic.owner), *s.DeadLetter)
			switch {
			case target == nil:
				return api.ErrDeadLetterNotExist
			case target.dlq != nil:
				return api.ErrDeadLetterNest
			case target.transaction:
				return api.ErrDeadLetterParams
			}
			sub.dlq = target
		}
	}
	if identity := s.SNS.Identity; identity != nil {
		if m.level >= featureMovableLinks {
			sub.identity.BaseURL = identity.BaseURL
		}
		if sub.identity != *identity {
			return errUnsupported
		}
	}
	if sub.bySNS() && (s.Endpoint != nil && *s.Endpoint != sub.endpoint || s.Agent != nil && *s.Agent != "") {
		return errUnsupported
	}
	changesAccount := s.Endpoint != nil && strings.Contains(*s.Endpoint, "/") != sub.foreign
	if s.Endpoint != nil {
		sub.endpoint = *s.Endpoint
	}
	if s.Strategy != nil {
		sub.strategy = *s.Strategy
	}
	if s.Tags != nil {
		sub.tags = *s.Tags
	}
	if s.Keys != nil {
		sub.keys = *s.Keys
	}
	if s.Ordered != nil {
		sub.ordered = *s.Ordered
	}
	if s.FilterPolicy != nil {
		sub.policy = *s.FilterPolicy
	}
	if s.Agent != nil {
		sub.agent = *s.Agent
	}
	if topic.filter == api.FilterKeys && len(sub.keys) == 0 {
		return api.ErrBindingKey
	}
	if changesAccount {
		return api.ErrEndpointFormat
	}
	if sub.agent != "" && sub.protocol == api.ProtocolQueue {
		return api.ErrParameterRange("agent")
	}
	return nil
}

func (m *model) setSubscription(c *SetSubscription, now int64) *api.Error {
	topic := m.topic(c.Owner, c.Topic)
	if topic == nil {
		return api.ErrTopicNotExist
	}
	sub := topic.sub(c.Name)
	if sub == nil {
		return api.ErrSubscriptionNotExist
	}
	changed := *sub
	if err := m.changeSubscription(topic, &changed, &c.Settings); err != nil {
		return err
	}
	if fmt.Sprint(changed) != fmt.Sprint(*sub) {
		changed.version++
	}
	if changed.inShard() != sub.inShard() {
		changed.want = changed.version
	}
	changed.modified = now
	*sub = changed
	return nil
}

func (m *model) unsubscribe(owner, topicName, name string) *api.Error {
	topic := m.topic(owner, topicName)
	if topic == nil {
		return api.ErrTopicNotExist
	}
	sub := topic.sub(name)
	if sub == nil {
		return api.ErrSubscriptionNotExist
	}
	topic.subs = slices.DeleteFunc(topic.subs, func(o *modelSubscription) bool { return o == sub })
	m.dropping = append(m.dropping, api.Shard{ID: sub.id.Shard(), Set: topic.set, Epoch: sub.version + 1})
	return nil
}

// describeTopics returns the visible state of the owner's topics and subscriptions as text, in listing order.
func (m *model) describeTopics(owner string) (list []string) {
	topics := slices.Clone(m.topics)
	slices.SortFunc(topics, func(a, b *modelTopic) int {
		return cmp.Or(cmp.Compare(a.created, b.created), cmp.Compare(strings.ToLower(a.name), strings.ToLower(b.name)))
	})
	for _, topic := range topics {
		if topic.owner != owner {
			continue
		}
		list = append(list, fmt.Sprint(topic.id, topic.name, topic.creator, topic.set, topic.filter, topic.size, topic.retention, topic.version, topic.created, topic.modified))
		subs := slices.Clone(topic.subs)
		slices.SortFunc(subs, func(a, b *modelSubscription) int {
			return cmp.Or(cmp.Compare(a.created, b.created), cmp.Compare(strings.ToLower(a.name), strings.ToLower(b.name)))
		})
		for _, s := range subs {
			dlq := api.QueueID(0)
			if s.dlq != nil {
				dlq = s.dlq.id
			}
			list = append(list, fmt.Sprint(s.id, topic.id, s.name, s.protocol, s.endpoint, s.strategy, s.tags, s.keys, s.ordered, s.agent, s.policy, s.identity, dlq, s.version, s.created, s.modified))
		}
	}
	return list
}

func describeTopics(t *Table, owner string) (list []string) {
	for _, topic := range t.Topics(owner) {
		list = append(list, fmt.Sprint(topic.ID, topic.Name, topic.Creator, topic.Set, topic.Filter, int64(topic.MaxMsgSize), int64(topic.MsgRetention/time.Second),
			topic.Version, topic.Created.UnixMilli(), topic.Modified.UnixMilli()))
		for _, s := range t.Subscriptions(topic.ID) {
			list = append(list, fmt.Sprint(s.ID, s.Topic, s.Name, s.Protocol, s.Endpoint, s.Strategy, s.Tags, s.Keys, s.Push.Ordered, s.Push.Agent, s.Policy.Text, s.SNS.SNSIdentity, s.Push.DeadLetter,
				s.Version, s.Created.UnixMilli(), s.Modified.UnixMilli()))
		}
	}
	return list
}

func drawTopicSettings(t *rapid.T) (s api.TopicSettings) {
	if rapid.Bool().Draw(t, "size?") {
		s.MaxMsgSize = new(rapid.SampledFrom([]int64{1024, 65536}).Draw(t, "size"))
	}
	if rapid.Bool().Draw(t, "retention?") {
		s.MsgRetentionSeconds = new(rapid.SampledFrom([]int64{60, 86400}).Draw(t, "retention"))
	}
	return s
}

func drawSubscriptionSettings(t *rapid.T, queues *rapid.Generator[string]) (s api.SubscriptionSettings) {
	maybe := func(label string) bool { return rapid.IntRange(0, 2).Draw(t, label+"?") == 0 }
	if maybe("endpoint") {
		s.Endpoint = new(rapid.SampledFrom([]string{"a", "b"}).Draw(t, "endpoint"))
	}
	if maybe("strategy") {
		s.Strategy = new(rapid.SampledFrom([]api.Strategy{api.BackoffRetry, api.ExponentialRetry}).Draw(t, "strategy"))
	}
	if maybe("tags") {
		s.Tags = new(rapid.SampledFrom([][]string{nil, {"x"}, {"x", "y"}}).Draw(t, "tags"))
	}
	if maybe("keys") {
		s.Keys = new(rapid.SampledFrom([][]string{nil, {"#"}, {"a.*", "b"}}).Draw(t, "keys"))
	}
	if maybe("ordered") {
		s.Ordered = new(rapid.Bool().Draw(t, "ordered"))
	}
	if maybe("agent") {
		s.Agent = new(rapid.SampledFrom([]string{"", "plant", "office"}).Draw(t, "agent"))
	}
	if maybe("filter policy") {
		s.FilterPolicy = new(rapid.SampledFrom([]string{"", `{"a":[1]}`, `{"b":["x"]}`}).Draw(t, "filter policy"))
	}
	if maybe("dead letter") {
		s.DeadLetter = new("")
		if rapid.Bool().Draw(t, "bound") {
			s.DeadLetter = new(queues.Draw(t, "dead letter"))
		}
	}
	return s
}

func drawIdentity(t *rapid.T) *api.SNSIdentity {
	return &api.SNSIdentity{
		UUID:    rapid.SampledFrom([]string{"u", "u", "u", "v"}).Draw(t, "UUID"),
		BaseURL: rapid.SampledFrom([]string{"http://node1", "http://node2"}).Draw(t, "base URL"),
	}
}

// snsActions adds the actions that create subscriptions as SNS clients do, and that move their links. Both choose a topic that exists,
// because otherwise few runs would reach a move.
func snsActions(actions map[string]func(*rapid.T), m *model, step func(*rapid.T, Command, *api.Error), names *rapid.Generator[string], now *int64) {
	actions["subscribe by SNS"] = func(t *rapid.T) {
		if len(m.topics) == 0 {
			return
		}
		topic := rapid.SampledFrom(m.topics).Draw(t, "topic")
		c := &Subscribe{topic.owner, topic.name, names.Draw(t, "name"), api.SubscriptionSettings{
			Protocol: ptr(api.ProtocolHTTP), Endpoint: new("a"), Keys: &[]string{"#"}, SNS: api.SNSSubscriptionSettings{Identity: drawIdentity(t)},
		}}
		step(t, c, m.subscribe(c, *now))
	}
	actions["move links"] = func(t *rapid.T) {
		for _, topic := range m.topics {
			for _, sub := range topic.subs {
				c := &SetSubscription{topic.owner, topic.name, sub.name, api.SubscriptionSettings{SNS: api.SNSSubscriptionSettings{Identity: drawIdentity(t)}}}
				step(t, c, m.setSubscription(c, *now))
			}
		}
	}
}

// topicActions adds the random actions for topics and subscriptions.
func topicActions(actions map[string]func(*rapid.T), m *model, step func(*rapid.T, Command, *api.Error), owners, queues *rapid.Generator[string], now *int64) {
	names := rapid.SampledFrom([]string{"a", "A", "b", "c", "d"})
	snsActions(actions, m, step, names, now)
	actions["create topic"] = func(t *rapid.T) {
		c := &CreateTopic{owners.Draw(t, "owner"), names.Draw(t, "name"), drawTopicSettings(t)}
		if rapid.Bool().Draw(t, "keys") {
			c.Settings.Filter = ptr(api.FilterKeys)
		}
		step(t, c, m.createTopic(c, *now))
	}
	actions["set topic"] = func(t *rapid.T) {
		c := &SetTopic{owners.Draw(t, "owner"), names.Draw(t, "name"), drawTopicSettings(t)}
		step(t, c, m.setTopic(c, *now))
	}
	actions["delete topic"] = func(t *rapid.T) {
		c := &DeleteTopic{Owner: owners.Draw(t, "owner"), Name: names.Draw(t, "name"), Force: rapid.Bool().Draw(t, "force")}
		step(t, c, m.deleteTopic(c.Owner, c.Name, c.Force))
	}
	actions["subscribe"] = func(t *rapid.T) {
		c := &Subscribe{owners.Draw(t, "owner"), names.Draw(t, "topic"), names.Draw(t, "name"), drawSubscriptionSettings(t, queues)}
		c.Settings.Protocol = new(rapid.SampledFrom([]api.Protocol{api.ProtocolHTTP, api.ProtocolQueue}).Draw(t, "protocol"))
		c.Settings.Endpoint = new("a")
		step(t, c, m.subscribe(c, *now))
	}
	actions["set subscription"] = func(t *rapid.T) {
		c := &SetSubscription{owners.Draw(t, "owner"), names.Draw(t, "topic"), names.Draw(t, "name"), drawSubscriptionSettings(t, queues)}
		if topic := m.topic(c.Owner, c.Topic); topic != nil && topic.sub(c.Name) != nil && topic.sub(c.Name).bySNS() {
			c.Settings.DeadLetter = nil // the model does not have the rules of SNS for dead-letter queues
		}
		step(t, c, m.setSubscription(c, *now))
	}
	actions["unsubscribe"] = func(t *rapid.T) {
		c := &Unsubscribe{Owner: owners.Draw(t, "owner"), Topic: names.Draw(t, "topic"), Name: names.Draw(t, "name")}
		step(t, c, m.unsubscribe(c.Owner, c.Topic, c.Name))
	}
}
