package access

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/definitions"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestSubscriptionToASharedTopicFollowsItsSubscriber(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		ctx, shop, partner := t.Context(), newTeam(c, "shop"), newTeam(c, "partner")
		shop.createQueue(t, "payments")
		partner.createQueue(t, "inbox")
		_, err := shop.sdk.CreateTopic(ctx, "events", client.TopicSettings{})
		require.NoError(t, err)
		share := adminapi.Share{Topic: "events", Owner: shop.Number, With: partner.Number, As: "bus", Preset: "subscriber"}
		mustPost(t, operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
		feed := client.Subscription{Protocol: client.ToQueue, Endpoint: "inbox"}
		feed.Push.Paused = new(true)
		_, err = partner.sdk.Topic("bus").Subscribe(ctx, "feed", feed)
		require.NoError(t, err)
		_, err = shop.sdk.Topic("events").Publish(ctx, "waits", client.PublishOptions{})
		require.NoError(t, err)

		share.Preset = "producer"
		for _, by := range []*adminapi.Client{operator, shop.admin} {
			_, err = adminapi.ChangeShare.Call(ctx, by, &adminapi.ShareChange{Do: "share", Share: share})
			require.ErrorContains(t, err, "give the presets producer,subscriber")
		}
		share.As = "another-name"
		mustPost(t, operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})

		for _, accounts := range [][]string{{partner.Number}, {partner.Number, shop.Number}} {
			stored, _ := c.Node(1).Router.StoredMessages(ctx, accounts)
			require.Equal(t, []int64{1, 0}, []int64{stored[partner.Number], stored[shop.Number]})
		}
		subject := api.Subject{Scope: api.ScopeSubscription, Account: partner.Number, Name: "bus/feed"}
		rule := api.AlarmRule{Name: "waiting", Scopes: []api.Scope{api.ScopeSubscription}, Metric: api.MetricOldest}
		mustPost(t, partner.admin, adminapi.ChangeAlarms, adminapi.AlarmChange{Do: adminapi.PutRule, Rule: rule})
		require.Eventually(t, func() bool {
			return slices.ContainsFunc(c.Node(1).Meta.Table().Alarms(), func(a *api.Alarm) bool { return a.Subject == subject })
		}, 5*time.Minute, time.Second)

		all, err := definitions.Fetch(ctx, partner.sdk, nil)
		require.NoError(t, err)
		require.NoError(t, all.FetchShared(ctx, partner.sdk))
		var file bytes.Buffer
		require.NoError(t, all.WriteYAML(&file))
		require.Contains(t, file.String(), "topics:\n  bus:\n    shared: true\n    subscriptions:\n      feed:\n")
		_, err = definitions.Read([]string{"-"}, true, func(string) ([]byte, error) { return file.Bytes(), nil })
		require.NoError(t, err)

		removed := mustPost(t, operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "unshare", Share: share})
		require.Equal(t, 1, removed.DeletedSubscriptions)
	})
}

func TestDeliveriesFromASharedTopicWaitAtTheSubscribersQuota(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		ctx, shop, partner := t.Context(), newTeam(c, "shop"), newTeam(c, "partner")
		partner.createQueue(t, "inbox")
		_, err := shop.sdk.CreateTopic(ctx, "events", client.TopicSettings{})
		require.NoError(t, err)
		share := adminapi.Share{Topic: "events", Owner: shop.Number, With: partner.Number, Preset: "subscriber"}
		mustPost(t, operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
		limit := adminapi.AccountChange{Do: "limit", Account: partner.Number, Quotas: adminapi.Quotas{Messages: 2}}
		mustPost(t, operator, adminapi.ChangeAccount, limit)
		_, err = partner.sdk.Topic("events").Subscribe(ctx, "feed", client.Subscription{Protocol: client.ToQueue, Endpoint: "inbox"})
		require.NoError(t, err)
		inbox := partner.sdk.Queue("inbox")
		readyAfterPublishing := func(n int) int64 {
			for range n {
				_, err := shop.sdk.Topic("events").Publish(ctx, "m", client.PublishOptions{})
				require.NoError(t, err)
			}
			<-time.After(15 * time.Second) // virtual time for a count and for the mover's longest backoff
			at, err := inbox.Attributes(ctx)
			require.NoError(t, err)
			return at.ActiveMsgNum
		}
		require.EqualValues(t, 2, readyAfterPublishing(2))
		require.EqualValues(t, 2, readyAfterPublishing(2), "the quota is reached")
		require.NoError(t, inbox.Clear(ctx))
		require.EqualValues(t, 2, readyAfterPublishing(0), "waiting messages do not block themselves")
	})
}

func TestOnlyTheOwnersPauseStopsTheRetentionOfASharedTopic(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		ctx, shop, partner := t.Context(), newTeam(c, "shop"), newTeam(c, "partner")
		_, err := shop.sdk.CreateTopic(ctx, "events", client.TopicSettings{MsgRetention: time.Minute})
		require.NoError(t, err)
		share := adminapi.Share{Topic: "events", Owner: shop.Number, With: partner.Number, Preset: "subscriber"}
		mustPost(t, operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
		feed := client.Subscription{Protocol: client.ToQueue, Endpoint: "inbox"}
		feed.Push.Paused = new(true)
		shop.createQueue(t, "inbox")
		partner.createQueue(t, "inbox")
		_, err = shop.sdk.Topic("events").Subscribe(ctx, "own", feed)
		require.NoError(t, err)
		_, err = partner.sdk.Topic("events").Subscribe(ctx, "other", feed)
		require.NoError(t, err)
		_, err = shop.sdk.Topic("events").Publish(ctx, "waits", client.PublishOptions{})
		require.NoError(t, err)

		<-time.After(55 * time.Second) // of virtual time
		alarms := c.Node(1).Meta.Table().Alarms()
		require.NotEmpty(t, alarms)
		for _, a := range alarms {
			require.Contains(t, a.Rule, "messages-expiring")
			require.Equal(t, partner.Number, a.Account)
		}

		<-time.After(time.Minute)
		for name, want := range map[string]int64{"own": 1, "other": 0} {
			at, err := shop.sdk.Topic("events").Subscription(ctx, name)
			require.NoError(t, err)
			require.Equal(t, want, at.MsgCount, name)
		}
	})
}
