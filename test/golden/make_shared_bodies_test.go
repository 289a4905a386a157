//go:build integration

package golden

import (
	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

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
