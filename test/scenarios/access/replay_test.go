package access

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/policy"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

const forAgent = " protocol=http endpoint=http://127.0.0.1/ agent=plant"

// newHistoryFixture has the topic news with a message in its history, and its subscription shop. from is a start time.
func newHistoryFixture(t *testing.T) (s *accessFixture, from string) {
	s = newAccessFixture(t, fixture.KeepAudit)
	s.must(s.root, "CreateTopic topicName=news rewindSeconds=3600", "PublishMessage topicName=news msgBody=private",
		"Subscribe topicName=news subscriptionName=shop"+forAgent)
	return s, fmt.Sprint(" startConsumeTime=", time.Now().Unix()-60)
}

func TestOnlyThePermissionRewindTopicReachesTheHistory(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s, from := newHistoryFixture(t)
		const shop, history = " topicName=news subscriptionName=shop", " topicName=news subscriptionName=.history"
		requests := []string{
			"PeekSubscriptionMessage" + history,
			"PeekSubscriptionMessage" + history + " groupFailed=true",
			"SetSubscriptionMessageState" + history + " state=deleted waitingMessages=count",
			"RewindSubscription" + shop + from,
			"RewindSubscription" + shop + " cancel=true",
			"CheckSubscribe topicName=news subscriptionName=late" + forAgent + from,
			"Subscribe topicName=news subscriptionName=late" + forAgent + from,
			"SetTopicAttributes topicName=news rewindSeconds=7200",
		}
		everything := s.policy("everything", "allow", "cmqtopic:*", "*")
		refused := map[string][]adminapi.Grant{
			"a pattern for actions":   {s.policy("actions", "allow", "cmqtopic:*Subscri*", "*")},
			"a pattern for resources": {s.policy("resources", "allow", "tdmq:*", "qcs::tdmq:::subscription/news/*")},
			"a denial":                {everything, s.policy("denial", "deny", "cmqtopic:*Topic*", "*")},
		}
		full := []string{"manager", policy.AccountAdmin, "QCloudCmqTopicFullAccess", "QCloudTDMQFullAccess"}
		for _, preset := range policy.Presets() {
			if !slices.Contains(full, preset.Name) {
				refused[preset.Name] = []adminapi.Grant{{Policy: preset.Name}}
			}
		}
		for name, grants := range refused {
			user := s.user(grants...)
			for _, request := range requests {
				require.Contains(t, s.call(user, request), "lacks the permission", "%s: %s", name, request)
			}
		}

		merchant := s.user(s.policy("rewind", "allow", "cmqtopic:RewindTopic", "*"),
			s.policy("own", "allow", "tdmq:SetSubscriptionAttributes", "qcs::tdmq:::subscription/news/shop"))
		s.must(s.root, "Subscribe topicName=news subscriptionName=other"+forAgent)
		require.Contains(t, s.call(merchant, "RewindSubscription topicName=news subscriptionName=other"+from),
			"lacks the permission cmqtopic:SetSubscriptionAttributes")
		require.Contains(t, s.call(merchant, requests[0]), "lacks the permission cmqtopic:SetSubscriptionMessageState")
		s.must(merchant, requests[3:5]...)

		manager := s.user(everything)
		s.must(manager, requests...)
		require.Contains(t, s.call(manager, requests[0]), "private")
	})
}

func TestOnlyThePermissionRewindTopicWidensOrDivertsAReplay(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s, from := newHistoryFixture(t)
		const shop = " topicName=news subscriptionName=shop "
		const set = "SetSubscriptionAttributes" + shop
		subscriber := s.user(adminapi.Grant{Policy: "subscriber"}, adminapi.Grant{Policy: "producer"})
		s.must(s.root, "CreateQueue queueName=failed", "CreateQueue queueName=mine")
		unchanged := set + "filterTag.1=b filterTag.2=a newEndpoint=http://127.0.0.1/ agent=plant deadLetterQueueName=failed"
		changes := []string{
			set + "filterTag.1=a filterTag.2=c",
			"ClearSubscriptionFilterTags" + shop,
			set + "filterHeader.1=region",
			set + `filterPolicy={"region":["north"]}`,
			set + "filterPolicyScope=MessageBody",
			set + "newEndpoint=http://127.0.0.1/mine",
			set + "agent=mine",
			set + "deadLetterQueueName=mine",
			set + "awaitedDeadLetterQueueName=later",
		}
		s.must(subscriber, unchanged)
		s.must(s.root, "PublishMessage topicName=news msgBody=a msgTag.1=a", "RewindSubscription"+shop+from)

		for _, request := range slices.Concat(changes, []string{set + "bindingKey.1=#", "Check" + changes[0]}) {
			require.Regexp(t, "is replaying.*lacks the permission cmqtopic:RewindTopic", s.call(subscriber, request), request)
		}
		s.must(subscriber, unchanged, set+"paused=true rateLimit=5")
		s.must(s.user(adminapi.Grant{Policy: "manager"}), set+"filterTag.1=d")

		s.must(s.root, "RewindSubscription"+shop+"cancel=true")
		s.must(subscriber, changes...)
	})
}

