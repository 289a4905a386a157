package meta

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// addTopic adds a new topic to the table and to every derived index. A topic counts as one shard in the load of its set. Otherwise
// all topics that have no subscriptions yet would be placed on the same set.
func (t *tables) addTopic(topic *api.Topic) {
	sortedmap.Set(t.topics, topic.ID, topic)
	sortedmap.Set(t.topicNames, nameKey(topic.Owner, topic.Name), topic.ID)
	sortedmap.Set(t.topicsByName, exactNameKey(topic.Owner, topic.Name), topic.ID)
	addID(t, t.topicsOf, topic.Owner, topic.ID)
	t.addLoad(topic.Set, 1)
}

// removeTopic undoes addTopic.
func (t *tables) removeTopic(topic *api.Topic) {
	sortedmap.Delete(t.topics, topic.ID)
	sortedmap.Delete(t.topicNames, nameKey(topic.Owner, topic.Name))
	sortedmap.Delete(t.topicsByName, exactNameKey(topic.Owner, topic.Name))
	removeID(t.topicsOf, topic.Owner, topic.ID)
	t.addLoad(topic.Set, -1)
}

func (t *tables) findTopic(owner, name string) *api.Topic {
	if !api.ValidTopicName(name) {
		return nil
	}
	id, ok := sortedmap.Get(t.topicNames, nameKey(owner, name))
	if !ok {
		return nil
	}
	topic, _ := sortedmap.Get(t.topics, id)
	return topic
}

func (c *CreateTopic) execute(s *State) Result {
	topic, err := s.planTopic(c)
	if err != nil {
		return Result{Err: err}
	}
	s.useID(c.Owner)
	s.addTopic(topic)
	s.changeHistory(topic, nil)
	s.changed()
	return Result{Topic: topic}
}

// planTopic validates the command and returns the new topic, without changing the state.
func (s *State) planTopic(c *CreateTopic) (*api.Topic, *api.Error) {
	switch {
	case !api.ValidName(c.Name) && (!api.ValidTopicName(c.Name) || s.SharedLevel() < featureSNS):
		return nil, api.ErrTopicName
	case !validOwner(c.Owner):
		return nil, api.ErrParameters
	case s.findTopic(c.Owner, c.Name) != nil || s.Share(c.Owner, true, c.Name) != nil:
		return nil, api.ErrTopicExists
	case lenOf(s.topicsOf, c.Owner) >= cmp.Or(s.quotasOfAccount(c.Owner).Topics, s.maxTopics):
		return nil, api.ErrTopicLimit
	}
	if err := s.checkTopicSettings(&c.Settings); err != nil {
		return nil, err
	}
	id := s.nextID(c.Owner)
	place := s.place(id, 1)
	if place == nil {
		return nil, api.ErrInternal
	}
	topic := &api.Topic{
		ID: api.TopicID(id), Name: c.Name, Owner: c.Owner, Creator: s.creator(c.Owner), Set: place[0].Set, Filter: api.FilterTags,
		MaxMsgSize: api.DefaultQueueAttributes().MaxMsgSize, MsgRetention: api.DefaultTopicRetention, Site: api.SitePolicy{Home: s.home()},
		Version: 1, Created: s.nowTime(), Modified: s.nowTime(),
	}
	if c.Settings.Filter != nil {
		topic.Filter = *c.Settings.Filter
	}
	if fifo := c.Settings.Groups.FIFO; fifo != nil {
		topic.Groups.FIFO = *fifo
	}
	if api.HasFIFOSuffix(c.Name) && !topic.Groups.FIFO {
		return nil, api.ErrTopicName
	}
	topic.Dedup.SinceCreation = s.SharedLevel() >= api.FeatureTopicDedup
	err := applyTopicSettings(topic, &c.Settings)
	s.noteWindow(topic, new(api.Topic))
	return topic, err
}

// checkTopicSettings refuses settings that are out of range, or that need a higher feature level.
func (s *State) checkTopicSettings(settings *api.TopicSettings) *api.Error {
	if s.SharedLevel() < levelOfTopicSettings(settings) {
		return api.ErrUpgradePending
	}
	return cmp.Or(checkTopicRanges(settings), s.checkMode(settings.SiteMode))
}

