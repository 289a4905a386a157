package messages

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/definitions"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// newSenderKey returns a key that may make plain POSTs.
func newSenderKey(t *testing.T, c *nodetest.Cluster) adminapi.Key {
	ctx, admin := t.Context(), c.Admin(1)
	user := adminapi.UserChange{Do: "create", Account: nodetest.Account, User: "hook"}
	_, err := adminapi.ChangeUser.Call(ctx, admin, &user)
	require.NoError(t, err)
	user.Do, user.Grant = "grant", adminapi.Grant{Policy: "sender"}
	_, err = adminapi.ChangeUser.Call(ctx, admin, &user)
	require.NoError(t, err)
	create := adminapi.KeyChange{Do: "create", Account: user.Account, User: user.User}
	key, err := adminapi.ChangeKey.Call(ctx, admin, &create)
	require.NoError(t, err)
	return key
}

// dropsRepeatedPost posts twice with one Idempotency-Key, and reports whether the second POST was a duplicate.
func dropsRepeatedPost(t *testing.T, c *nodetest.Cluster, key adminapi.Key, topic string) bool {
	t.Helper()
	var text []byte
	for range 2 {
		url := "http://" + c.Machine(1).Addr.HTTP + "/topics/" + topic + "/messages"
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("paid"))
		require.NoError(t, err)
		request.SetBasicAuth(key.ID, key.Secret)
		request.Header.Set("Idempotency-Key", "key")
		response, err := nodetest.HTTPClient().Do(request)
		require.NoError(t, err)
		text, err = io.ReadAll(response.Body)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, http.StatusOK, response.StatusCode, string(text))
	}
	return strings.Contains(string(text), `"duplicate":true`)
}

func TestTopicOfLevel9TakesIDsAfterTheUpgrade(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, func(o *node.Options) { o.TestServer.InitialLevel = api.ClusterLevel(api.Level9) })
		ctx, sdk := t.Context(), c.CMQ(1)
		key := newSenderKey(t, c)
		old, withID := sdk.Topic("old"), client.PublishOptions{DedupID: "id"}
		_, err := sdk.CreateTopic(ctx, "old", client.TopicSettings{Rewind: new(time.Hour)})
		require.NoError(t, err)
		_, err = old.Publish(ctx, "paid", withID)
		require.ErrorContains(t, err, "until the upgrade is finalized")
		for _, window := range []time.Duration{0, time.Minute} {
			err = old.SetAttributes(ctx, client.TopicSettings{DedupWindow: &window})
			require.ErrorContains(t, err, "finish the upgrade")
		}
		require.False(t, dropsRepeatedPost(t, c, key, "old"))

		_, err = sdk.CreateTopic(ctx, "filtered", client.TopicSettings{})
		require.NoError(t, err)
		s := client.Subscription{Protocol: client.ToQueue, Endpoint: "q", FilterTags: []string{"red"}}
		require.NoError(t, fixture.CreateQueue(c, c.Node(1), "q"))
		_, err = sdk.Topic("filtered").Subscribe(ctx, "s", s)
		require.NoError(t, err)
		_, err = sdk.Topic("filtered").Publish(ctx, "paid", client.PublishOptions{AllowUnmatched: true})
		require.ErrorIs(t, err, client.ErrNoMatch)

		_, err = adminapi.FinalizeUpgrade.Call(ctx, c.Admin(1), nil)
		require.NoError(t, err)
		c.AwaitNewestLevel()
		first, err := old.Publish(ctx, "paid", withID)
		require.NoError(t, err)
		again, err := old.Publish(ctx, "paid", withID)
		require.NoError(t, err)
		require.Equal(t, first, again)
		require.False(t, dropsRepeatedPost(t, c, key, "old"), "its senders may reuse keys")
		require.NoError(t, old.SetAttributes(ctx, client.TopicSettings{DedupWindow: new(time.Minute)}))
		require.True(t, dropsRepeatedPost(t, c, key, "old"))

		_, err = sdk.CreateTopic(ctx, "new", client.TopicSettings{Rewind: new(time.Hour)})
		require.NoError(t, err)
		require.True(t, dropsRepeatedPost(t, c, key, "new"))
	})
}

// applyDefinitions does what cmq apply does, and returns its output.
func applyDefinitions(t *testing.T, c *nodetest.Cluster, file string) string {
	want, err := definitions.Read([]string{"-"}, false, func(string) ([]byte, error) { return []byte(file), nil })
	require.NoError(t, err)
	var out strings.Builder
	plan, err := definitions.NewPlan(t.Context(), want, definitions.Config{
		Client: c.CMQ(1), Command: new(advice.Command), Stdout: &out, Stderr: &out,
		NewDryRunClient: func() (*client.Client, error) { return c.CMQ(1, client.WithDryRun()), nil },
	})
	require.NoError(t, err)
	require.NoError(t, plan.CheckFeasible())
	require.NoError(t, plan.Apply(t.Context()), out.String())
	return out.String()
}

