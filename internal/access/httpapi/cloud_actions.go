package httpapi

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/auth"
	"github.com/opencmq/cmq/internal/cmq"
)

// cloudActions are the actions of API 3.0 by version: that of CMQ, and the part of TDMQ that took its place.
var cloudActions = map[string]map[string]cloudAction{
	"2019-03-04": {
		"CreateQueue":                    {action: access.CreateQueue, translate: queueParams},
		"ModifyQueueAttribute":           {action: access.SetQueueAttributes, translate: queueParams},
		"DeleteQueue":                    {action: access.DeleteQueue, translate: lowered("QueueName")},
		"ClearQueue":                     {action: access.ClearQueue, translate: lowered("QueueName")},
		"RewindQueue":                    {action: access.RewindQueue, translate: lowered("QueueName", "StartConsumeTime")},
		"UnbindDeadLetter":               {action: access.UnbindDeadLetterQueue, translate: lowered("QueueName")},
		"DescribeQueueDetail":            {action: access.GetQueueAttributes, list: (*call).describeQueueDetail},
		"DescribeDeadLetterSourceQueues": {action: access.ListDeadLetterSourceQueues, list: (*call).describeSources},
		"CreateTopic":                    {action: access.CreateTopic, translate: topicParams},
		"ModifyTopicAttribute":           {action: access.SetTopicAttributes, translate: topicParams},
		"DeleteTopic":                    {action: access.DeleteTopic, translate: lowered("TopicName")},
		"DescribeTopicDetail":            {action: access.GetTopicAttributes, list: (*call).describeTopicDetail},
		"CreateSubscribe":                {action: access.Subscribe, translate: subscriptionParams},
		"ModifySubscriptionAttribute":    {action: access.SetSubscriptionAttributes, translate: subscriptionParams},
		"DeleteSubscribe":                {action: access.Unsubscribe, translate: lowered("TopicName", "SubscriptionName")},
		"ClearSubscriptionFilterTags":    {action: access.ClearSubscriptionFilterTags, translate: lowered("TopicName", "SubscriptionName")},
		"DescribeSubscriptionDetail":     {action: access.ListSubscriptionByTopic, list: (*call).describeSubscriptions},
	},
	"2020-02-17": {
		"CreateCmqQueue":                    {action: access.CreateQueue, translate: queueParams},
		"ModifyCmqQueueAttribute":           {action: access.SetQueueAttributes, translate: queueParams},
		"DeleteCmqQueue":                    {action: access.DeleteQueue, translate: lowered("QueueName")},
		"ClearCmqQueue":                     {action: access.ClearQueue, translate: lowered("QueueName")},
		"RewindCmqQueue":                    {action: access.RewindQueue, translate: lowered("QueueName", "StartConsumeTime")},
		"UnbindCmqDeadLetter":               {action: access.UnbindDeadLetterQueue, translate: renamed("SourceQueueName", "queueName")},
		"DescribeCmqQueues":                 {action: access.ListQueue, list: (*call).describeCmqQueues},
		"DescribeCmqQueueDetail":            {action: access.GetQueueAttributes, list: (*call).describeCmqQueue},
		"DescribeCmqDeadLetterSourceQueues": {action: access.ListDeadLetterSourceQueues, list: (*call).describeSources},
		"CreateCmqTopic":                    {action: access.CreateTopic, translate: topicParams},
		"ModifyCmqTopicAttribute":           {action: access.SetTopicAttributes, translate: topicParams},
		"DeleteCmqTopic":                    {action: access.DeleteTopic, translate: lowered("TopicName")},
		"DescribeCmqTopics":                 {action: access.ListTopic, list: (*call).describeCmqTopics},
		"DescribeCmqTopicDetail":            {action: access.GetTopicAttributes, list: (*call).describeCmqTopic},
		"CreateCmqSubscribe":                {action: access.Subscribe, translate: subscriptionParams},
		"ModifyCmqSubscriptionAttribute":    {action: access.SetSubscriptionAttributes, translate: subscriptionParams},
		"DeleteCmqSubscribe":                {action: access.Unsubscribe, translate: lowered("TopicName", "SubscriptionName")},
		"ClearCmqSubscriptionFilterTags":    {action: access.ClearSubscriptionFilterTags, translate: lowered("TopicName", "SubscriptionName")},
		"DescribeCmqSubscriptionDetail":     {action: access.ListSubscriptionByTopic, list: (*call).describeSubscriptions},
		"SendCmqMsg":                        {action: access.SendMessage, translate: messageParams},
		"PublishCmqMsg":                     {action: access.PublishMessage, translate: messageParams},
	},
}

// give adds a parameter of 2.0.
func (c *call) give(name, value string) {
	c.params = append(c.params, auth.Param{Name: []byte(name), Value: []byte(value)})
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

// queueParams translates the attributes of a queue. Programs send 0 and empty texts for what they do not want.
func queueParams(c *call, given cloudParams) error {
	_ = lowered("QueueName", "MaxMsgHeapNum", "PollingWaitSeconds", "VisibilityTimeout", "MaxMsgSize", "MsgRetentionSeconds", "RewindSeconds", "Trace", "SitePolicy", "SiteDown")(c, given)
	transaction, chosen := given.take("Transaction")
	if chosen {
		c.give("transaction", transaction)
	}
	for _, name := range []string{"FirstQueryInterval", "MaxQueryCount"} {
		if value, is := given.take(name); is && value != "0" && transaction != "0" {
			c.give(strings.ToLower(name[:1])+name[1:], value)
		}
	}
	queue, _ := given.take("DeadLetterQueueName")
	policy := map[string]any{"deadLetterQueue": queue}
	for _, name := range []string{"Policy", "MaxReceiveCount", "MaxTimeToLive"} {
		if value, is := given.take(name); is {
			if _, err := strconv.ParseUint(value, 10, 63); err != nil {
				return cmq.ErrParameterType(name)
			}
			policy[strings.ToLower(name[:1])+name[1:]] = json.Number(value)
		}
	}
	if queue == "" {
		return nil
	}
	text, err := json.Marshal(policy)
	c.give("deadLetterPolicy", string(text))
	return err
}

func topicParams(c *call, given cloudParams) error {
	return lowered("TopicName", "MaxMsgSize", "MsgRetentionSeconds", "FilterType", "Trace", "SitePolicy", "SiteDown")(c, given)
}

func subscriptionParams(c *call, given cloudParams) error {
	for _, name := range []string{"FilterTag", "FilterTags"} { // to create, and to change
		for i, tag := range given.all(name) {
			c.give("filterTag."+strconv.Itoa(i), tag)
		}
	}
	for i, key := range given.all("BindingKey") {
		c.give("bindingKey."+strconv.Itoa(i), key)
	}
	return lowered("TopicName", "SubscriptionName", "Protocol", "Endpoint", "NotifyStrategy", "NotifyContentFormat")(c, given)
}

func messageParams(c *call, given cloudParams) error {
	_ = renamed("MsgContent", "msgBody")(c, given)
	for i, tag := range given.all("MsgTag") {
		c.give("msgTag."+strconv.Itoa(i), tag)
	}
	return lowered("QueueName", "TopicName", "DelaySeconds")(c, given)
}
