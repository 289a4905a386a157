package cmqhttp

import "context"

func (c *call) getTopicAttributes(ctx context.Context) error {
	target, err := c.topic()
	if err != nil {
		return err
	}
	topic, messages, err := c.backend().TopicAttributes(ctx, target)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.number("msgCount", messages)
	c.number("maxMsgSize", int64(topic.MaxMsgSize))
	c.seconds("msgRetentionSeconds", topic.MsgRetention)
	c.unix("createTime", topic.Created)
	c.unix("lastModifyTime", topic.Modified)
	c.number("filterType", int64(topic.Filter))
	c.flagIfSet("fifo", topic.Groups.FIFO)
	c.flagIfSet("dedupByContent", topic.Groups.DedupByContent)
	c.flagIfSet("dedupPerGroup", topic.Groups.DedupPerGroup)
	c.sitePolicy(topic.Site)
	return nil
}
