//go:build integration

package golden

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/opencmq/cmq/client"
)

// This file has the parts of the scene of level 10 that store what recognizes a repeated request.

// repeated sends a request, and adds a use that repeats it. The repeat must get the first response.
func (f *features) repeated(q query, wanted ...string) {
	q.wanted = wanted
	recordResponse(f.ctx, f.t, &q, f.at())
	f.use(q, string(toJSON(q.Response)))
}

// inTimedSession returns the query as a request of a timed session.
func (q query) inTimedSession(number int) query {
	now := strconv.FormatInt(time.Now().UnixMilli(), 10)
	q.Params = slices.Concat(q.Params, params(
		"sessionId", "8674665223082153551", "sessionNumber", strconv.Itoa(number), "sessionTime", now,
	))
	return q
}

func topicQuery(action, topic string, more ...string) query {
	return query{Action: action, Params: params(append([]string{"topicName", topic}, more...)...)}
}

// paidOrders creates a topic, and a queue that gets its messages if they have the header "paid".
func (f *features) paidOrders(base string, settings client.TopicSettings) (topic, queue string) {
	topic = f.name(base)
	_, err := f.c.CreateTopic(f.ctx, topic, settings)
	f.ok(err)
	queue = f.createQueue(base, client.Settings{})
	f.subscribe(topic, "copy", client.Subscription{
		Protocol: client.ToQueue, Endpoint: queue, FilterHeaders: []string{"paid"},
	})
	return topic, queue
}

const paidHeader = `{"paid":"yes"}`

// timedSessionsOfQueue leaves a queue with the timed sessions of a plain HTTP client and of the SDK.
func (f *features) timedSessionsOfQueue() {
	const concurrent = 32
	queue := f.createQueue("timed", client.Settings{})
	f.repeated(queueQuery("SendMessage", queue, "msgBodyInSession", "once").inTimedSession(1), succeeds)
	f.sendWith(queue, "from the SDK", client.SendOptions{})
	overTCP := f.servers.SDK(true).Queue(queue)
	_, err := overTCP.Send(f.ctx, "opens the connection")
	f.ok(err)
	sent := make(chan error, concurrent)
	for range concurrent { // at the same time, so that the node can join the requests in one operation
		overTCP.StartSend(f.ctx, "joined", func(_ string, err error) { sent <- err })
	}
	for range concurrent {
		f.ok(<-sent)
	}

	status := queueQuery("GetQueueAttributes", queue)
	f.use(status, fmt.Sprint(`"activeMsgNum":`, concurrent+3))
	next := queueQuery("SendMessage", queue, "msgBodyInSession", "next").inTimedSession(2)
	f.use(next.ignoring("msgId"), succeeds)
	f.use(status, fmt.Sprint(`"activeMsgNum":`, concurrent+4))
}

// timedSessionsOfTopic leaves a topic with timed sessions, whose results include unmatched messages.
func (f *features) timedSessionsOfTopic() {
	topic, queue := f.paidOrders("timed-orders", client.TopicSettings{})
	single := topicQuery("PublishMessage", topic, "msgBodyInSession", "once", "msgHeaders", paidHeader)
	f.repeated(single.inTimedSession(1), succeeds)
	batch := topicQuery("BatchPublishMessage", topic, "allowUnmatched", "true",
		"msgBodyInSession.1", "unpaid", "msgHeaders.1", `{"open":"yes"}`,
		"msgBodyInSession.2", "paid", "msgHeaders.2", paidHeader)
	f.repeated(batch.inTimedSession(2), succeeds, `"msgId":"0"`)
	f.publish(topic, "from the SDK", client.PublishOptions{Headers: map[string]string{"paid": "yes"}})
	_, err := f.c.Topic(topic).BatchPublish(f.ctx, []string{"a", "b"}, client.PublishOptions{AllowUnmatched: true})
	f.ok(err)
	f.awaitActive(queue, 3)
	f.use(subscriptionQuery("GetSubscriptionAttributes", topic), `"msgCount":0`)
	f.use(queueQuery("GetQueueAttributes", queue), `"activeMsgNum":3`)
}

// topicDeduplication leaves deduplication ids in a topic with the default window, and those of two accounts in a topic
// with its own window. A third topic with an id is deleted.
func (f *features) topicDeduplication() {
	publish := func(topic string) query {
		return topicQuery("PublishMessage", topic, "msgBody", "order", "msgHeaders", paidHeader, "dedupId", "a")
	}
	firstID := func(q query) string {
		q.wanted = []string{succeeds}
		recordResponse(f.ctx, f.t, &q, f.at())
		return memberOf(q.Response, "msgId").(string)
	}

	brief, queue := f.paidOrders("brief", client.TopicSettings{})
	firstID(publish(brief)) // no use repeats it, because the scene may outlast the default window
	f.awaitActive(queue, 1)
	f.add(topicQuery("GetTopicAttributes", brief), `"usesIdempotencyKey":true`)

	daily, queue := f.paidOrders("daily", client.TopicSettings{DedupWindow: new(24 * time.Hour)})
	account := f.name("supplier")
	_, key := f.administrator(account)
	f.run("share add %s producer --topic --with %s --as orders", daily, account)
	for _, q := range []query{publish(daily), publish("orders").signedBy(key)} {
		f.use(q, firstID(q), `"duplicateCount":1`)
	}
	f.awaitActive(queue, 2)
	f.add(topicQuery("GetTopicAttributes", daily), `"dedupWindowSeconds":86400`)
	f.use(queueQuery("GetQueueAttributes", queue), `"activeMsgNum":2`)

	deleted, _ := f.topicWithWindow("deleted")
	firstID(publish(deleted))
	f.ok(f.c.DeleteTopic(f.ctx, deleted))
	f.add(topicQuery("GetTopicAttributes", deleted), fails)
}

// rememberedDecisions leaves a commit and a rollback. A shard that had forgotten one would refuse its repeat.
func (f *features) rememberedDecisions() {
	queue := f.createQueue("decided", client.Settings{Transactional: new(true), FirstQuery: new(soon)})
	ids, err := f.servers.SDK(true).Queue(queue).BatchSendPrepared(f.ctx, []string{"committed", "rolled back"}, 0)
	f.ok(err)
	confirm := func(id string, state client.State) query {
		return queueQuery("ConfirmTransaction", queue, "msgId.1", id, "state", strconv.Itoa(int(state)))
	}
	f.repeated(confirm(ids[0], client.Commit), succeeds)
	f.repeated(confirm(ids[1], client.Rollback), succeeds)
	f.use(confirm(ids[0], client.Rollback), fails)
	f.use(confirm(ids[1], client.Commit), fails)
	f.useReceive(queue, nil, "committed")
	f.useReceive(queue, nil, empty)
}
