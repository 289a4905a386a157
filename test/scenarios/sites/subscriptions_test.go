package sites

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/definitions"
	"github.com/opencmq/cmq/internal/iam/encrypt"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestQueueDelayAndSCFFormatApplyAtBothSites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const delay, secret = 90 * 24 * time.Hour, "0123456789abcdef"
		first, second := nodetest.StartSite(t, 1, 1, nodetest.AllowLoopback), nodetest.StartSite(t, 2, 1, nodetest.AllowLoopback)
		a, b := first.Node(1), second.Node(1)
		nodetest.LinkSites(t, a, b)
		ctx, c := nodetest.Context(t), first.CMQ(1)
		url, calls := fixture.NewEndpoint(t, func(string) int { return http.StatusOK })
		_, err := c.CreateQueue(ctx, "coupons", client.Settings{Delay: new(delay)})
		require.NoError(t, err)
		_, err = c.CreateTopic(ctx, "orders", client.TopicSettings{})
		require.NoError(t, err)
		for name, s := range map[string]client.Subscription{
			"now":   {Protocol: client.ToQueue, Endpoint: "coupons", Push: client.PushSettings{QueueDelay: new(false)}},
			"later": {Protocol: client.ToQueue, Endpoint: "coupons"},
			"call": {Protocol: client.ToFunction, Endpoint: url, NotifyContentFormat: client.FormatSCF,
				Push: client.PushSettings{Secret: new(secret)}},
		} {
			_, err = c.Topic("orders").Subscribe(ctx, name, s)
			require.NoError(t, err)
		}
		publish := func(c *client.Client, total int) {
			_, err := c.Topic("orders").Publish(ctx, "order", client.PublishOptions{})
			require.NoError(t, err)
			call := fixture.NextRequest(t, calls)
			require.Contains(t, string(call.Body), `{"Records":[{"CMQ":{"type":"topic"`)
			require.NoError(t, client.VerifyPush(call.Header, call.Body, 0, secret))
			nodetest.Await(t, func() bool {
				at, err := c.Queue("coupons").Attributes(ctx)
				return err == nil && int(at.ActiveMsgNum) == total && int(at.DelayMsgNum) == total
			})
		}
		publish(c, 1)
		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		publish(second.CMQ(1), 2)

		page, err := second.CMQ(1).Queue("coupons").Peek(ctx, client.PeekOptions{State: client.StateDelayed, Max: 2})
		require.NoError(t, err)
		require.Len(t, page.Messages, 2)
		for _, m := range page.Messages {
			require.WithinDuration(t, m.Enqueued.Add(delay), m.NextVisible, time.Second)
		}
	})
}

// Each site encrypts the merchant's credentials with its own key. The standby passes the change to the other site.
func TestMerchantMovesWithTwoSites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		start := func(site int) *nodetest.Cluster {
			ring := fixture.NewRingFile(t, secret.New()).Ring
			return nodetest.StartSite(t, site, 1, nodetest.AllowLoopback, func(o *node.Options) { o.Secret = ring })
		}
		first, second := start(1), start(2)
		a, b := first.Node(1), second.Node(1)
		nodetest.LinkSites(t, a, b)
		merchant := fixture.NewMerchant(t, first.CMQ(1), "")
		pair := fixture.PartitionablePair{North: first, South: second, A: a, B: b}
		pair.AwaitHealthy(t)
		pause := func(c *client.Client, paused bool) {
			change := client.Subscription{Push: client.PushSettings{Paused: &paused}}
			require.NoError(t, c.Topic("payments").SetSubscription(first.Context(), "shop", change))
		}
		merchant.AwaitOutage(first.CMQ(1))
		pause(first.CMQ(1), true)
		merchant.Move(second.CMQ(1))
		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		pause(second.CMQ(1), false)
		merchant.AwaitNotices()
		require.Zero(t, a.Push.Dispatcher().Stats().Delivered.Load())
		for _, n := range []*nodetest.Node{a, b} {
			stored := n.Meta.Table().PushSubscriptions()[0].Push.Headers.Map()
			require.True(t, encrypt.IsEncrypted(stored["Authorization"]))
		}
	})
}

