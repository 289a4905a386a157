package messages

import (
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// These tests cover SNS subscriptions and FIFO topics with two sites, relocations and backups.

func fifoTopic() api.TopicSettings {
	return api.TopicSettings{Groups: api.TopicGroupSettings{FIFO: new(true)}}
}

func withDedupID(id string) api.MessageAttributes {
	return api.MessageAttributes{GroupID: "g", DedupID: id}
}

// snsSites links two sites that have different cluster secrets, and creates the topic "news" at the first.
func snsSites(t *testing.T, settings api.TopicSettings) (a, b snsTopic) {
	options := func(o *node.Options) { o.Secret, o.LeaseTerm = fixture.NewRingFile(t, secret.New()).Ring, time.Second }
	a, b = snsTopic{nodetest.StartSite(t, 1, 1, options, nodetest.AllowLoopback)}, snsTopic{nodetest.StartSite(t, 2, 1, options, nodetest.AllowLoopback)}
	nodetest.LinkSites(t, a.Node(1), b.Node(1))
	nodetest.Await(t, func() bool { return a.Node(1).Meta.Table().SharedLevel() >= api.FloorLevel })
	_, err := a.Node(1).Router.CreateTopic(nodetest.Context(t), "1", "news", settings)
	require.NoError(t, err)
	return a, b
}

// pauseSubscription keeps published messages in the subscription's shard.
func (c snsTopic) pauseSubscription(name string) {
	require.NoError(c.T, c.Node(1).Router.SetSubscriptionAttributes(nodetest.Context(c.T), "1", "news", name, api.SubscriptionSettings{Paused: new(true)}))
}

// failOverAndRestore forces a failover to b while the link is paused, and restores the n messages that only a has.
func failOverAndRestore(t *testing.T, a, b *nodetest.Node, n int64) {
	b.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}, b)
	a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Resume})
	nodetest.Await(t, func() bool { return int64(b.Site.Reports.UncertainCount()) == n })
	page, err := b.Site.Reports.SettleUncertain(nodetest.Context(t), &adminapi.SettleUncertain{
		Settle: api.Restored, Kinds: []api.DiscrepancyKind{api.OnlyAtOldSite},
	})
	require.NoError(t, err)
	require.EqualValues(t, n, page.Done, "skipped: %v", page.Skipped)
}

func TestRestoredMessagesGoToTheShardOfTheirGroup(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const groups = 12
		a, b := snsSites(t, fifoTopic())
		a.createQueue("ordered", api.QueueSettings{
			Shards: 3, DedupWindowSeconds: new(int64(300)), Groups: api.GroupSettings{FIFO: new(true), DedupPerGroup: new(true)},
		})
		a.subscribe("ordered", api.FormatSNSRaw, toQueue("ordered"))
		a.pauseSubscription("ordered")
		<-time.After(2 * time.Second)
		a.Node(1).MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
		for i := range groups {
			a.publish("m", api.MessageAttributes{GroupID: strconv.Itoa(i), DedupID: strconv.Itoa(i)})
		}
		failOverAndRestore(t, a.Node(1), b.Node(1), groups)

		q, restored := b.Node(1).Meta.Table().Queue("1", "ordered"), 0
		require.Len(t, q.Shards, 3)
		for _, shard := range q.Shards {
			reply, err := b.Node(1).Router.Here(nodetest.Context(t), api.Request{Shard: shard.ID, Call: &api.Peek{Max: groups, State: api.StateAll}})
			require.NoError(t, err)
			for _, m := range reply.Messages {
				require.Equal(t, q.ShardForGroup(m.Attributes.Hashes().Group).ID, shard.ID)
				restored++
			}
		}
		require.Equal(t, groups, restored)
	})
}

func TestRestoredSNSMessagesHaveTheFormOfTheirSubscription(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a, b := snsSites(t, api.TopicSettings{})
		a.subscribeQueue("envelopes", api.FormatSNS)
		a.subscribeQueue("raw", api.FormatSNSRaw)
		a.pauseSubscription("envelopes")
		a.pauseSubscription("raw")
		<-time.After(2 * time.Second)
		a.Node(1).MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
		id := a.publish(`{"default":"d","sqs":"for queues"}`, api.MessageAttributes{Structure: api.JSONStructure}).IDs[0]
		failOverAndRestore(t, a.Node(1), b.Node(1), 2)
		require.Equal(t, "for queues", string(b.next("raw").Body))
		e := envelopeOf(t, b.next("envelopes").Body)
		require.Equal(t, []string{id.TopicUUID(a.Node(1).Router.IDSalts().Of(id)), "for queues"}, []string{e.MessageID, e.Message})
		require.NotEmpty(t, e.Signature)
	})
}