// applyTopicSettings changes topic, which is not stored yet, and checks the result.
func applyTopicSettings(topic *api.Topic, settings *api.TopicSettings) *api.Error {
	settings.Apply(topic)
	return cmp.Or(checkTopicGroups(topic, &settings.Groups), settings.SNS.Apply(&topic.SNS))
}

// execute changes a topic. The topic's retention, site policy and delivery policy apply to all its subscriptions, so changing one of
// them updates their shards.
func (c *SetTopic) execute(s *State) Result {
	old, topic, err := c.prepare(s)
	if err != nil {
		return Result{Err: err}
	}
	s.noteWindow(&topic, old)
	if topic != *old {
		topic.Version++
	}
	topic.Modified = s.nowTime()
	sortedmap.Set(s.topics, topic.ID, &topic)
	s.noteTags(old.SNS.Tags, topic.SNS.Tags)
	s.changeHistory(&topic, old)
	if topic.MsgRetention != old.MsgRetention || topic.Site != old.Site || topic.SNS.Delivery != old.SNS.Delivery {
		s.changeSubscriptions(&topic, 0)
	}
	s.changed()
	return Result{Topic: &topic}
}

// prepare returns the topic before and after the change. It changes nothing.
func (c *SetTopic) prepare(s *State) (*api.Topic, api.Topic, *api.Error) {
	old := s.findTopic(c.Owner, c.Name)
	if old == nil {
		return nil, api.Topic{}, api.ErrTopicNotExist
	}
	if err := s.checkTopicSettings(&c.Settings); err != nil {
		return nil, api.Topic{}, err
	}
	topic := *old
	if err := applyTopicSettings(&topic, &c.Settings); err != nil {
		return nil, api.Topic{}, err
	}
	return old, topic, nil
}

// changeSubscriptions gives every subscription of the topic a new version of at least minVersion, and creates tasks to update their
// shards.
func (s *State) changeSubscriptions(topic *api.Topic, minVersion uint64) {
	ids, ok := sortedmap.Get(s.subscribed, topic.ID)
	if !ok {
		return
	}
	sortedmap.Scan(ids, func(id api.SubscriptionID, _ struct{}) bool {
		old, _ := sortedmap.Get(s.subscriptions, id)
		sub := *old
		sub.Version = max(sub.Version+1, minVersion)
		sortedmap.Set(s.subscriptions, id, &sub)
		s.changeShard(api.Shard{ID: id.Shard(), Set: topic.Set}, sub.Version)
		return true
	})
}

func (c *DeleteTopic) execute(s *State) Result {
	topic := s.findTopic(c.Owner, c.Name)
	switch {
	case topic == nil:
		return Result{Err: api.ErrTopicNotExist}
	case lenOf(s.subscribed, topic.ID) > 0 && !c.Force:
		return Result{Err: api.ErrTopicInUse}
	}
	for _, sub := range valuesByKey(s.subscribed, topic.ID, s.subscriptions) {
		s.dropSubscription(topic, sub)
	}
	s.dropTopic(topic)
	s.endShares(topic.Owner, topic.Name, true)
	s.changed()
	return Result{Topic: topic}
}

func (s *State) dropTopic(topic *api.Topic) {
	s.removeTopic(topic)
	sortedmap.Delete(s.tasks, topic.ID.HistoryShard())
	// In these cases the topic's set holds its ownership, its deduplication ids or its history.
	mayHaveIDs := topic.Groups.FIFO || s.level >= api.FeatureTopicDedupInCluster
	if topic.Placed.Relocations > 0 || topic.Site.Home != 0 || mayHaveIDs || topic.HasHistoryShard() {
		id := api.QueueID(topic.ID)
		sortedmap.Set(s.tombstones, id, &Tombstone{Queue: id, Owner: topic.Owner, Name: topic.Name, Deleted: s.nowTime(), Shards: 1})
		sortedmap.Set(s.tasks, topic.ID.Shard(), task{Kind: DropShard, Set: topic.Set, Version: topic.Version})
		s.addLoad(topic.Set, 1)
	}
	s.recordDeletion(&api.DeletedResource{ID: api.QueueID(topic.ID), Account: topic.Owner, Topic: topic.Name})
}