func TestReplaysAndCancelsAreAudited(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s, from := newHistoryFixture(t)
		start := " replayFrom: " + time.Now().Add(-time.Minute).UTC().Format(time.RFC3339)
		manager := s.user(adminapi.Grant{Policy: "manager"})
		s.must(manager, "RewindSubscription topicName=news subscriptionName=shop"+from,
			"RewindSubscription topicName=news subscriptionName=shop cancel=true",
			"Subscribe topicName=news subscriptionName=late"+forAgent+from,
			"PeekSubscriptionMessage topicName=news subscriptionName=.history")
		want := []string{
			"CancelReplay shop ", "PeekSubscriptionMessage .history ",
			"RewindSubscription late" + start, "RewindSubscription shop" + start,
		}
		var got []string
		require.Eventually(t, func() bool {
			got = nil
			lines, _ := fixture.AuditLines(t.Context(), s.Node(1)) // the ledger may not exist yet
			for _, line := range lines {
				record, err := api.ReadPayload[adminapi.AuditRecord](line)
				if err == nil && record.Key == manager.ID && record.Action != "Subscribe" && record.Refused == "" {
					got = append(got, record.Action+" "+record.Subscription+" "+record.DescribeChanges())
				}
			}
			return len(got) >= len(want)
		}, nodetest.StepTimeout, 100*time.Millisecond)
		require.ElementsMatch(t, want, got)
	})
}

func TestHistoryOfASharedTopicStaysWithItsOwner(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		ctx, shop, partner := t.Context(), newTeam(c, "shop"), newTeam(c, "partner")
		partner.createQueue(t, "inbox")
		_, err := shop.sdk.CreateTopic(ctx, "events", client.TopicSettings{Rewind: new(time.Hour)})
		require.NoError(t, err)
		events, bus, from := shop.sdk.Topic("events"), partner.sdk.Topic("bus"), time.Now().Add(-time.Minute)
		_, err = events.Publish(ctx, "earlier", client.PublishOptions{})
		require.NoError(t, err)
		share := adminapi.Share{Topic: "events", Owner: shop.Number, With: partner.Number, As: "bus"}
		for _, presets := range []string{"consumer", "producer", "viewer", "subscriber", "producer,subscriber"} {
			share.Preset = presets
			mustPost(t, operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
			feed := client.Subscription{Protocol: client.ToQueue, Endpoint: "inbox"}
			if presets == "subscriber" {
				_, err = bus.Subscribe(ctx, "feed", feed)
				require.NoError(t, err)
			}
			feed.From = from
			_, err = bus.Subscribe(ctx, "late", feed)
			require.ErrorIs(t, err, client.ErrNoRights, presets)
			_, err = bus.RewindSubscription(ctx, "feed", from)
			require.ErrorContains(t, err, "that preset lacks the permission cmqtopic:RewindTopic", presets)
			_, err = bus.Peek(ctx, client.TopicHistory, client.PeekOptions{})
			require.ErrorIs(t, err, client.ErrNoRights, presets)
			require.ErrorIs(t, bus.SetAttributes(ctx, client.TopicSettings{Rewind: new(2 * time.Hour)}), client.ErrNoRights, presets)
		}

		require.NoError(t, bus.SetSubscription(ctx, "feed", client.Subscription{Push: client.PushSettings{Paused: new(true)}}))
		replay, err := events.RewindSubscription(ctx, "feed", from)
		require.NoError(t, err)
		require.EqualValues(t, 1, replay.Total)
		err = bus.SetSubscription(ctx, "feed", client.Subscription{FilterTags: []string{"a"}})
		require.ErrorIs(t, err, client.ErrNoRights)
		require.NoError(t, bus.SetSubscription(ctx, "feed", client.Subscription{Push: client.PushSettings{Paused: new(false)}}))
		got, err := partner.sdk.Queue("inbox").Receive(ctx, 20*time.Second)
		require.NoError(t, err)
		require.Equal(t, "earlier", got.Body)
	})
}

func TestOwnerDeletesFromTheHistory(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, _ := startTeamCluster(t)
		ctx, sdk := t.Context(), newTeam(c, "shop").sdk
		_, err := sdk.CreateTopic(ctx, "events", client.TopicSettings{})
		require.NoError(t, err)
		events := sdk.Topic("events")
		_, err = events.Peek(ctx, client.TopicHistory, client.PeekOptions{})
		require.ErrorContains(t, err, "no rewind window")
		require.NoError(t, events.SetAttributes(ctx, client.TopicSettings{Rewind: new(time.Hour)}))
		ids, err := events.BatchPublish(ctx, []string{"one", "two", "three"}, client.PublishOptions{})
		require.NoError(t, err)

		_, err = events.SetMessageState(ctx, client.TopicHistory, ids[1], client.MessageChange{State: client.ChangeDeadLetter})
		require.ErrorContains(t, err, "can only be deleted")
		_, err = events.SetMessageState(ctx, client.TopicHistory, ids[1], client.MessageChange{State: client.ChangeDelete})
		require.NoError(t, err)
		page, err := events.Peek(ctx, client.TopicHistory, client.PeekOptions{Word: "t"})
		require.NoError(t, err)
		require.Len(t, page.Messages, 1)
		require.Equal(t, ids[2], page.Messages[0].ID)
		at, err := events.Attributes(ctx)
		require.NoError(t, err)
		require.EqualValues(t, 2, at.RewindMsgNum)

		deleted, err := events.DeleteWaiting(ctx, client.TopicHistory, client.WaitingOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 2, deleted.Messages)
		at, err = events.Attributes(ctx)
		require.NoError(t, err)
		require.Zero(t, at.RewindMsgNum)
	})
}
