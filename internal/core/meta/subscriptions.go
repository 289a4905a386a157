package meta

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// subscriptionKey returns the key for the index of subscription names: the topic's id (8 bytes, big endian), then the name in lower
// case.
func subscriptionKey(topic api.TopicID, name string) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(topic))) + api.FoldName(name)
}

// addSubscription adds a new subscription to the table and to every derived index.
func (t *tables) addSubscription(topic *api.Topic, sub *api.Subscription) {
	sortedmap.Set(t.subscriptions, sub.ID, sub)
	sortedmap.Set(t.subscriptionNames, subscriptionKey(topic.ID, sub.Name), sub.ID)
	addID(t, t.subscribed, topic.ID, sub.ID)
	t.classifySubscription(sub)
	t.addDeadLetterUser(sub)
	t.countFilterPolicy(sub, 1)
	t.addLoad(topic.Set, 1)
}

// classifySubscription updates the indexes that list the subscriptions with some property.
func (t *tables) classifySubscription(sub *api.Subscription) {
	setMember(t.pushed, sub.ID, sub.Protocol != api.ProtocolQueue)
	setMember(t.byAgent, sub.ID, sub.ByAgent())
	setMember(t.unconfirmed, sub.ID, sub.SNS.Confirmation.State != api.Confirmed)
}

// removeSubscription deletes a subscription from the table and from every derived index except load, which counts the subscription's
// shard until it is dropped.
func (t *tables) removeSubscription(sub *api.Subscription) {
	sortedmap.Delete(t.subscriptions, sub.ID)
	sortedmap.Delete(t.subscriptionNames, subscriptionKey(sub.Topic, sub.Name))
	removeID(t.subscribed, sub.Topic, sub.ID)
	sortedmap.Delete(t.pushed, sub.ID)
	sortedmap.Delete(t.byAgent, sub.ID)
	sortedmap.Delete(t.unconfirmed, sub.ID)
	t.dropDeadLetterUser(sub)
	t.countFilterPolicy(sub, -1)
}

// addDeadLetterUser indexes the subscription under its dead-letter queue, if it has or awaits one.
func (t *tables) addDeadLetterUser(sub *api.Subscription) {
	if dlq := usersKey(sub); dlq != 0 {
		addID(t, t.deadLetterUsers, dlq, sub.ID)
	}
}

// dropDeadLetterUser undoes addDeadLetterUser.
func (t *tables) dropDeadLetterUser(sub *api.Subscription) {
	removeID(t.deadLetterUsers, usersKey(sub), sub.ID)
}

func (t *tables) findSubscription(topic api.TopicID, name string) *api.Subscription {
	if !api.ValidName(name) {
		return nil
	}
	id, ok := sortedmap.Get(t.subscriptionNames, subscriptionKey(topic, name))
	if !ok {
		return nil
	}
	sub, _ := sortedmap.Get(t.subscriptions, id)
	return sub
}

// subscription looks up a subscription and its topic by name.
func (s *State) subscription(owner, topicName, name string) (*api.Topic, *api.Subscription, *api.Error) {
	topic := s.findTopic(owner, topicName)
	if topic == nil {
		return nil, nil, api.ErrTopicNotExist
	}
	sub := s.findSubscription(topic.ID, name)
	if sub == nil {
		return nil, nil, api.ErrSubscriptionNotExist
	}
	return topic, sub, nil
}

func (c *Subscribe) execute(s *State) Result {
	topic := s.findTopic(c.Owner, c.Topic)
	if topic == nil {
		return Result{Err: api.ErrTopicNotExist}
	}
	sub, err := s.planSubscription(topic, c)
	if err != nil {
		return Result{Err: err}
	}
	s.useID(topic.Owner)
	s.addSubscription(topic, sub)
	sortedmap.Set(s.tasks, sub.ID.Shard(), task{Kind: OpenShard, Set: topic.Set, Version: sub.Version})
	s.changed()
	return Result{Topic: topic, Subscription: sub}
}

