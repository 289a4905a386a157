package sites

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/nodetest"
	"github.com/opencmq/cmq/test/scenarios/fixture"
)

func TestQueueDelayAndSCFFormatApplyAtBothSites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const delay, secret = 90 * 24 * time.Hour, "0123456789abcdef"
		first, second := nodetest.StartSite(t, 1, 1, nodetest.AllowLoopback), nodetest.StartSite(t, 2, 1, nodetest.AllowLoopback)
		a, b := first.Node(1), second.Node(1)
		nodetest.LinkSites(t, a, b)
		nodetest.Await(t, func() bool { return a.Meta.Table().SharedLevel() >= api.FeatureQueueDelay })
		ctx, c := nodetest.Context(t), first.CMQ(1)
		url, calls := fixture.NewEndpoint(t, func(string) int { return http.StatusOK })
		_, err := c.CreateQueue(ctx, "coupons", client.Settings{Delay: new(delay)})
		require.NoError(t, err)
		_, err = c.CreateTopic(ctx, "orders", client.TopicSettings{})
		require.NoError(t, err)
		for name, s := range map[string]client.Subscription{
			"now":   {Protocol: client.ToQueue, Endpoint: "coupons"},
			"later": {Protocol: client.ToQueue, Endpoint: "coupons", Push: client.PushSettings{QueueDelay: new(true)}},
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
