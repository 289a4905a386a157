//go:build integration

package compat

import (
	"errors"
	"net/http"
	"testing"

	"github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common"
	tcerrors "github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common/errors"
	"github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common/profile"

	cmq "github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/cmq/v20190304"
	tdmq "github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/tdmq/v20200217"
)

// roundRobin sends each request to the next node, as a load balancer does. It uses HTTPS for the third node.
type roundRobin struct {
	nodes []string
	next  int
}

func (b *roundRobin) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context()) // Host stays as the SDK has signed it
	at := b.next % len(b.nodes)
	r.URL.Scheme, r.URL.Host = "http", b.nodes[at]
	if at == 2 {
		r.URL.Scheme = "https"
	}
	b.next++
	return trust.RoundTrip(r)
}

// TestTencentGoSDK3 manages queues, topics and subscriptions with Tencent's Go SDK over API 3.0, using all its signature types and
// HTTP methods. It calls every action of the service cmq, and every CMQ action of the service tdmq. Each run starts at a different
// node, so every node serves every call and must see the changes made through the other nodes.
func TestTencentGoSDK3(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	for i, c := range []struct{ sign, method string }{{"TC3-HMAC-SHA256", "POST"}, {"TC3-HMAC-SHA256", "GET"}, {common.SHA1, "POST"}, {common.SHA256, "GET"}} {
		t.Run(c.sign+" "+c.method, func(t *testing.T) {
			p := profile.NewClientProfile()
			p.SignMethod = c.sign
			p.HttpProfile.Scheme, p.HttpProfile.Endpoint, p.HttpProfile.ReqMethod = "HTTP", "cmq.example.com", c.method
			key := common.NewCredential(secretID, secretKey)
			old, err := cmq.NewClient(key, "ap-guangzhou", p)
			must(t, err)
			old.WithHttpTransport(&roundRobin{nodes, i})
			manageCMQ(t, old)
			current, err := tdmq.NewClient(key, "ap-guangzhou", p)
			must(t, err)
			current.WithHttpTransport(&roundRobin{nodes, i})
			manageTDMQ(t, current)
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func refusedAs(t *testing.T, err error, code string) {
	t.Helper()
	var refusal *tcerrors.TencentCloudSDKError
	if !errors.As(err, &refusal) || refusal.Code != code || refusal.RequestId == "" {
		t.Errorf("%v, and not %s", err, code)
	}
}

func texts(list ...string) []*string { return common.StringPtrs(list) }

func manageCMQ(t *testing.T, c *cmq.Client) {
	text, number := common.StringPtr, common.Uint64Ptr
	for _, name := range []string{"dead", "orders"} {
		r := cmq.NewCreateQueueRequest()
		r.QueueName, r.RewindSeconds, r.Trace = text(name), number(60), new(false)
		if name == "orders" {
			r.DeadLetterQueueName, r.Policy, r.MaxReceiveCount = text("dead"), number(0), number(7)
		}
		got, err := c.CreateQueue(r)
		must(t, err)
		if *got.Response.QueueId == "" {
			t.Error("no queue id")
		}
		_, err = c.CreateQueue(r)
		refusedAs(t, err, "ResourceInUse")
	}
	change := cmq.NewModifyQueueAttributeRequest()
	change.QueueName, change.VisibilityTimeout = text("orders"), number(77)
	_, err := c.ModifyQueueAttribute(change)
	must(t, err)
	list := cmq.NewDescribeQueueDetailRequest()
	list.Filters = []*cmq.Filter{{Name: text("QueueName"), Values: texts("orders")}}
	queues, err := c.DescribeQueueDetail(list)
	must(t, err)
	q := queues.Response.QueueSet[0]
	if *queues.Response.TotalCount != 1 || *q.QueueName != "orders" || *q.VisibilityTimeout != 77 || *q.DeadLetterPolicy.DeadLetterQueueName != "dead" || *q.DeadLetterPolicy.MaxReceiveCount != 7 ||
		*q.RewindSeconds != 60 || *q.Transaction || *q.CreateTime < 1_600_000_000 || *q.CreateTime > 1e11 {
		t.Errorf("%s", queues.ToJsonString())
	}
	sources := cmq.NewDescribeDeadLetterSourceQueuesRequest()
	sources.DeadLetterQueueName = text("dead")
	from, err := c.DescribeDeadLetterSourceQueues(sources)
	must(t, err)
	if len(from.Response.QueueSet) != 1 || *from.Response.QueueSet[0].QueueName != "orders" {
		t.Errorf("%s", from.ToJsonString())
	}
	back := cmq.NewRewindQueueRequest()
	back.QueueName, back.StartConsumeTime = text("orders"), number(1)
	_, err = c.RewindQueue(back)
	refusedAs(t, err, "InvalidParameterValue")
	unbind := cmq.NewUnbindDeadLetterRequest()
	unbind.QueueName = text("orders")
	_, err = c.UnbindDeadLetter(unbind)
	must(t, err)
	clear := cmq.NewClearQueueRequest()
	clear.QueueName = text("orders")
	_, err = c.ClearQueue(clear)
	must(t, err)

	topic := cmq.NewCreateTopicRequest()
	topic.TopicName, topic.FilterType = text("news"), number(1)
	_, err = c.CreateTopic(topic)
	must(t, err)
	larger := cmq.NewModifyTopicAttributeRequest()
	larger.TopicName, larger.MaxMsgSize = text("news"), number(2048)
	_, err = c.ModifyTopicAttribute(larger)
	must(t, err)
	topics, err := c.DescribeTopicDetail(cmq.NewDescribeTopicDetailRequest())
	must(t, err)
	if len(topics.Response.TopicSet) != 1 || *topics.Response.TopicSet[0].MaxMsgSize != 2048 {
		t.Errorf("%s", topics.ToJsonString())
	}
	sub := cmq.NewCreateSubscribeRequest()
	sub.TopicName, sub.SubscriptionName, sub.Protocol, sub.Endpoint, sub.FilterTag = text("news"), text("s"), text("queue"), text("orders"), texts("a", "b")
	_, err = c.CreateSubscribe(sub)
	must(t, err)
	tags := cmq.NewModifySubscriptionAttributeRequest()
	tags.TopicName, tags.SubscriptionName, tags.FilterTags = text("news"), text("s"), texts("c")
	_, err = c.ModifySubscriptionAttribute(tags)
	must(t, err)
	subs := cmq.NewDescribeSubscriptionDetailRequest()
	subs.TopicName = text("news")
	all, err := c.DescribeSubscriptionDetail(subs)
	must(t, err)
	if s := all.Response.SubscriptionSet[0]; *s.Endpoint != "orders" || len(s.FilterTags) != 1 || *s.FilterTags[0] != "c" {
		t.Errorf("%s", all.ToJsonString())
	}
	none := cmq.NewClearSubscriptionFilterTagsRequest()
	none.TopicName, none.SubscriptionName = text("news"), text("s")
	_, err = c.ClearSubscriptionFilterTags(none)
	must(t, err)
	remove := cmq.NewDeleteTopicRequest()
	remove.TopicName = text("news")
	_, err = c.DeleteTopic(remove)
	refusedAs(t, err, "ResourceInUse")
	end := cmq.NewDeleteSubscribeRequest()
	end.TopicName, end.SubscriptionName = text("news"), text("s")
	_, err = c.DeleteSubscribe(end)
	must(t, err)
	_, err = c.DeleteTopic(remove)
	must(t, err)
	for _, name := range []string{"orders", "dead"} {
		r := cmq.NewDeleteQueueRequest()
		r.QueueName = text(name)
		_, err := c.DeleteQueue(r)
		must(t, err)
		_, err = c.DeleteQueue(r)
		refusedAs(t, err, "ResourceNotFound")
	}
}

func manageTDMQ(t *testing.T, c *tdmq.Client) {
	text, number := common.StringPtr, common.Uint64Ptr
	for _, name := range []string{"dead", "orders"} {
		r := tdmq.NewCreateCmqQueueRequest()
		r.QueueName, r.Transaction, r.FirstQueryInterval, r.Policy, r.MaxReceiveCount = text(name), number(0), number(0), number(0), number(50)
		if name == "orders" {
			r.DeadLetterQueueName = text("dead")
		}
		_, err := c.CreateCmqQueue(r)
		must(t, err)
	}
	change := tdmq.NewModifyCmqQueueAttributeRequest()
	change.QueueName, change.PollingWaitSeconds = text("orders"), number(3)
	_, err := c.ModifyCmqQueueAttribute(change)
	must(t, err)
	send := tdmq.NewSendCmqMsgRequest()
	send.QueueName, send.MsgContent, send.DelaySeconds = text("orders"), text(`a&b "c" 你好`), common.Int64Ptr(0)
	sent, err := c.SendCmqMsg(send)
	must(t, err)
	if !*sent.Response.Result || *sent.Response.MsgId == "" {
		t.Errorf("%s", sent.ToJsonString())
	}
	one := tdmq.NewDescribeCmqQueueDetailRequest()
	one.QueueName = text("orders")
	detail, err := c.DescribeCmqQueueDetail(one)
	must(t, err)
	if q := detail.Response.QueueDescribe; *q.PollingWaitSeconds != 3 || *q.ActiveMsgNum != 1 || *q.DeadLetterPolicy.DeadLetterQueue != "dead" || q.TransactionPolicy != nil || *q.CreateTime < 1e12 {
		t.Errorf("%s", detail.ToJsonString())
	}
	one.QueueName = text("none")
	_, err = c.DescribeCmqQueueDetail(one)
	refusedAs(t, err, "ResourceNotFound")
	queues, err := c.DescribeCmqQueues(tdmq.NewDescribeCmqQueuesRequest())
	must(t, err)
	if *queues.Response.TotalCount != 2 || len(queues.Response.QueueList) != 2 {
		t.Errorf("%s", queues.ToJsonString())
	}
	sources := tdmq.NewDescribeCmqDeadLetterSourceQueuesRequest()
	sources.DeadLetterQueueName = text("dead")
	from, err := c.DescribeCmqDeadLetterSourceQueues(sources)
	must(t, err)
	if len(from.Response.QueueSet) != 1 {
		t.Errorf("%s", from.ToJsonString())
	}
	back := tdmq.NewRewindCmqQueueRequest()
	back.QueueName, back.StartConsumeTime = text("orders"), number(1)
	_, err = c.RewindCmqQueue(back)
	refusedAs(t, err, "InvalidParameterValue")
	unbind := tdmq.NewUnbindCmqDeadLetterRequest()
	unbind.SourceQueueName = text("orders")
	_, err = c.UnbindCmqDeadLetter(unbind)
	must(t, err)

	topic := tdmq.NewCreateCmqTopicRequest()
	topic.TopicName = text("news")
	_, err = c.CreateCmqTopic(topic)
	must(t, err)
	longer := tdmq.NewModifyCmqTopicAttributeRequest()
	longer.TopicName, longer.MsgRetentionSeconds = text("news"), number(3600)
	_, err = c.ModifyCmqTopicAttribute(longer)
	must(t, err)
	sub := tdmq.NewCreateCmqSubscribeRequest()
	sub.TopicName, sub.SubscriptionName, sub.Protocol, sub.Endpoint = text("news"), text("s"), text("queue"), text("dead")
	_, err = c.CreateCmqSubscribe(sub)
	must(t, err)
	publish := tdmq.NewPublishCmqMsgRequest()
	publish.TopicName, publish.MsgContent, publish.MsgTag = text("news"), text("x"), texts("a")
	published, err := c.PublishCmqMsg(publish)
	must(t, err)
	if !*published.Response.Result {
		t.Errorf("%s", published.ToJsonString())
	}
	tags := tdmq.NewModifyCmqSubscriptionAttributeRequest()
	tags.TopicName, tags.SubscriptionName, tags.FilterTags = text("news"), text("s"), texts("c")
	_, err = c.ModifyCmqSubscriptionAttribute(tags)
	must(t, err)
	subs := tdmq.NewDescribeCmqSubscriptionDetailRequest()
	subs.TopicName = text("news")
	all, err := c.DescribeCmqSubscriptionDetail(subs)
	must(t, err)
	if s := all.Response.SubscriptionSet[0]; *s.SubscriptionName != "s" || *s.FilterTags[0] != "c" {
		t.Errorf("%s", all.ToJsonString())
	}
	none := tdmq.NewClearCmqSubscriptionFilterTagsRequest()
	none.TopicName, none.SubscriptionName = text("news"), text("s")
	_, err = c.ClearCmqSubscriptionFilterTags(none)
	must(t, err)
	info := tdmq.NewDescribeCmqTopicDetailRequest()
	info.TopicName = text("news")
	described, err := c.DescribeCmqTopicDetail(info)
	must(t, err)
	if *described.Response.TopicDescribe.MsgRetentionSeconds != 3600 {
		t.Errorf("%s", described.ToJsonString())
	}
	topics, err := c.DescribeCmqTopics(tdmq.NewDescribeCmqTopicsRequest())
	must(t, err)
	if *topics.Response.TotalCount != 1 {
		t.Errorf("%s", topics.ToJsonString())
	}
	end := tdmq.NewDeleteCmqSubscribeRequest()
	end.TopicName, end.SubscriptionName = text("news"), text("s")
	_, err = c.DeleteCmqSubscribe(end)
	must(t, err)
	remove := tdmq.NewDeleteCmqTopicRequest()
	remove.TopicName = text("news")
	_, err = c.DeleteCmqTopic(remove)
	must(t, err)
	for _, name := range []string{"orders", "dead"} {
		clear := tdmq.NewClearCmqQueueRequest()
		clear.QueueName = text(name)
		_, err := c.ClearCmqQueue(clear)
		must(t, err)
		r := tdmq.NewDeleteCmqQueueRequest()
		r.QueueName = text(name)
		_, err = c.DeleteCmqQueue(r)
		must(t, err)
	}
}