// planSubscription validates the command and returns the new subscription, without changing the state.
func (s *State) planSubscription(topic *api.Topic, c *Subscribe) (*api.Subscription, *api.Error) {
	switch {
	case !api.ValidName(c.Name):
		return nil, api.ErrSubscriptionName
	case s.findSubscription(topic.ID, c.Name) != nil:
		return nil, api.ErrSubscriptionExists
	case lenOf(s.subscribed, topic.ID) >= s.maxSubscriptions:
		return nil, api.ErrSubscriptionLimit
	case c.Settings.Protocol == nil || *c.Settings.Protocol == "":
		return nil, api.ErrProtocol
	case c.Settings.Endpoint == nil || *c.Settings.Endpoint == "":
		return nil, api.ErrEndpointFormat
	}
	sub := &api.Subscription{
		ID: api.SubscriptionID(s.nextID(topic.Owner)), Topic: topic.ID, Name: c.Name, Owner: topic.Owner,
		Protocol: *c.Settings.Protocol, Endpoint: *c.Settings.Endpoint, Strategy: api.ExponentialRetry, Format: c.Settings.Protocol.DefaultFormat(),
		Version: 1, Created: s.nowTime(), Modified: s.nowTime(),
	}
	if identity := c.Settings.SNS.Identity; identity != nil && identity.UUID != "" {
		sub.SNS.SNSIdentity, sub.Format = *identity, api.FormatSNS
	}
	if err := s.checkSubscriber(topic, sub); err != nil {
		return nil, err
	}
	if from := c.Settings.ReplayFrom; from != nil {
		if err := topic.CheckReplay(sub.Protocol, time.UnixMilli(*from), s.nowTime()); err != nil {
			return nil, err
		}
		sub.Push.ReplayFrom = *from
	}
	return s.changeSubscription(topic, sub, &c.Settings)
}

// changeSubscription validates the settings and returns a copy of old with the settings applied.
func (s *State) changeSubscription(topic *api.Topic, old *api.Subscription, settings *api.SubscriptionSettings) (*api.Subscription, *api.Error) {
	if err := checkSubscriptionSettings(settings, createdBySNS(old)); err != nil {
		return nil, err
	}
	if s.SharedLevel() < levelOfSubscriptionSettings(settings) {
		return nil, api.ErrUpgradePending
	}
	if settings.Protocol != nil && *settings.Protocol != old.Protocol {
		return nil, api.ErrProtocol
	}
	if err := settings.CheckProtocol(old.Protocol); err != nil {
		return nil, err
	}
	dlq, err := s.deadLetterOf(old, settings)
	if err != nil {
		return nil, err
	}
	sub := *old
	settings.Apply(&sub, dlq)
	if err := s.applySNSSettings(&sub, old, settings); err != nil {
		return nil, err
	}
	switch {
	case topic.Filter == api.FilterKeys && len(sub.Keys) == 0:
		return nil, api.ErrBindingKey
	case sub.Account() != old.Account():
		return nil, api.ErrEndpointFormat
	case sub.ByAgent() && !sub.Protocol.SupportsAgents():
		return nil, api.ErrParameterRange("agent")
	}
	if err := sub.CheckWebhook(); err != nil {
		return nil, err
	}
	startsSigning := sub.Push.StandardWebhooks && !old.Push.StandardWebhooks
	if startsSigning && sub.Push.WebhookSalt == 0 && s.SharedLevel() >= featureWebhookSalt {
		sub.Push.WebhookSalt = s.newWebhookSalt()
	}
	if err := cmp.Or(sub.CheckGroups(), s.checkFIFOSubscription(topic, &sub, old, settings), s.checkFilterPolicy(topic, old.Policy, sub.Policy)); err != nil {
		return nil, err
	}
	if name := settings.AwaitedDeadLetter; name != nil && *name != "" {
		bound, refusal := s.changeSubscription(topic, &sub, &api.SubscriptionSettings{DeadLetter: name})
		if refusal == nil { // as in bindAwaiting
			return bound, nil
		}
	}
	return &sub, nil
}

// deadLetterOf returns the id of the dead-letter queue named in the settings, or 0 if they name none.
func (s *State) deadLetterOf(sub *api.Subscription, settings *api.SubscriptionSettings) (api.QueueID, *api.Error) {
	if settings.DeadLetter == nil || *settings.DeadLetter == "" {
		return 0, nil
	}
	target := s.find(sub.Account(), *settings.DeadLetter)
	if target == nil {
		return 0, api.ErrDeadLetterNotExist
	}
	return target.ID, checkDeadLetterTarget(target, createdBySNS(sub))
}

func (c *SetSubscription) execute(s *State) Result {
	topic, old, sub, err := c.prepare(s)
	if err != nil {
		return Result{Err: err}
	}
	if !sameRecipient(old, sub) {
		s.separateDuplicates(topic, sub)
	}
	s.replaceSubscription(topic, old, sub)
	s.changed()
	return Result{Topic: topic, Subscription: sub}
}

