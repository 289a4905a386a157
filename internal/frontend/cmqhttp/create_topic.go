package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

func (c *call) createTopic(ctx context.Context) error {
	topic, err := c.topic()
	if err != nil {
		return err
	}
	if !api.ValidName(topic.Name()) && !api.HasFIFOSuffix(topic.Name()) { // the metadata checks that such a topic is FIFO
		return api.ErrTopicName
	}
	settings, err := c.topicSettings()
	if err != nil {
		return err
	}
	settings.Filter, err = c.filterType()
	if err != nil {
		return err
	}
	g := &settings.Groups // default values are dropped, so that they need no feature level
	g.FIFO, g.DedupByContent, g.DedupPerGroup = onlyIfTrue(g.FIFO), onlyIfTrue(g.DedupByContent), onlyIfTrue(g.DedupPerGroup)
	id, err := c.backend().CreateTopic(ctx, topic, settings)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.text("topicId", id.String())
	return nil
}

func (c *call) setTopicAttributes(ctx context.Context) error {
	topic, err := c.topic()
	if err != nil {
		return err
	}
	settings, err := c.topicSettings()
	if err != nil {
		return err
	}
	if err := c.backend().SetTopicAttributes(ctx, topic, settings); err != nil {
		return err
	}
	c.envelope(nil)
	return nil
}

// topicSettings reads the attributes that CreateTopic and SetTopicAttributes have in common. The published service accepts retention
// and trace only in API 3.0.
func (c *call) topicSettings() (s api.TopicSettings, err error) {
	l := &c.server.config.Limits
	s.MaxMsgSize, err = c.integer("maxMsgSize", l.MaxMsgSize)
	if err != nil {
		return s, err
	}
	s.MsgRetentionSeconds, err = c.integer("msgRetentionSeconds", l.TopicRetention)
	if err != nil {
		return s, err
	}
	s.SiteMode, err = c.siteMode()
	if err != nil {
		return s, err
	}
	groups, err := c.groupSettings()
	if err != nil {
		return s, err
	}
	s.Groups = api.TopicGroupSettings(groups)
	s.Trace, err = c.boolean("trace")
	return s, err
}

// filterType reads the topic's filter type. It returns nil if the parameter is missing.
func (c *call) filterType() (*api.FilterType, error) {
	given, err := c.integer("filterType", api.Range{Min: int64(api.FilterTags), Max: int64(api.FilterKeys)})
	if err != nil || given == nil {
		return nil, err
	}
	filter := api.FilterType(*given)
	return &filter, nil
}