func TestCopyOfATopicTreatsIdempotencyKeyLikeItsOriginal(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		var file strings.Builder
		c := nodetest.Start(t, 3, func(o *node.Options) { o.TestServer.InitialLevel = api.ClusterLevel(api.Level9) })
		applyDefinitions(t, c, "topics: {old: {rewind: 1h}, copied: {rewind: 1h, dedup-window: 0s}}")
		_, err := adminapi.FinalizeUpgrade.Call(t.Context(), c.Admin(1), nil)
		require.NoError(t, err)
		c.AwaitNewestLevel()
		applyDefinitions(t, c, "topics: {new: {rewind: 1h}}")
		all, err := definitions.Fetch(t.Context(), c.CMQ(1), nil)
		require.NoError(t, err)
		require.NoError(t, all.WriteYAML(&file))
		require.Equal(t, "nothing to change\n", applyDefinitions(t, c, file.String()))
		_, err = c.CMQ(1).Topic("old").Publish(t.Context(), "paid", client.PublishOptions{DedupID: "id"})
		require.NoError(t, err, "its own export has not changed the topic")

		c = nodetest.Start(t, 1)
		applyDefinitions(t, c, file.String())
		key := newSenderKey(t, c)
		require.False(t, dropsRepeatedPost(t, c, key, "old"))
		require.False(t, dropsRepeatedPost(t, c, key, "copied"))
		require.True(t, dropsRepeatedPost(t, c, key, "new"))
		require.Equal(t, "nothing to change\n", applyDefinitions(t, c, file.String()))
	})
}

func TestTopicRemembersIDsForItsWindow(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1)
		ctx, sdk := t.Context(), c.CMQ(1)
		topics := map[string]client.TopicSettings{
			"usual": {}, "long": {DedupWindow: new(6 * time.Minute)},
			"ordered": {DedupWindow: new(6 * time.Minute), FIFO: new(true)},
		}
		publish := func() (duplicates []int) {
			for _, name := range []string{"usual", "long", "ordered"} {
				event := client.Content{Body: "paid", GroupID: "g", DedupID: "id"}
				result, err := sdk.Topic(name).PublishMessages(ctx, []client.Content{event}, client.PublishOptions{})
				require.NoError(t, err)
				duplicates = append(duplicates, result.Duplicates)
			}
			return duplicates
		}
		for name, settings := range topics {
			settings.Rewind = new(time.Hour)
			_, err := sdk.CreateTopic(ctx, name, settings)
			require.NoError(t, err)
		}
		require.Equal(t, []int{0, 0, 0}, publish())
		cluster.Elapse(290 * time.Second)
		require.Equal(t, []int{1, 1, 1}, publish())
		cluster.Elapse(20 * time.Second)
		require.Equal(t, []int{0, 1, 1}, publish())
		cluster.Elapse(time.Minute)
		require.Equal(t, []int{1, 0, 0}, publish())
	})
}

func TestSNSClientsGiveIDsToAStandardTopicOnlyWithAWindow(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1)
		ctx, topic := t.Context(), c.CMQ(1).Topic("news")
		callAWS(t, c, "sns", "CreateTopic", "Name", "news")
		require.NoError(t, topic.SetAttributes(ctx, client.TopicSettings{Rewind: new(time.Hour)}))
		withoutID := []string{"TopicArn", awsclient.ARN("sns", "news"), "Message", "paid"}
		withID := append([]string{"MessageDeduplicationId", "id"}, withoutID...)
		response, err := c.AWS(1).Call(ctx, "sns", "Publish", withID...)
		require.NoError(t, err)
		require.Equal(t, "InvalidParameter", response["Error.Code"])

		require.NoError(t, topic.SetAttributes(ctx, client.TopicSettings{DedupWindow: new(5 * time.Minute)}))
		first, again := callAWS(t, c, "sns", "Publish", withID...), callAWS(t, c, "sns", "Publish", withID...)
		require.Equal(t, first["MessageId"], again["MessageId"])
		require.NotContains(t, again, "SequenceNumber")
		require.NotEqual(t, first["MessageId"], callAWS(t, c, "sns", "Publish", withoutID...)["MessageId"])
	})
}

func TestDeletedStandardTopicLeavesNoDeduplicationShard(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{})
		c.subscribeQueue("raw", api.FormatSNSRaw)
		c.publish("paid", api.MessageAttributes{DedupID: "1"})
		topic := c.Node(1).Meta.Table().Topic("1", "news")
		hasShard := func() bool { return fixture.HasShard(t, c.Node(1), topic.Set, topic.ID.DedupShard()) }
		nodetest.Await(t, hasShard)
		require.NoError(t, c.Node(1).Router.ForceDeleteTopic(t.Context(), "1", "news"))
		nodetest.Await(t, func() bool { return !hasShard() })
	})
}

func TestRestoreSkipsAPublishThatWasRepeatedAtTheNewSite(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a, b := snsSites(t, api.TopicSettings{})
		nodetest.Await(t, func() bool { return a.Node(1).Meta.Table().SharedLevel() >= api.FeatureTopicDedup })
		a.subscribeQueue("raw", api.FormatSNSRaw)
		a.pauseSubscription("raw")
		mirrored := a.publish("mirrored", api.MessageAttributes{DedupID: "0"})
		cluster.Elapse(2 * time.Second)
		a.Node(1).MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
		a.publish("repeated", api.MessageAttributes{DedupID: "1"})
		a.publish("lost", api.MessageAttributes{DedupID: "2"})
		b.Node(1).MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}, b.Node(1))
		require.Equal(t, mirrored.IDs, b.publish("mirrored", api.MessageAttributes{DedupID: "0"}).IDs)
		b.publish("repeated", api.MessageAttributes{DedupID: "1"})

		a.Node(1).MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Resume})
		nodetest.Await(t, func() bool { return b.Node(1).Site.Reports.UncertainCount() == 2 })
		page, err := b.Node(1).Site.Reports.SettleUncertain(t.Context(), &adminapi.SettleUncertain{
			Settle: api.Restored, Kinds: []api.DiscrepancyKind{api.OnlyAtOldSite},
		})
		require.NoError(t, err)
		require.Equal(t, map[string]uint64{"sent again with the same deduplication id": 1}, page.Skipped)
		require.Equal(t, "lost", string(b.next("raw").Body))
	})
}
