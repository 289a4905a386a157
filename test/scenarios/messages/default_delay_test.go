package messages

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestNewSubscriptionUsesTheDelayUnlessItOptsOut(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, c := t.Context(), nodetest.Start(t, 1)
		sdk := c.CMQ(1)
		_, err := sdk.CreateTopic(ctx, "orders", client.TopicSettings{})
		require.NoError(t, err)
		for name, usesDelay := range map[string]*bool{"later": nil, "now": new(false)} {
			_, err = sdk.CreateQueue(ctx, name, client.Settings{Delay: new(30 * time.Minute)})
			require.NoError(t, err)
			_, err = sdk.Topic("orders").Subscribe(ctx, name, client.Subscription{
				Protocol: client.ToQueue, Endpoint: name, Push: client.PushSettings{QueueDelay: usesDelay},
			})
			require.NoError(t, err)
		}
		unrelated := client.Subscription{FilterTags: []string{"new"}}
		require.NoError(t, sdk.Topic("orders").SetSubscription(ctx, "now", unrelated))
		_, err = sdk.Topic("orders").Publish(ctx, "order", client.PublishOptions{Tags: []string{"new"}})
		require.NoError(t, err)
		nodetest.Await(t, func() bool {
			later, err := sdk.Queue("later").Attributes(ctx)
			require.NoError(t, err)
			now, err := sdk.Queue("now").Attributes(ctx)
			require.NoError(t, err)
			return later.DelayMsgNum == 1 && now.ActiveMsgNum == 1
		})
		want := []adminapi.OptOut{{Account: "1", Queue: "now", Topic: "orders", Subscription: "now"}}
		require.Equal(t, want, c.Node(1).State(ctx).SkippedDelays.First)
	})
}