func TestSNSConfirmationAndSigningKeyWithTwoSites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a, b := snsSites(t, api.TopicSettings{})
		url, requests := fixture.NewEndpoint(t, func(string) int { return http.StatusOK })
		s := fixture.ToHTTP(url)
		s.SNS.Confirmation = &api.Confirmation{State: api.PendingConfirmation, Token: "token"}
		a.subscribe("web", api.FormatSNS, s)
		require.Equal(t, "token", envelopeOf(t, fixture.NextRequest(t, requests).Body).Token)
		<-time.After(6 * time.Second)
		require.Empty(t, requests, "only the active site sends the confirmation")
		confirm := api.SubscriptionSettings{SNS: api.SNSSubscriptionSettings{Confirmation: &api.Confirmation{Token: "token"}}}
		require.NoError(t, b.Node(1).Router.SetSubscriptionAttributes(nodetest.Context(t), "1", "news", "web", confirm))

		b.Node(1).MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a.Node(1))
		a.publish("m", api.MessageAttributes{})
		require.Equal(t, "m", envelopeOf(t, fixture.NextRequest(t, requests).Body).Message)
		first, err := a.Node(1).Router.SigningKey(nodetest.Context(t))
		require.NoError(t, err)
		second, err := b.Node(1).Router.SigningKey(nodetest.Context(t))
		require.NoError(t, err)
		require.Equal(t, first, second)
		require.NotEqual(t, second.PrivateKey, b.Node(1).Meta.Table().SigningKey().PrivateKey, "the stored key is encrypted")
	})
}

func TestFIFOTopicDeduplicatesAfterASwitchover(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a, b := snsSites(t, fifoTopic())
		a.subscribeQueue("raw", api.FormatSNSRaw)
		first := a.publish("first", withDedupID("1"))
		require.Equal(t, "first", string(a.next("raw").Body))
		b.Node(1).MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a.Node(1))
		require.Equal(t, first.IDs, b.publish("duplicate", withDedupID("1")).IDs)
		require.Greater(t, b.publish("second", withDedupID("2")).Sequences[0], first.Sequences[0])
		require.Equal(t, "second", string(b.next("raw").Body))
	})
}

func TestFIFOTopicDeduplicatesAfterAMoveAndARestore(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		news := snsTopic(m)
		_, err := m.Node(1).Router.CreateTopic(m.Context(), "1", "news", fifoTopic())
		require.NoError(t, err)
		news.subscribeQueue("raw", api.FormatSNSRaw)
		key, err := m.Node(1).Router.SigningKey(m.Context())
		require.NoError(t, err)
		first := news.publish("first", withDedupID("1"))
		require.Equal(t, "first", string(news.next("raw").Body))
		m.relocate(meta.Subject{Owner: "1", Name: "news", Topic: true}, api.Copying, 1)
		require.Equal(t, first.IDs, news.publish("duplicate", withDedupID("1")).IDs)

		place := backup.Dir(t.TempDir())
		_, err = backup.Create(m.Context(), fixture.BackupSource(m.Node(1), func() {}), place, backup.Options{})
		require.NoError(t, err)
		m.stopAll()
		inspected := m.inspected()
		require.NotContains(t, inspected, "secret-raw")
		require.NotContains(t, inspected, key.PrivateKey)

		m.restore(place)
		require.Equal(t, first.IDs, news.publish("duplicate", withDedupID("1")).IDs)
		require.Greater(t, news.publish("second", withDedupID("2")).Sequences[0], first.Sequences[0])
		require.Equal(t, "second", string(news.next("raw").Body))
		restored, err := m.Node(1).Router.SigningKey(m.Context())
		require.NoError(t, err)
		require.Equal(t, key, restored)
	})
}
