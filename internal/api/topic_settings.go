package api

import "strings"

// DefaultTopic returns a topic with the default settings.
func DefaultTopic() Topic {
	return Topic{Filter: FilterTags, MaxMsgSize: SafeTopicMsgSize, MsgRetention: SafeTopicRetention}
}

// TopicTable returns the settings of a topic, for the change s and the topic t.
func TopicTable(s *TopicSettings, t *Topic, l *Limits) SettingTable {
	return appendSharedSettings(SettingTable{
		{
			Name: "filterType", Flag: "filter", Given: &s.Filter, Value: &t.Filter, Published: true, Fixed: true,
			Range: Range{int64(FilterTags), int64(FilterKeys)}, Choices: []Choice{{"1", "tags"}, {"2", "keys"}},
			Usage: "how subscriptions select messages: tags, or keys (routing keys); this cannot be changed later",
		},
		{
			Name: "maxMsgSize", Flag: "max-size", Type: BytesSetting, Given: &s.MaxMsgSize, Value: &t.MaxMsgSize, Range: l.MaxMsgSize, Published: true,
			Usage: "maximum message size, in bytes or with a unit as in 64K, 1K to 1M",
		},
		{
			Name: "msgRetentionSeconds", Flag: "retention", Type: SecondsSetting, Given: &s.MsgRetentionSeconds, Value: &t.MsgRetention,
			Range: l.TopicRetention, Published: true,
			Usage: "how long a message is kept for subscriptions that have not yet delivered it, 1m to 15d",
		},
		{
			Name: "rewindSeconds", Flag: "rewind", Type: SecondsSetting, Given: &s.RewindSeconds, Value: &t.Rewind,
			Range: l.RewindSeconds, Confirmed: true,
			Usage: "how long every published message is kept so that a subscription can replay it, up to 15d; 0 keeps none",
		},
		{
			Name: "fifo", Flag: "fifo", Type: SwitchSetting, Given: &s.Groups.FIFO, Value: &t.Groups.FIFO,
			Section: GroupSection, Fixed: true,
			Usage: "keep the order within each message group, require deduplication ids, and deliver only to queues; " +
				"cannot be changed later",
		},
		{
			Name: "dedupWindowSeconds", Flag: "dedup-window", Type: SecondsSetting, Section: GroupSection,
			Given: &s.DedupWindowSeconds, Value: &t.Dedup.Window, IsSet: &t.Dedup.WindowSet,
			Range: l.DedupWindowSeconds, AddedIn: FeatureTopicDedup,
			Usage: "time after a publish in which a message with the same deduplication id is dropped, up to 24h; " +
				"0s refuses ids; if it is not set, 5m applies, but SNS clients can give ids only in a FIFO topic",
		},
		{
			Name: "dedupByContent", Flag: "dedup-by-content", Type: SwitchSetting, Given: &s.Groups.DedupByContent, Value: &t.Groups.DedupByContent,
			Section: GroupSection,
			Usage:   "for a FIFO topic: use the SHA-256 of the body for messages without a deduplication id",
		},
		{
			Name: "dedupPerGroup", Flag: "dedup-per-group", Type: SwitchSetting, Given: &s.Groups.DedupPerGroup, Value: &t.Groups.DedupPerGroup,
			Section: GroupSection,
			Usage:   "for a FIFO topic: treat equal deduplication ids in different groups as different messages",
		},
	}, &s.Trace, &t.Trace, &s.SNS.Tags, &s.SNS.Stored, &t.SNS.Tags, new(t.currentStored()))
}

// SNS clients set the rewind window and start a replay with these attributes. Their texts are stored, but the setting
// awsAttributes does not have them.
const (
	ArchivePolicyAttribute = "ArchivePolicy"
	ReplayPolicyAttribute  = "ReplayPolicy"
)

// currentStored returns SNS.Stored without ArchivePolicy, for which the topic has the setting rewindSeconds.
func (t *Topic) currentStored() TextMap {
	if !strings.Contains(string(t.SNS.Stored), ArchivePolicyAttribute) {
		return t.SNS.Stored
	}
	stored := t.SNS.Stored.Map()
	delete(stored, ArchivePolicyAttribute)
	return NewTextMap(stored)
}

// Table returns the table of the change, without attributes and ranges.
func (s *TopicSettings) Table() SettingTable { return TopicTable(s, new(Topic), new(Limits)) }

// Apply copies the given settings to t, except those that are fixed at creation. It does not apply s.SNS.
func (s *TopicSettings) Apply(t *Topic) {
	TopicTable(s, t, new(Limits)).Changeable().Apply()
	set(&t.Site.Mode, s.SiteMode)
}
