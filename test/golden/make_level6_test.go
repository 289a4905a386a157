//go:build integration

package golden

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/cluster"
)

// level6 runs one server with everything that level 6 stores on a single node without shortages, and kills it.
func (m *maker) level6() {
	f := m.singleServer(strings.Replace(m.configureIssuer(m.dir), "}]", ", name_claim: email}]", 1))
	m.r.NameClaim = "email"
	m.playParts(f, func() {
		f.deadLetterByID()
		f.purgeSparesDeadLetters()
		f.failedBecomeDeadLetters()
		f.filteredCounts()
		f.queueDelay()
		f.scfFormat()
		f.rewindToMessage()
		f.rewindInFlight()
		f.escapedHandle()
		f.blockedSub()
	})
	m.killSingleServer(f)
}

// lockedGroup creates a FIFO queue with a dead-letter queue, and locks a group of two messages.
func (f *features) lockedGroup(base string) (queue, dead string, locked awsclient.Response) {
	queue, dead = f.name(base)+".fifo", f.name(base+"-dead")+".fifo"
	for _, name := range []string{queue, dead} {
		f.aws("sqs CreateQueue", awsclient.FIFOQueueAttributes().ForSQS("QueueName", name)...)
	}
	f.aws("sqs SetQueueAttributes", redriveTo(dead).ForSQS("QueueUrl", queue)...)
	for _, body := range []string{"in front", "behind"} {
		f.aws("sqs SendMessage", "QueueUrl", queue, "MessageGroupId", "g", "MessageBody", body)
	}
	return queue, dead, f.aws("sqs ReceiveMessage", receiveAll(queue, "MaxNumberOfMessages", "2")...)
}

// deadLetterByID leaves a dead letter that an operator has chosen, and that has not waited for its group.
func (f *features) deadLetterByID() {
	queue, dead, locked := f.lockedGroup("chosen")
	change := client.MessageChange{State: client.ChangeDeadLetter, Force: true}
	_, err := f.c.Queue(queue).SetMessageState(f.ctx, locked["Message#2.MessageId"], change)
	f.ok(err)
	f.awaitActive(dead, 1)

	f.addQueueAttributes(queue, `NotVisible":"1"`)
	f.useReceive(dead, nil, "behind")
}

// purgeSparesDeadLetters purges a queue while a dead letter waits for its group.
func (f *features) purgeSparesDeadLetters() {
	queue, dead, locked := f.lockedGroup("purged")
	f.ok(f.c.Queue(queue).DeadLetter(f.ctx, f.cmqHandle(locked["Message#2.ReceiptHandle"]), "no such customer"))
	f.aws("sqs PurgeQueue", "QueueUrl", queue)
	f.awaitActive(dead, 1)

	f.useReceive(dead, nil, "behind")
	f.useReceive(queue, nil, empty)
}

// failedBecomeDeadLetters gives a subscription a dead-letter queue after a message has failed.
func (f *features) failedBecomeDeadLetters() {
	narrow := f.createQueue("narrow", client.Settings{MaxMsgSize: new(1024)})
	dead := f.createQueue("added-later", client.Settings{})
	topic, _ := f.longTopic("failing", client.Subscription{
		Protocol: client.ToQueue, Endpoint: narrow, NotifyContentFormat: client.FormatSNS,
	})
	id := f.publish(topic, strings.Repeat(".", 1024)+"too large", client.PublishOptions{})
	f.awaitOnly(subscriptionQuery("PeekSubscriptionMessage", topic, "state", client.StateFailed), id)
	f.ok(f.c.Topic(topic).SetSubscription(f.ctx, "copy", client.Subscription{Push: client.PushSettings{DeadLetter: &dead}}))
	f.awaitActive(dead, 1)

	f.add(queueQuery("PeekMessage", dead), id, "too large")
}

// awaitOnly waits until the response has the texts, and does not record the query.
func (f *features) awaitOnly(q query, wanted ...string) {
	q.wanted = wanted
	recordResponse(f.ctx, f.t, &q, f.at())
}

