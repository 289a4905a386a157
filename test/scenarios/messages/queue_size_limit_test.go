package messages

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// subscribeSmallQueue subscribes the queue "billing", whose limit is 1 KiB, in the default format.
func (c snsTopic) subscribeSmallQueue() *client.Topic {
	c.createQueue("billing", api.QueueSettings{MaxMsgSize: new(int64(1024))})
	topic := c.CMQ(1).Topic("news")
	_, err := topic.Subscribe(c.Context(), "s", client.Subscription{Protocol: client.ToQueue, Endpoint: "billing"})
	require.NoError(c.T, err)
	return topic
}

func TestPublishedMessageReachesASmallerQueueAndEachProtocol(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{RewindSeconds: new(int64(3600))})
		topic, large, began := c.subscribeSmallQueue(), strings.Repeat("x", 1<<20), time.Now()
		receive := func(options ...client.Option) {
			queue := c.CMQ(2, options...).Queue("billing")
			m, err := queue.Receive(c.Context(), 10*time.Second)
			require.NoError(t, err)
			require.True(t, m.Body == large)
			require.NoError(t, queue.Delete(c.Context(), m.Handle))
		}
		for range 3 { // the topic visits each set, and so also that of the queue
			c.publish(large, api.MessageAttributes{})
			receive()
			c.publish(large, api.MessageAttributes{GroupID: "g"})
			receive(client.WithTCP())
			threeSetCluster(c).relocate(meta.Subject{Owner: "1", Name: "news", Topic: true}, api.Copying, 1)
		}
		_, err := topic.RewindSubscription(c.Context(), "s", began)
		require.NoError(t, err)
		got, err := c.AWS(3).Call(c.Context(), "sqs", "ReceiveMessage", "QueueUrl", "billing", "WaitTimeSeconds", "10")
		require.NoError(t, err)
		require.True(t, got["Message.Body"] == large)
	})
}

func TestPublishedMessageReachesASmallerQueueAtBothSites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		north, south := snsTopic{nodetest.StartSite(t, 1, 1)}, snsTopic{nodetest.StartSite(t, 2, 1)}
		a, b := north.Node(1), south.Node(1)
		nodetest.LinkSites(t, a, b)
		_, err := a.Router.CreateTopic(north.Context(), "1", "news", api.TopicSettings{})
		require.NoError(t, err)
		north.subscribeSmallQueue()
		large := strings.Repeat("x", 2000)
		north.publish(large, api.MessageAttributes{})
		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		require.Equal(t, large, string(south.next("billing").Body))
	})
}