// A subscription's shard can reach a site without its record, which has the endpoint.
func TestPublishIsRefusedIfOnlyTheLostSiteListsItsSubscription(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		first, second := nodetest.StartSite(t, 1, 1), nodetest.StartSite(t, 2, 1)
		ctx, a, b := nodetest.Context(t), first.Node(1), second.Node(1)
		subscribe := func(c *client.Client, tag string) {
			_, err := c.Topic("events").Subscribe(ctx, tag,
				client.Subscription{Protocol: client.ToQueue, Endpoint: "inbox", FilterTags: []string{tag}})
			require.NoError(t, err)
		}
		publish := func(tags ...string) error {
			_, err := second.CMQ(1).Topic("events").Publish(ctx, "m", client.PublishOptions{Tags: tags})
			return err
		}
		nodetest.LinkSites(t, a, b)
		_, err := first.CMQ(1).CreateQueue(ctx, "inbox", client.Settings{})
		require.NoError(t, err)
		_, err = first.CMQ(1).CreateTopic(ctx, "events", client.TopicSettings{})
		require.NoError(t, err)
		subscribe(first.CMQ(1), "old")
		<-time.After(time.Second)
		nodetest.Lag(first.Machines(1), link.Metadata, time.Hour)
		subscribe(first.CMQ(1), "new")
		<-time.After(time.Second)
		first.Stop(1)
		require.ErrorIs(t, publish("new"), client.ErrSiteDown)

		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}, b)
		err = publish("new")
		require.ErrorContains(t, err, "subscribe again")
		require.Equal(t, client.NotStored, client.OutcomeOf(err))
		require.NoError(t, publish("old"))
		require.NoError(t, publish("old", "new"), "the listed subscription does not wait for the lost site")
		subscribe(second.CMQ(1), "new")
		require.NoError(t, publish("new"))

		b.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink, OperatorConfirmed: true})
		nodetest.Await(t, func() bool {
			inbox, err := second.CMQ(1).Queue("inbox").Attributes(ctx)
			return err == nil && inbox.ActiveMsgNum == 3
		})
	})
}

func TestNewSubscriptionIsNotReportedMissingWhileTheActiveSiteLags(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		first, second := nodetest.StartSites(t, 1)
		ctx, a, sdk := nodetest.Context(t), first.Node(1), first.CMQ(1, client.WithRetries(0))
		subscribe := func(name string) error {
			_, err := sdk.Topic("events").Subscribe(ctx, name, client.Subscription{Protocol: client.ToQueue, Endpoint: "inbox"})
			return err
		}
		_, err := sdk.CreateQueue(ctx, "inbox", client.Settings{})
		require.NoError(t, err)
		_, err = sdk.CreateTopic(ctx, "events", client.TopicSettings{})
		require.NoError(t, err)
		require.NoError(t, subscribe("old"))
		pair := fixture.PartitionablePair{North: first, South: second, A: a, B: second.Node(1)}
		pair.AwaitHealthy(t)
		a.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Only: []adminapi.Subject{{Name: "events", Topic: true}}}, a)

		heal := nodetest.Lag(first.Machines(1), link.Metadata, time.Hour)
		err = subscribe("new")
		require.Error(t, err)
		require.NotEqual(t, client.NotStored, client.OutcomeOf(err), "%v", err)

		heal()
		nodetest.Await(t, func() bool { return len(a.Meta.Table().Tasks()) == 0 })
		_, err = sdk.Topic("events").Publish(ctx, "m", client.PublishOptions{})
		require.NoError(t, err)
		nodetest.Await(t, func() bool {
			inbox, err := sdk.Queue("inbox").Attributes(ctx)
			return err == nil && inbox.ActiveMsgNum == 2
		})
	})
}

func TestStandbyServesASubscriptionThatItsMirrorLacks(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		active, standby := nodetest.StartSites(t, 1)
		ctx, c, router := nodetest.Context(t), standby.CMQ(1), standby.Node(1).Router
		_, err := c.CreateQueue(ctx, "inbox", client.Settings{})
		require.NoError(t, err)
		_, err = c.CreateTopic(ctx, "events", client.TopicSettings{})
		require.NoError(t, err)
		active.Node(1).MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
		id, err := router.Subscribe(ctx, nodetest.Account, "events", "new",
			api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("inbox"), Paused: new(true)})
		require.NoError(t, err)
		_, err = c.Topic("events").Publish(ctx, "m", client.PublishOptions{})
		require.NoError(t, err)
		status := api.Request{Shard: id.Shard(), Call: new(api.Status)}
		_, err = api.RefusalToError(router.Here(ctx, status))
		require.ErrorIs(t, err, api.ErrQueueNotExist, "the pause keeps the shard from the mirror")

		_, backlog, err := router.SubscriptionAttributes(ctx, nodetest.Account, "events", "new")
		require.NoError(t, err)
		assert.EqualValues(t, 1, backlog)

		filter := api.SubscriptionSettings{Tags: &[]string{"wanted"}}
		assert.NoError(t, router.SetSubscriptionAttributes(ctx, nodetest.Account, "events", "new", filter))
		_, err = c.Topic("events").Publish(ctx, "m", client.PublishOptions{Tags: []string{"other"}})
		assert.Error(t, err, "the filter is in effect")

		require.NoError(t, router.Unsubscribe(ctx, nodetest.Account, "events", "new"))
		there := active.Node(1).Router
		_, err = api.RefusalToError(there.DoHere(ctx, there.KnownTopic(nodetest.Account, "events").Set, status))
		assert.ErrorIs(t, err, api.ErrQueueNotExist, "the active site has dropped the shard")
	})
}