// filteredMessage leaves a subscription that has filtered out one message.
func (f *features) filteredMessage(base string) (topic, id string) {
	queue := f.createQueue(base+"-inbox", client.Settings{})
	topic, _ = f.longTopic(base, client.Subscription{Protocol: client.ToQueue, Endpoint: queue, FilterTags: []string{"europe"}})
	f.subscribe(topic, "all", client.Subscription{Protocol: client.ToQueue, Endpoint: f.createQueue(base+"-all", client.Settings{})})
	id = f.publish(topic, "unwanted", client.PublishOptions{Tags: []string{"asia"}})
	f.await(subscriptionQuery("GetSubscriptionAttributes", topic), `"filteredMsgNum":1`)
	return topic, id
}

// filteredCounts leaves the count and the trace of a filtered message. The uses continue the count.
func (f *features) filteredCounts() {
	topic, id := f.filteredMessage("picky")
	f.add(query{Action: "TraceMessage", Params: params("msgId", id), NotInBackup: true}, `"filtered"`)
	publish := query{Action: "PublishMessage", Params: params("topicName", topic, "msgBody", "x", "msgTag.1", "asia")}
	f.use(publish.ignoring("msgId"), succeeds)
	f.use(subscriptionQuery("GetSubscriptionAttributes", topic), `"filteredMsgNum":2`)
}

// queueDelay leaves published messages that have the delay of their queue, and the traces of their arrival.
func (f *features) queueDelay() {
	queue := f.createQueue("delaying", client.Settings{Delay: new(15 * time.Minute)})
	topic, _ := f.longTopic("delayed", client.Subscription{
		Protocol: client.ToQueue, Endpoint: queue, Push: client.PushSettings{QueueDelay: new(true)},
	})
	ids, err := f.c.Topic(topic).BatchPublish(f.ctx, []string{"first slot", "second slot"}, client.PublishOptions{})
	f.ok(err)

	f.await(queueQuery("PeekMessage", queue, "state", client.StateDelayed), ids...)
	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"queueDelay":true`)
	f.add(query{Action: "TraceMessage", Params: params("msgId", ids[1]), NotInBackup: true}, `"arrived"`, `"delayed"`)
	f.useReceive(queue, nil, empty)
}

// scfFormat leaves a subscription with the format of Tencent's functions, and a message for its agent.
func (f *features) scfFormat() {
	topic, _ := f.longTopic("function", client.Subscription{
		Protocol: client.ToFunction, Endpoint: f.endpoint.URL, NotifyContentFormat: client.FormatSCF,
		Push: client.PushSettings{Agent: new("plant")},
	})
	f.publish(topic, "event", client.PublishOptions{})
	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"SCF"`, `"msgCount":1`)
}

// rewindToMessage rewinds a queue to its last deleted message. The uses rewind it to the one before.
func (f *features) rewindToMessage() {
	queue := f.createQueue("replayed", client.Settings{Rewind: new(time.Hour)})
	q := f.c.Queue(queue)
	ids, err := q.BatchSend(f.ctx, []string{"stays deleted", "in the middle", "the last"}, 0)
	f.ok(err)
	for range ids {
		m, err := q.Receive(f.ctx, 0)
		f.ok(err)
		f.ok(q.Delete(f.ctx, m.Handle))
	}
	f.ok(q.RewindToMessage(f.ctx, ids[2]))

	f.useReceive(queue, nil, "the last")
	f.useReceive(queue, nil, empty)
	f.use(queueQuery("RewindQueue", queue, "msgId", ids[1]), succeeds)
	f.useReceive(queue, nil, "in the middle")
}

// rewindInFlight rewinds a FIFO queue while a consumer has a message, which comes again after the uses delete it.
func (f *features) rewindInFlight() {
	queue := f.name("in-flight") + ".fifo"
	f.aws("sqs CreateQueue", awsclient.FIFOQueueAttributes().ForSQS("QueueName", queue)...)
	f.ok(f.c.Queue(queue).SetAttributes(f.ctx, client.Settings{Rewind: new(time.Hour)}))
	f.aws("sqs SendMessage", "QueueUrl", queue, "MessageGroupId", "g", "MessageBody", "comes twice")
	handle := f.aws("sqs ReceiveMessage", receiveAll(queue)...)["Message.ReceiptHandle"]
	f.ok(f.c.Queue(queue).Rewind(f.ctx, time.Now().Add(-30*time.Minute)))

	f.useReceive(queue, nil, empty)
	f.use(awsQuery("sqs DeleteMessage", "QueueUrl", queue, "ReceiptHandle", handle), empty)
	f.useReceive(queue, nil, "comes twice")
}