// prepare returns the topic, and the subscription before and after the change. It changes nothing.
func (c *SetSubscription) prepare(s *State) (*api.Topic, *api.Subscription, *api.Subscription, *api.Error) {
	topic, old, err := s.subscription(c.Owner, c.Topic, c.Name)
	if err != nil {
		return nil, nil, nil, err
	}
	if err := c.Settings.If.Check(old); err != nil {
		return nil, nil, nil, err
	}
	if version := c.Settings.IfVersion; version != nil && *version != old.Version {
		return nil, nil, nil, api.ErrTopicChanged
	}
	if c.Settings.ReplayFrom != nil {
		return nil, nil, nil, api.ErrUnsupported("only a new subscription has a time to start from; " +
			"rewind an existing one")
	}
	sub, err := s.changeSubscription(topic, old, &c.Settings)
	if err != nil {
		return nil, nil, nil, err
	}
	if sub.Push.FIFO != old.Push.FIFO {
		return nil, nil, nil, api.ErrUnsupported("whether a subscription is FIFO is chosen when it is created, " +
			"and cannot be changed; create a new subscription")
	}
	if old.HasFixedFormat() && sub.Format != old.Format {
		return nil, nil, nil, api.ErrUnsupported("the SNS protocol (email, email-json or sms) decides the format of " +
			"this subscription, so the format cannot be changed; create a new subscription with an SNS client")
	}
	return topic, old, sub, nil
}

// replaceSubscription stores sub, which is a changed copy of old. If the change concerns the shard, it creates a task to update it.
func (s *State) replaceSubscription(topic *api.Topic, old, sub *api.Subscription) {
	if !sameSubscription(sub, old) {
		sub.Version++
	}
	sub.Modified = s.nowTime()
	sortedmap.Set(s.subscriptions, sub.ID, sub)
	s.classifySubscription(sub)
	if usersKey(old) != usersKey(sub) {
		s.dropDeadLetterUser(old)
		s.addDeadLetterUser(sub)
	}
	s.countFilterPolicy(old, -1)
	s.countFilterPolicy(sub, 1)
	if old.ShardAttributes(topic) != sub.ShardAttributes(topic) || !old.Subscriber(topic).Equal(sub.Subscriber(topic)) {
		s.changeShard(api.Shard{ID: sub.ID.Shard(), Set: topic.Set}, sub.Version)
	}
}

// sameSubscription reports whether all fields are equal, by comparing the encodings.
func sameSubscription(a, b *api.Subscription) bool {
	f, g := newWriteForm(nil), newWriteForm(nil)
	subscription(f, a)
	subscription(g, b)
	return string(f.Out) == string(g.Out)
}

func (c *Unsubscribe) execute(s *State) Result {
	topic, sub, err := s.subscription(c.Owner, c.Topic, c.Name)
	if err != nil {
		return Result{Err: err}
	}
	if err := c.If.Check(sub); err != nil {
		return Result{Err: err}
	}
	if c.IfExpired && !confirmationExpired(sub, s.nowTime()) {
		return Result{Err: api.ErrTopicChanged}
	}
	s.changed()
	return Result{Topic: topic, Subscription: s.dropSubscription(topic, sub)}
}

// dropSubscription replaces a subscription with a tombstone and creates a task to drop its shard. It returns the deleted
// subscription with the version of that task.
func (s *State) dropSubscription(topic *api.Topic, sub *api.Subscription) *api.Subscription {
	deleted := *sub
	deleted.Version++
	s.removeSubscription(sub)
	id := api.QueueID(sub.ID)
	sortedmap.Set(s.tombstones, id, &Tombstone{Queue: id, Topic: topic.ID, Owner: sub.Owner, Name: sub.Name, Deleted: s.nowTime(), Shards: 1})
	sortedmap.Set(s.tasks, sub.ID.Shard(), task{Kind: DropShard, Set: topic.Set, Version: deleted.Version})
	record := &api.DeletedResource{ID: id, Account: sub.Owner, Topic: topic.Name, Subscription: sub.Name}
	if s.level >= featureDiscardCounts && sub.Format.OfSNS() { // not sub.Destination: a later release may parse URLs differently
		record.Destination = choose(sub.Protocol == api.ProtocolQueue, "queue ", "") + endpointForAudit(sub.Endpoint)
	}
	s.recordDeletion(record)
	return &deleted
}
