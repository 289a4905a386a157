package api

// ShardSpec returns the version and the settings that the queue's shards must have.
func (q *Queue) ShardSpec() *OpenShard {
	return &OpenShard{Version: q.Version, Attributes: q.Attributes.ShardAttributes}
}

// ShardSpec returns the version and the settings that the subscription's shard must have.
func (s *Subscription) ShardSpec(t *Topic, level SharedLevel) *OpenShard {
	spec := &OpenShard{
		Version: s.Version, Attributes: s.ShardAttributes(t), Subscriber: s.Subscriber(t),
		Replay: t.ReplayStart(s.Push.ReplayFrom, level),
	}
	spec.Attributes.Paused = s.PauseStopsRetention(level)
	return spec
}

// PauseStopsRetention reports whether the subscription is paused, and its messages do not age meanwhile. Another
// account cannot keep the messages of a shared topic beyond the retention that its owner has chosen.
func (s *Subscription) PauseStopsRetention(level SharedLevel) bool {
	return s.Push.Paused && s.Account() == s.Owner && level >= FeatureRecordedAges
}

// SpecQuery asks a set for a SpecList with up to Max shards, whose ids are at least From.
type SpecQuery struct {
	From ShardID
	Max  int
}

// SpecList describes the shards of queues and subscriptions that a set has, including mirrors.
type SpecList struct {
	Digest uint64 // the sum of SpecSummary.Sum over all those shards, not only the listed ones
	Shards []SpecSummary
}

// SpecSummary describes the version and the settings that a shard has.
type SpecSummary struct {
	Shard        ShardID
	Version      uint64
	Sum          uint64 // see command.SpecSum
	Subscription bool
}