// escapedHandle leaves a locked message whose receipt handle has an escaped character. Only some handles have one.
func (f *features) escapedHandle() {
	queue := f.createQueue("escaped", client.Settings{})
	for range 200 {
		f.sendWith(queue, "locked", client.SendOptions{})
		handle := f.aws("sqs ReceiveMessage", receiveAll(queue)...)["Message.ReceiptHandle"]
		if strings.HasPrefix(handle, "B") {
			f.use(awsQuery("sqs ChangeMessageVisibility", "QueueUrl", queue, "ReceiptHandle", handle, "VisibilityTimeout", "0"), empty)
			f.useReceive(queue, nil, `ReceiveCount":"2"`)
			return
		}
		f.aws("sqs DeleteMessage", "QueueUrl", queue, "ReceiptHandle", handle)
	}
	f.t.Fatal("no receipt handle had an escaped character")
}

// blockedSub blocks a person by name. The block also stops a token with the same sub and another name.
func (f *features) blockedSub() {
	role := f.name("staff")
	f.run("user create %s", role)
	f.run("user grant %s viewer", role)
	add := "trust add " + role + " --issuer " + issuerName + " --audience cmq --claim groups=staff"
	rule := cluster.Ask[adminapi.TrustRule](f.servers, strings.Fields(add)...)[0]
	const action = "sts AssumeRoleWithWebIdentity"
	signIn := func(sub, name string) []string {
		token := f.issuer.Sign(map[string]any{
			"sub": sub, f.r.NameClaim: name, "email_verified": true, "groups": "staff", "exp": time.Now().AddDate(100, 0, 0).Unix(),
		})
		return []string{"WebIdentityToken", token, "RoleArn", rule.RoleARN, "RoleSessionName", "job"}
	}
	sub, name := f.name("4711"), f.name("leaver")+"@example.com"
	f.aws(action, signIn(sub, name)...)
	f.run("trust block %s", name)

	f.add(awsQuery(action, signIn(sub, "renamed@example.com")...), "AccessDenied")
	colleague := awsQuery(action, signIn(f.name("4712"), "colleague@example.com")...)
	colleague.Only = "SubjectFromWebIdentityToken"
	f.use(colleague, "4712")
}

// retiredDiscards purges a queue, moves it by sealing, and waits until the sealed shard is retired. Only the metadata
// of the queue then reports the discards.
func (f *features) retiredDiscards() {
	queue, purged := f.retirePurgedShard()
	discards := queueQuery("GetQueueAttributes", queue)
	discards.Only = "discardedMsgNum"
	f.add(discards, fmt.Sprint(`"purged":`, purged))
}

// retirePurgedShard purges the messages of a new queue, moves it by sealing, and waits until its old shard is retired.
func (f *features) retirePurgedShard() (queue string, purged int) {
	purged = 3
	queue = f.createQueue("retired", client.Settings{})
	ids, err := f.c.Queue(queue).BatchSend(f.ctx, slices.Repeat([]string{"purged"}, purged), 0)
	f.ok(err)
	f.ok(f.c.Queue(queue).Clear(f.ctx))
	f.run("queue move %s --to %d --seal", queue, f.nextSet(&message{ID: ids[0]}))
	f.ok(cluster.Eventually(time.Minute, func() error {
		layout, err := callAdmin[adminapi.Layout](f.ctx, f.at(), adminapi.GetPlacement.Path+"?queue="+queue, nil)
		if err == nil && (len(layout.Shards) > 1 || layout.Relocation != nil) {
			err = fmt.Errorf("the sealed shard is not retired: %s", toJSON(layout))
		}
		return err
	}))
	return queue, purged
}

