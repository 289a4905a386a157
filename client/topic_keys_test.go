package client_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// topicForPaid returns a standard topic, and the queue that gets its messages with the header "paid".
func topicForPaid(t *testing.T, c *client.Client) (*client.Topic, *client.Queue) {
	q, topic := createQueue(t, c, "q", client.Settings{}), c.Topic("news")
	_, err := c.CreateTopic(t.Context(), "news", client.TopicSettings{})
	require.NoError(t, err)
	s := client.Subscription{Protocol: client.ToQueue, Endpoint: "q", FilterHeaders: []string{"paid"}}
	_, err = topic.Subscribe(t.Context(), "s", s)
	require.NoError(t, err)
	return topic, q
}

func paid(body, dedupID string) client.Content {
	return client.Content{Body: body, DedupID: dedupID, Headers: map[string]string{"paid": "yes"}}
}

// requireDelivered receives the messages with these bodies, and checks that there are no others.
func requireDelivered(t *testing.T, q *client.Queue, bodies ...string) (got []client.Message) {
	t.Helper()
	for _, body := range bodies {
		m, err := q.Receive(t.Context(), 10*time.Second)
		require.NoError(t, err)
		require.Equal(t, body, m.Body)
		got = append(got, *m)
	}
	_, err := q.Receive(t.Context(), 10*time.Second)
	require.ErrorIs(t, err, client.ErrNoMessage)
	return got
}

func TestStandardTopicDropsRepeatedIDs(t *testing.T) {
	overBothProtocolsInVirtualTime(t, func(t *testing.T, c *client.Client) {
		ctx, none := t.Context(), client.PublishOptions{}
		topic, q := topicForPaid(t, c)
		first, err := topic.PublishMessages(ctx, []client.Content{paid("a", "1"), paid("b", "")}, none)
		require.NoError(t, err)
		again, err := topic.PublishMessages(ctx, []client.Content{paid("c", ""), paid("d", "1")}, none)
		require.NoError(t, err)
		require.Equal(t, first.IDs[0], again.IDs[1])
		require.Equal(t, []int{1}, again.DuplicateIndexes)

		_, err = topic.PublishMessages(ctx, []client.Content{paid("e", ""), paid("f", "")},
			client.PublishOptions{DedupID: "for all"})
		require.ErrorContains(t, err, "one deduplication id for each message")

		got := requireDelivered(t, q, "a", "b", "c")
		_, err = q.SendMessages(ctx, []client.Content{got[0].Content()}, client.SendOptions{})
		require.NoError(t, err, "a queue without a window gets no id, which it would refuse in a send")
	})
}

func TestUnmatchedMessagesDoNotRejectTheirBatch(t *testing.T) {
	overBothProtocolsInVirtualTime(t, func(t *testing.T, c *client.Client) {
		ctx, allow := t.Context(), client.PublishOptions{AllowUnmatched: true}
		topic, q := topicForPaid(t, c)
		batch := []client.Content{{Body: "a"}, paid("b", ""), {Body: "c"}}
		_, err := topic.PublishMessages(ctx, batch, client.PublishOptions{})
		require.ErrorIs(t, err, client.ErrNoMatch)
		result, err := topic.PublishMessages(ctx, batch, allow)
		require.NoError(t, err)
		require.Equal(t, client.SendResult{IDs: []string{"", result.IDs[1], ""}, UnmatchedIndexes: []int{0, 2}}, result)

		alone, err := topic.PublishMessages(ctx, batch[:1], allow)
		require.NoError(t, err)
		require.Equal(t, client.SendResult{IDs: []string{""}, UnmatchedIndexes: []int{0}}, alone)
		ids, err := topic.BatchPublish(ctx, []string{"d", "e"}, allow)
		require.NoError(t, err)
		require.Equal(t, []string{"", ""}, ids)

		p := topic.NewProducer(client.ProducerOptions{}, allow)
		id, err := p.SendWith(ctx, "f", client.SendOptions{GroupID: "g"})
		require.NoError(t, err)
		require.Empty(t, id)
		_, err = p.SendWith(ctx, "g", client.SendOptions{GroupID: "g", Headers: paid("", "").Headers})
		require.NoError(t, err, "an unmatched message does not stop its group")
		require.NoError(t, p.Close(ctx))
		require.Equal(t, result.IDs[1], requireDelivered(t, q, "b", "g")[0].ID)

		require.NoError(t, topic.Unsubscribe(ctx, "s"))
		_, err = topic.Publish(ctx, "h", allow)
		require.ErrorIs(t, err, client.ErrNobody)
	})
}
