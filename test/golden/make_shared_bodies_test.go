//go:build integration

package golden

import (
	"strconv"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// beforeTheLink is the first part of the scene with two sites.
const beforeTheLink = "before-the-link"

// seededSharedBodies leaves two subscriptions with different backlogs of the same messages. The sites are linked
// afterwards, so site 2 gets them in a seed.
func (f *features) seededSharedBodies() {
	topic, firstID := f.agentTopic("sharers", client.PushSettings{})
	early := f.publish(topic, "only for the first", client.PublishOptions{})
	second := client.Subscription{
		Protocol: client.ToHTTP, Endpoint: "http://127.0.0.1:9/second", Push: client.PushSettings{Agent: new(topic)},
	}
	secondID, err := f.c.Topic(topic).Subscribe(f.ctx, "second", second)
	f.ok(err)
	shared := f.publish(topic, "for both", client.PublishOptions{})

	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"msgCount":2`)
	receive := func(id string) query {
		return agentReceive(topic, id).ignoring("receiptHandle", "firstDequeueTimeMs", "nextVisibleTimeMs")
	}
	f.use(receive(firstID), early)
	f.use(receive(secondID), shared)
	f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, adminapi.Subject{Name: topic, Topic: true})
}

// queuesSharingBodies leaves queues whose mirrors have borrowed a topic's message. There are more queues than pairs of
// sets, so some of them share it. Before the link, the message reaches the mirrors in a joint seed.
func (f *features) queuesSharingBodies() {
	topic := f.name("fanned")
	_, err := f.c.CreateTopic(f.ctx, topic, client.TopicSettings{})
	f.ok(err)
	var queues []string
	for i := range 6 {
		queue := f.createQueue("team"+strconv.Itoa(i), client.Settings{})
		f.subscribe(topic, queue, client.Subscription{Protocol: client.ToQueue, Endpoint: queue})
		queues = append(queues, queue)
	}
	if f.part != beforeTheLink {
		f.ok(awaitReplicated(f.ctx, addressesOf(f.servers)))
	}
	f.publish(topic, "for all teams", client.PublishOptions{})
	for _, queue := range queues {
		f.awaitActive(queue, 1)
		f.useReceive(queue, nil, "for all teams")
		f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, adminapi.Subject{Name: queue})
	}
}