// splitLinkedQueues leaves linked queues with an assignment: one with three shards that a topic delivers to, one that was
// merged while producers had sessions in all its shards, and one that was merged after a purge.
func (f *features) splitLinkedQueues() []adminapi.Subject {
	three := client.Settings{Shards: new(3), Site: client.SiteAsync}
	split, merged, retired := f.createQueue("split", three), f.createQueue("merged", three), f.createQueue("retired", three)
	topic, _ := f.longTopic("spreading", client.Subscription{Protocol: client.ToQueue, Endpoint: split})
	f.ok(awaitReplicated(f.ctx, f.at()))

	f.publish(topic, "delivered", client.PublishOptions{})
	f.awaitActive(split, 1)
	f.useReceive(split, nil, "delivered")

	f.endSessionsByMerge(merged)

	const purged = 12
	for range purged {
		f.sendWith(retired, "purged", client.SendOptions{})
	}
	f.ok(f.c.Queue(retired).Clear(f.ctx))
	f.run("queue merge %s", retired)
	discards := queueQuery("GetQueueAttributes", retired)
	discards.Only = "discardedMsgNum"
	f.await(discards, fmt.Sprint(":", purged))
	f.use(discards, fmt.Sprint(":", purged))
	return []adminapi.Subject{{Name: split}, {Name: merged}, {Name: retired}, {Name: topic, Topic: true}}
}

// endSessionsByMerge merges a queue and makes it ordered. A session in a sealed shard then only repeats its requests.
func (f *features) endSessionsByMerge(queue string) {
	sessions := make([]session, 12)
	for i := range sessions {
		one := session{Queue: queue, ID: strconv.Itoa(i + 1), Number: "2", Body: "once"}
		var opened struct{ SessionEpoch any }
		f.ok(f.c.Call(f.ctx, "OpenSession", params("queueName", queue, "sessionId", one.ID), &opened))
		one.Epoch = fmt.Sprint(opened.SessionEpoch)
		var err error
		one.MsgID, err = one.send(f.ctx, f.c)
		f.ok(err)
		sessions[i] = one
	}
	f.run("queue merge %s", queue)
	f.ok(f.c.Queue(queue).SetAttributes(f.ctx, client.Settings{MaxInFlight: new(1)}))
	for _, one := range sessions {
		id, err := one.send(f.ctx, f.c)
		f.ok(err)
		require.Equal(f.t, one.MsgID, id)
		f.use(queueQuery("SendMessage", queue, "msgBody", one.Body, "sessionId", one.ID, "sessionEpoch", one.Epoch,
			"sessionNumber", one.Number, "sessionAcked", "1"), one.MsgID)
	}
}

// interruptedTransfers merges a dead-letter queue whose shards have stored messages that their sources still list.
// Each source then queries the former owner. Only such a successful Transfer.Query enters the log.
// The queues are active at the site of f.servers.
func (f *features) interruptedTransfers(standby *cluster.Cluster) {
	const sources = 6 // the merge must change the owner for at least one
	dead := f.createQueue("interrupted", client.Settings{Shards: new(3), Site: client.SiteSync})
	policy := &client.DeadLetterPolicy{Queue: dead, MaxReceiveCount: 5}
	var queues []string
	for i := range sources {
		queues = append(queues, f.createQueue(fmt.Sprint("source", i), client.Settings{DeadLetter: policy}))
	}
	f.ok(awaitReplicated(f.ctx, f.at()))
	active := f.servers.SDK(false)
	handles := map[string]string{}
	for _, queue := range queues {
		f.sendWith(queue, "stored once", client.SendOptions{})
		locked, err := active.Queue(queue).ReceiveWith(f.ctx, client.ReceiveOptions{Max: 1, Visibility: maxLock})
		f.ok(err)
		handles[queue] = locked[0].Handle
	}

	// The synchronous queue stores the transfers, but holds its replies while the standby is frozen.
	standby.Freeze(standby.Nodes[0])
	for queue, handle := range handles {
		f.ok(active.Queue(queue).DeadLetter(f.ctx, handle, "no such customer"))
	}
	stored := queueQuery("GetQueueAttributes", dead)
	stored.Only = "activeMsgNum"
	f.awaitOnly(stored, fmt.Sprint(sources))
	f.run("queue merge %s", dead)
	f.servers.KillAll() // drops the held replies
	standby.Signal(standby.Nodes[0], syscall.SIGCONT)
	restart(f.servers)
	f.ok(awaitReplicated(f.ctx, f.at()))
	f.add(stored, fmt.Sprint(sources))
}
