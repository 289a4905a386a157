package cmqhttp

import (
	"context"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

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
	loads, err := c.topicLoads(ctx, all, topics)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.number("totalCount", int64(total))
	for i, t := range jsonArray(c, "topicList", topics) {
		c.out = appendString(append(c.out, `{"topicId":`...), t.ID.String())
		c.text("topicName", t.Name)
		c.sharedBy(t.SharedBy)
		if t.SharedPreset != "" {
			c.text("sharedPreset", t.SharedPreset)
		}
		if loads != nil && loads[i].Known {
			c.backlog(&loads[i].Load, loads[i].AllProblems())
			c.number("subscriptionNum", int64(len(loads[i].Subscriptions)))
			c.number("failingSubscriptionNum", int64(loads[i].FailingSubscriptions))
		}
		c.out = append(c.out, '}')
	}
	return nil
}

// topicLoads returns the loads of the topics if the request has withLoad, which is an extension. Otherwise it returns nil.
func (c *call) topicLoads(ctx context.Context, t frontend.Target, topics []*api.Topic) ([]api.TopicLoad, error) {
	wanted, err := c.boolean("withLoad")
	if wanted == nil || !*wanted {
		return nil, err
	}
	return c.backend().TopicLoads(ctx, t, topics)
}

// backlog writes the load of a topic or a subscription.
func (c *call) backlog(l *api.Load, problems []api.Problem) {
	c.number("msgCount", l.Messages())
	c.key("arrivedPerSecond")
	c.out = strconv.AppendFloat(c.out, api.PerSecond(l.Recent.Arrived), 'f', -1, 64)
	if l.FailedMessages > 0 {
		c.number("failedMsgNum", l.FailedMessages)
	}
	var names []string
	for _, p := range problems {
		names = append(names, string(p))
	}
	if names != nil {
		c.text("problems", strings.Join(names, ","))
	}
}
