package messages

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// These tests cover envelopes that queues share. The queue "own" is their reference: its subscription has a UUID of another form, so it
// gets envelopes that are built for it alone.

func sharingQueue(i int) string { return fmt.Sprint("q", i) }
func sharingUUID(i int) string  { return api.FormatUUID(uint64(i), 1) }

// subscribeSharing creates "own" and n queues that share envelopes.
func (c snsTopic) subscribeSharing(n int) {
	settings := api.QueueSettings{MaxMsgSize: new(int64(1 << 20))}
	c.createQueue("own", settings)
	c.subscribe("own", api.FormatSNS, toQueue("own"))
	for i := range n {
		c.createQueue(sharingQueue(i), settings)
		s := toQueue(sharingQueue(i))
		s.Format, s.SNS.Identity = new(api.FormatSNS), &api.SNSIdentity{UUID: sharingUUID(i), TopicARN: newsARN, BaseURL: "http://cmq.example"}
		_, err := c.Node(1).Router.Subscribe(nodetest.Context(c.T), "1", "news", sharingQueue(i), s)
		require.NoError(c.T, err)
	}
}

// publishImitation publishes a message that imitates the placeholder, and returns the envelope that each sharing queue must get.
func (c snsTopic) publishImitation(padding int) (envelopeFor func(i int) string) {
	const imitation = `,"UnsubscribeURL":"00000000-0000-0000-0000-000000000000"`
	c.publish(imitation+strings.Repeat("x", padding), api.MessageAttributes{
		Subject: imitation,
		Typed:   []api.TypedAttribute{{Name: "UnsubscribeURL", Type: "String", Value: []byte(imitation)}},
	})
	own := string(c.next("own").Body)
	return func(i int) string { return strings.Replace(own, "secret-own", sharingUUID(i), 1) }
}

func (c snsTopic) requireEnvelope(i int, envelopeFor func(int) string) {
	c.T.Helper()
	m := c.next(sharingQueue(i))
	require.Equal(c.T, envelopeFor(i), string(m.Body))
	require.Zero(c.T, m.Attributes.SubstitutionBytes(), "the links of other subscriptions are secret")
}

func TestQueuesShareOneStoredEnvelope(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const queues, size = 12, 100 << 10
		m := startThreeSetCluster(t)
		news := snsTopic(m)
		written := func() (sum uint64) {
			for set := range api.SetID(3) {
				sum += m.Node(1).Sets.Get(set + 1).WrittenBytes()
			}
			return sum
		}
		_, err := m.Node(1).Router.CreateTopic(m.Context(), "1", "news", api.TopicSettings{MaxMsgSize: new(int64(1 << 20))})
		require.NoError(t, err)
		news.subscribeSharing(queues)
		before := written()
		envelopeFor := news.publishImitation(size)
		for i := 3; i < queues; i++ {
			news.requireEnvelope(i, envelopeFor)
		}
		require.Less(t, written()-before, uint64(6*size), "the message, the envelope of own, and one for each set")

		m.relocate(queueNamed(sharingQueue(0)), api.Copying, 1)
		news.requireEnvelope(0, envelopeFor)

		place := backup.Dir(t.TempDir())
		_, err = backup.Create(m.Context(), fixture.BackupSource(m.Node(1), func() {}), place, backup.Options{})
		require.NoError(t, err)
		saved := backedUp(t, place, sharingQueue(1))
		require.Len(t, saved, 1)
		for _, body := range saved {
			require.Equal(t, envelopeFor(1), body)
		}
		m.stopAll()
		m.restore(place)
		news.requireEnvelope(2, envelopeFor)
	})
}

func TestSharedEnvelopeAtTheOtherSite(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a, b := snsSites(t, api.TopicSettings{})
		nodetest.Await(t, func() bool { return a.Node(1).Meta.Table().SharedLevel() >= api.FloorLevel })
		a.subscribeSharing(2)
		envelopeFor := a.publishImitation(0)
		<-time.After(2 * time.Second)
		b.Node(1).MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a.Node(1))
		b.requireEnvelope(0, envelopeFor)
		b.requireEnvelope(1, envelopeFor)
	})
}

func TestSharedEnvelopeAsADeadLetter(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{})
		c.subscribeSharing(2)
		c.createQueue("dead", api.QueueSettings{})
		_, err := c.Node(1).Router.SetQueueAttributes(nodetest.Context(t), "1", sharingQueue(1), api.QueueSettings{
			VisibilityTimeout: new(int64(1)), DeadLetter: &api.DeadLetterSettings{Queue: "dead", Policy: api.PolicyReceives, MaxReceiveCount: 1},
		})
		require.NoError(t, err)
		envelopeFor := c.publishImitation(0)
		got, err := c.Node(1).Calls().Receive(nodetest.Context(t), "1", sharingQueue(1), 1, new(10*time.Second), 0)
		require.NoError(t, err)
		require.Len(t, got, 1)
		require.Equal(t, envelopeFor(1), string(c.next("dead").Body))
	})
}