func TestStandbyDoesNotAnswerForAnUnmirroredSubscriptionWithoutTheActiveSite(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		owner, active := nodetest.StartSites(t, 1)
		ctx, a, c := nodetest.Context(t), owner.Node(1), owner.CMQ(1)
		subscribe := func(name string) {
			_, err := c.Topic("events").Subscribe(ctx, name, client.Subscription{Protocol: client.ToQueue, Endpoint: "inbox"})
			require.NoError(t, err)
		}
		_, err := c.CreateQueue(ctx, "inbox", client.Settings{})
		require.NoError(t, err)
		_, err = c.CreateTopic(ctx, "events", client.TopicSettings{})
		require.NoError(t, err)
		subscribe("mirrored")
		pair := fixture.PartitionablePair{North: owner, South: active, A: a, B: active.Node(1)}
		pair.AwaitHealthy(t)
		a.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Only: []adminapi.Subject{{Name: "events", Topic: true}}}, a)
		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
		for _, name := range []string{"soon", "late", "kept"} {
			subscribe(name)
		}

		heal := nodetest.Lag(owner.Machines(), link.Metadata, 300*time.Millisecond)
		assert.NoError(t, a.Router.Unsubscribe(ctx, nodetest.Account, "events", "soon"))
		heal()
		nodetest.Lag(owner.Machines(), link.Metadata, time.Hour)
		assert.ErrorContains(t, a.Router.Unsubscribe(ctx, nodetest.Account, "events", "late"), "site-2 has not confirmed")

		active.Stop(1)
		_, _, err = a.Router.SubscriptionAttributes(ctx, nodetest.Account, "events", "kept")
		assert.ErrorIs(t, err, api.ErrSiteDown)

		_, err = c.Topic("events").Subscribe(ctx, "last", client.Subscription{Protocol: client.ToQueue, Endpoint: "inbox"})
		assert.ErrorContains(t, err, "only a part of the request was carried out: the rest needs the other site")
	})
}

func TestDefinitionsCanBeReadWhileTheActiveSiteIsDown(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		active, standby := nodetest.StartSites(t, 1)
		ctx, c := nodetest.Context(t), standby.CMQ(1)
		subscribe := func(name string) {
			_, err := c.Topic("events").Subscribe(ctx, name, client.Subscription{Protocol: client.ToQueue, Endpoint: "inbox"})
			require.NoError(t, err)
		}
		export := func(c *client.Client) map[string]any {
			all, err := definitions.Fetch(ctx, c, nil)
			require.NoError(t, err)
			file, err := all.AsMap()
			require.NoError(t, err)
			return file
		}
		_, err := c.CreateQueue(ctx, "inbox", client.Settings{})
		require.NoError(t, err)
		_, err = c.CreateTopic(ctx, "events", client.TopicSettings{})
		require.NoError(t, err)
		subscribe("mirrored")
		pair := fixture.PartitionablePair{North: active, South: standby, A: active.Node(1), B: standby.Node(1)}
		pair.AwaitHealthy(t)
		active.Node(1).MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
		subscribe("unmirrored")
		before := export(c)

		active.Stop(1)
		assert.Equal(t, before, export(standby.CMQ(1, client.WithSettingsOnly())))

		params := []client.Param{
			{Name: "queueName", Value: "inbox"}, {Name: "topicName", Value: "events"},
			{Name: "subscriptionName", Value: "mirrored"}, {Name: "settingsOnly", Value: "true"},
		}
		for _, action := range []string{"GetQueueAttributes", "GetTopicAttributes", "GetSubscriptionAttributes"} {
			var response map[string]any
			require.NoError(t, c.Call(ctx, action, params, &response))
			assert.Contains(t, response, "createTime")
			for field := range response {
				assert.NotRegexp(t, "(?i)msg(Num|Count|Time)$", field, "%s must not report an unknown count as 0", action)
			}
		}
	})
}

func TestPacingThatIsSetAtTheStandbyReachesBothSites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		first, second := nodetest.StartSites(t, 1)
		ctx, nodes := nodetest.Context(t), []*nodetest.Node{first.Node(1), second.Node(1)}
		_, err := second.CMQ(1).CreateTopic(ctx, "t", client.TopicSettings{})
		require.NoError(t, err)
		topic := second.CMQ(1).Topic("t")
		_, err = topic.Subscribe(ctx, "s", client.Subscription{Protocol: client.ToHTTP, Endpoint: "https://a.test/"})
		require.NoError(t, err)
		for _, pacing := range []string{client.FixedPacing, client.AdaptivePacing} {
			require.NoError(t, topic.SetSubscription(ctx, "s", client.Subscription{Push: client.PushSettings{Pacing: &pacing}}))
			for _, n := range nodes {
				nodetest.Await(t, func() bool {
					all := n.Meta.Table().PushSubscriptions()
					return len(all) == 1 && all[0].Push.FixedPacing == (pacing == client.FixedPacing)
				})
			}
		}
	})
}
