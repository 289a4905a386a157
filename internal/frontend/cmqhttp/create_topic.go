package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func (c *call) createTopic(ctx context.Context) error {
	topic, settings, err := c.topicSettings()
	if err != nil {
		return err
	}
	id, err := c.backend().CreateTopic(ctx, topic, settings)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.text("topicId", id.String())
	return nil
}

func (c *call) setTopicAttributes(ctx context.Context) error {
	topic, settings, err := c.topicSettings()
	if err != nil {
		return err
	}
	if err := c.backend().SetTopicAttributes(ctx, topic, settings); err != nil {
		return err
	}
	c.envelope(nil)
	return nil
}

// topicSettings authorizes a request that creates or changes a topic, and reads its settings. The published service accepts retention
// and trace only in API 3.0.
func (c *call) topicSettings() (topic frontend.Target, s api.TopicSettings, err error) {
	table := api.TopicTable(&s, new(api.Topic), &c.server.config.Limits)
	if err := c.readTags(table); err != nil {
		return topic, s, err
	}
	topic, err = c.topic()
	if err != nil {
		return topic, s, err
	}
	creates := c.Action == frontend.CreateTopic
	if filter, _ := c.find("filterType"); !creates && (len(filter) == 0 || string(filter) == "0") {
		table = except(table, "filterType") // published clients send it in every change, also if it is not set
	}
	err = c.readSettings(except(table, "tags"))
	// The metadata checks that a topic with the suffix is FIFO.
	if name := topic.Name(); creates && !api.ValidName(name) && !api.HasFIFOSuffix(name) && !table.Find("awsRules").IsOn() {
		return topic, s, api.ErrTopicName
	}
	if err != nil {
		return topic, s, err
	}
	s.SiteMode, err = c.siteMode()
	if err != nil {
		return topic, s, err
	}
	err = c.backend().CompleteTopic(topic, &s)
	return topic, s, err
}
