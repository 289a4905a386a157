package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

func (c *call) getTopicAttributes(ctx context.Context) error {
	target, err := c.topic()
	if err != nil {
		return err
	}
	topic, messages, err := c.topicAndCount(ctx, target)
	if err != nil {
		return err
	}
	var history *api.HistoryStatus
	if messages != nil {
		status, err := c.backend().HistoryStatus(ctx, target, topic)
		if err != nil {
			return err
		}
		history = &status
	}
	aws, err := c.awsNames(target, topic.Name)
	if err != nil {
		return err
	}
	postURL, err := c.postURL(target, topic.Name)
	if err != nil {
		return err
	}
	c.envelope(nil)
	if messages != nil {
		c.number("msgCount", *messages)
	}
	rest := c.writeNamed(api.TopicTable(new(api.TopicSettings), topic, new(api.Limits)), "maxMsgSize", "msgRetentionSeconds")
	c.unix("createTime", topic.Created)
	c.unix("lastModifyTime", topic.Modified)
	c.writeSettings(rest)
	c.flagIfSet("usesIdempotencyKey", topic.UsesIdempotencyKey())
	c.sitePolicy(topic.Site)
	c.historyStatus(topic, history)
	if aws != nil {
		c.text("arn", aws.TopicARN())
	}
	if postURL != "" {
		c.text("postUrl", postURL)
	}
	return nil
}
