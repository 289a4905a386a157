package httpapi

import (
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/auth"
	"github.com/opencmq/cmq/internal/cmq"
)

// cloudActions are the actions of API 3.0 by version: that of CMQ, and the part of TDMQ that took its place.
var cloudActions = map[string]map[string]cloudAction{
	"2019-03-04": {
		"CreateQueue":                    {action: access.CreateQueue, serve: (*call).createCloudQueue},
		"ModifyQueueAttribute":           {action: access.SetQueueAttributes, serve: (*call).modifyCloudQueue},
		"DeleteQueue":                    {action: access.DeleteQueue, translate: lowered("QueueName")},
		"ClearQueue":                     {action: access.ClearQueue, translate: lowered("QueueName")},
		"RewindQueue":                    {action: access.RewindQueue, serve: (*call).rewindCloudQueue},
		"UnbindDeadLetter":               {action: access.UnbindDeadLetterQueue, translate: lowered("QueueName")},
		"DescribeQueueDetail":            {action: access.GetQueueAttributes, serve: (*call).describeQueueDetail},
		"DescribeDeadLetterSourceQueues": {action: access.ListDeadLetterSourceQueues, serve: (*call).describeSources},
		"CreateTopic":                    {action: access.CreateTopic, translate: topicParams},
		"ModifyTopicAttribute":           {action: access.SetTopicAttributes, translate: topicParams},
		"DeleteTopic":                    {action: access.DeleteTopic, translate: lowered("TopicName")},
		"DescribeTopicDetail":            {action: access.GetTopicAttributes, serve: (*call).describeTopicDetail},
		"CreateSubscribe":                {action: access.Subscribe, translate: subscriptionParams},
		"ModifySubscriptionAttribute":    {action: access.SetSubscriptionAttributes, serve: (*call).modifyCloudSubscription},
		"DeleteSubscribe":                {action: access.Unsubscribe, translate: lowered("TopicName", "SubscriptionName")},
		"ClearSubscriptionFilterTags":    {action: access.ClearSubscriptionFilterTags, translate: lowered("TopicName", "SubscriptionName")},
		"DescribeSubscriptionDetail":     {action: access.ListSubscriptionByTopic, serve: (*call).describeSubscriptions},
	},
	"2020-02-17": {
		"CreateCmqQueue":                    {action: access.CreateQueue, serve: (*call).createCloudQueue},
		"ModifyCmqQueueAttribute":           {action: access.SetQueueAttributes, serve: (*call).modifyCloudQueue},
		"DeleteCmqQueue":                    {action: access.DeleteQueue, translate: lowered("QueueName")},
		"ClearCmqQueue":                     {action: access.ClearQueue, translate: lowered("QueueName")},
		"RewindCmqQueue":                    {action: access.RewindQueue, serve: (*call).rewindCloudQueue},
		"UnbindCmqDeadLetter":               {action: access.UnbindDeadLetterQueue, translate: renamed("SourceQueueName", "queueName")},
		"DescribeCmqQueues":                 {action: access.ListQueue, serve: (*call).describeCmqQueues},
		"DescribeCmqQueueDetail":            {action: access.GetQueueAttributes, serve: (*call).describeCmqQueue},
		"DescribeCmqDeadLetterSourceQueues": {action: access.ListDeadLetterSourceQueues, serve: (*call).describeSources},
		"CreateCmqTopic":                    {action: access.CreateTopic, translate: topicParams},
		"ModifyCmqTopicAttribute":           {action: access.SetTopicAttributes, translate: topicParams},
		"DeleteCmqTopic":                    {action: access.DeleteTopic, translate: lowered("TopicName")},
		"DescribeCmqTopics":                 {action: access.ListTopic, serve: (*call).describeCmqTopics},
		"DescribeCmqTopicDetail":            {action: access.GetTopicAttributes, serve: (*call).describeCmqTopic},
		"CreateCmqSubscribe":                {action: access.Subscribe, translate: subscriptionParams},
		"ModifyCmqSubscriptionAttribute":    {action: access.SetSubscriptionAttributes, serve: (*call).modifyCloudSubscription},
		"DeleteCmqSubscribe":                {action: access.Unsubscribe, translate: lowered("TopicName", "SubscriptionName")},
		"ClearCmqSubscriptionFilterTags":    {action: access.ClearSubscriptionFilterTags, translate: lowered("TopicName", "SubscriptionName")},
		"DescribeCmqSubscriptionDetail":     {action: access.ListSubscriptionByTopic, serve: (*call).describeSubscriptions},
		"SendCmqMsg":                        {action: access.SendMessage, translate: messageParams},
		"PublishCmqMsg":                     {action: access.PublishMessage, serve: (*call).publishCloudMessage},
	},
}

// give adds a parameter of 2.0.
func (c *call) give(name, value string) {
	c.params = append(c.params, auth.Param{Name: []byte(name), Value: []byte(value)})
}

// giveList adds a list parameter of 2.0.
func (c *call) giveList(name string, values []string) {
	for i, value := range values {
		c.give(name+"."+strconv.Itoa(i), value)
	}
}

// translateAll replaces the parameters of the call by those of 2.0, and refuses any that translate does not take.
func (c *call) translateAll(given cloudParams, translate func(*call, cloudParams) error) error {
	c.params = c.params[:0]
	if err := translate(c, given); err != nil {
		return err
	}
	return given.rest()
}

// lowered translates parameters whose names differ only in the case of their first letter.
func lowered(names ...string) func(*call, cloudParams) error {
	return func(c *call, given cloudParams) error {
		for _, name := range names {
			if value, is := given.take(name); is {
				c.give(strings.ToLower(name[:1])+name[1:], value)
			}
		}
		return nil
	}
}

func renamed(from, to string) func(*call, cloudParams) error {
	return func(c *call, given cloudParams) error {
		if value, is := given.take(from); is {
			c.give(to, value)
		}
		return nil
	}
}

func topicParams(c *call, given cloudParams) error {
	given.normalizeBooleans("Trace")
	return lowered("TopicName", "MaxMsgSize", "MsgRetentionSeconds", "FilterType", "Trace", "SitePolicy", "SiteDown")(c, given)
}

// normalizeBooleans replaces true and false, in any case, by 1 and 0. The Python SDK writes True and False in forms and queries.
func (p cloudParams) normalizeBooleans(names ...string) {
	for _, name := range names {
		switch strings.ToLower(p[name]) {
		case "true":
			p[name] = "1"
		case "false":
			p[name] = "0"
		}
	}
}

// number takes an integer that is not negative. It returns nil if the parameter is missing.
func (p cloudParams) number(name string) (*int64, error) {
	text, given := p.take(name)
	if !given {
		return nil, nil
	}
	value, ok := parseDecimal([]byte(text))
	switch {
	case !ok:
		return nil, cmq.ErrParameterType(name)
	case value < 0:
		return nil, cmq.ErrParameterRange(name)
	}
	return &value, nil
}
