//go:build integration

package golden

import (
	"encoding/base64"
	"os/exec"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// level7 restores one server from a copy of its directory, runs it with everything that level 7 stores on a single node
// without shortages, and kills it.
func (m *maker) level7() {
	f := m.singleServer("")
	f.part = "copied"
	m.restoreFromCopy(f)
	m.playParts(f, func() {
		f.senders()
		f.webhookSettings()
		f.reportedPace()
		f.deletedBacklog()
		f.memoryRule()
	})
	m.killSingleServer(f)
}

// restoreFromCopy leaves a queue with messages from before and after cmq recover --from-copies.
func (m *maker) restoreFromCopy(f *features) {
	queue := f.createQueue("restored", client.Settings{})
	f.send(queue, 2, 0)
	f.servers.KillAll()
	n := f.servers.Nodes[0]
	out, err := exec.Command(m.binary, "recover", n.Dir, "--from-copies", "--config", n.Config(), "--apply").CombinedOutput()
	require.NoError(m.t, err, "%s", out)
	restart(f.servers)
	f.c = f.servers.SDK(false)
	f.part = "restored"
	f.send(queue, 2, 0)
}

// senders leaves a user with the preset sender, and the message of a plain POST. The uses post another.
func (f *features) senders() (queue string) {
	queue = f.createQueue("hooks", client.Settings{})
	user := f.name("forge")
	f.run("user create %s", user)
	f.run("user grant %s sender --queue %s", user, queue)
	key := f.createKey(adminapi.KeyChange{User: user})
	post := query{Key: key, Post: "/queues/" + queue + "/messages?keep=Content-Type", Body: toJSON("posted")}
	f.awaitOnly(post, `"status":200`)

	f.add(queueQuery("PeekMessage", queue), "posted", "application/json")
	f.add(queueQuery("PeekMessage", queue).signedBy(key), fails)
	f.use(post, `"status":200`)
	f.useReceive(queue, newInQueue, "posted")
	return queue
}

// agentTopic creates a topic whose subscription "copy" belongs to an agent, which has the name of the topic.
func (f *features) agentTopic(base string, push client.PushSettings) (topic, subscriptionID string) {
	push.Agent = new(f.name(base))
	return f.longTopic(base, client.Subscription{Protocol: client.ToHTTP, Endpoint: "http://127.0.0.1:9/old", Push: push})
}

// webhookSettings leaves a subscription with a new URL, headers and a Standard Webhooks signature, and a message that
// was published before the URL changed. Only an agent that declares its level gets the subscription.
func (f *features) webhookSettings() (topic string) {
	secret := "whsec_" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat(f.part, 7)[:24]))
	headers := map[string]string{"Authorization": "Bearer " + f.part, "Content-Type": "application/xml", "X-Old": "1"}
	topic, id := f.agentTopic("merchant", client.PushSettings{
		Secret: &secret, StandardWebhooks: new(true), Headers: &client.Entries{Values: headers},
	})
	f.publish(topic, "notice", client.PublishOptions{})
	f.ok(f.c.Topic(topic).SetSubscription(f.ctx, "copy", client.Subscription{
		NewEndpoint: "http://127.0.0.1:9/new",
		Push:        client.PushSettings{Headers: &client.Entries{Remove: []string{"X-Old"}}},
	}))

	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), "/new", "application/xml", "***", `"standardWebhooks":true`)
	list := func(more ...string) query {
		q := query{Action: "ListSubscriptionByAgent", Params: params(append([]string{"agent", topic, "instance", "1"}, more...)...)}
		return q.ignoring("agents", "version")
	}
	f.use(list("agentLevel", agentLevel), secret, "Bearer "+f.part, "/new")
	f.use(list(), `"subscriptionList":[]`)
	f.use(agentReceive(topic, id).ignoring("receiptHandle", "firstDequeueTimeMs", "nextVisibleTimeMs"), "msgBodyBase64")
	return topic
}

// agentLevel is the level that the agents of the scenes declare.
const agentLevel = "9"

func agentReceive(agent, subscriptionID string) query {
	list := params("agent", agent, "subscriptionId", subscriptionID, "agentLevel", agentLevel, "pollingWaitSeconds", "20")
	return query{Action: "ReceiveSubscriptionMessage", Params: list}
}

// reportedPace leaves in the log a successful delivery whose agent has reported its concurrency and a pause.
func (f *features) reportedPace() {
	topic, id := f.agentTopic("paced", client.PushSettings{})
	message := f.publish(topic, "delivered", client.PublishOptions{})
	var received struct {
		MsgInfoList []struct{ ReceiptHandle string }
	}
	receive := agentReceive(topic, id)
	f.ok(f.c.Call(f.ctx, receive.Action, receive.Params, &received))
	result := params("agent", topic, "subscriptionId", id, "receiptHandle", received.MsgInfoList[0].ReceiptHandle,
		"delivered", "true", "answer", "200", "currentConcurrency", "5", "throttleSeconds", "20")
	f.ok(f.c.Call(f.ctx, "DeleteSubscriptionMessage", result, &struct{}{}))
	status := query{Action: "GetSubscriptionAttributes", Params: params("topicName", topic, "subscriptionName", "copy")}
	f.awaitOnly(status, `"currentConcurrency":5`)

	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"msgCount":0`)
	f.add(query{Action: "TraceMessage", Params: params("msgId", message), NotInBackup: true}, "200")
}

// deletedBacklog deletes the waiting messages of a subscription, and leaves a later one.
func (f *features) deletedBacklog() (topic string) {
	topic, _ = f.agentTopic("backlog", client.PushSettings{})
	_, err := f.c.Topic(topic).BatchPublish(f.ctx, []string{"unwanted", "also unwanted"}, client.PublishOptions{})
	f.ok(err)
	deleted := int64(0)
	require.Eventually(f.t, func() bool { // only messages of an earlier millisecond are deleted
		result, err := f.c.Topic(topic).DeleteWaiting(f.ctx, "copy", client.WaitingOptions{})
		deleted += result.Messages
		return err == nil && deleted == 2
	}, time.Minute, 10*time.Millisecond)
	f.publish(topic, "kept", client.PublishOptions{})

	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"msgCount":1`)
	f.use(subscriptionQuery("PeekSubscriptionMessage", topic), "kept")
	return topic
}

// memoryRule leaves an alarm rule with the metric of memory.
func (f *features) memoryRule() {
	const rule = "memory" // the same in each part, so that every generation of the backup has it
	f.run("alarm rule set %s --scope node --metric memory-percent --above 90", rule)
	ignore := []string{"total", "advice", "firing", "currentValue"}
	f.add(query{Path: adminapi.ListAlarms.Path, Ignore: ignore, Grows: true}, rule)
}
