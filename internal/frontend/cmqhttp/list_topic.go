package cmqhttp

import "context"

func (c *call) listTopic(ctx context.Context) error {
	all, err := c.authorizeAccount()
	if err != nil {
		return err
	}
	search, offset, limit, err := c.paging()
	if err != nil {
		return err
	}
	shared, err := c.boolean("includeShared")
	if err != nil {
		return err
	}
	list := c.backend().ListTopics
	if shared != nil && *shared {
		list = c.backend().ListTopicsWithShared
	}
	total, topics, err := list(ctx, all, search, offset, limit)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.number("totalCount", int64(total))
	c.key("topicList")
	c.out = append(c.out, '[')
	for i, t := range topics {
		if i > 0 {
			c.out = append(c.out, ',')
		}
		c.out = appendString(append(c.out, `{"topicId":`...), t.ID.String())
		c.out = appendString(append(c.out, `,"topicName":`...), t.Name)
		c.sharedBy(t.SharedBy)
		c.out = append(c.out, '}')
	}
	c.out = append(c.out, ']')
	return nil
}
