package sites

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestDeliveriesAreListedHurriedAndResentAcrossASwitchover(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		first := nodetest.StartSite(t, 1, 1, nodetest.AllowLoopback)
		second := nodetest.StartSite(t, 2, 1, nodetest.AllowLoopback)
		a, ctx := first.Node(1), nodetest.Context(t)
		nodetest.LinkSites(t, a, second.Node(1))
		north, south := first.CMQ(1).Topic("pay"), second.CMQ(1).Topic("pay")
		statuses := make(chan int, 3)
		for _, status := range []int{http.StatusInternalServerError, http.StatusOK, http.StatusOK} {
			statuses <- status
		}
		url, requests := fixture.NewEndpoint(t, func(string) int { return <-statuses })
		_, err := first.CMQ(1).CreateTopic(ctx, "pay", client.TopicSettings{Rewind: new(time.Hour)})
		require.NoError(t, err)
		policy := `{"healthyRetryPolicy":{"minDelayTarget":3600,"maxDelayTarget":3600,"numRetries":1}}`
		_, err = north.Subscribe(ctx, "shop", client.Subscription{
			Protocol: client.ToHTTP, Endpoint: url, NotifyContentFormat: client.FormatSNS, SNS: client.SNSSettings{
				Confirmation:  client.Confirmed,
				AWSAttributes: &client.Entries{Values: map[string]string{"DeliveryPolicy": policy}},
			},
		})
		require.NoError(t, err)
		id, err := north.Publish(ctx, "17", client.PublishOptions{})
		require.NoError(t, err)
		original := fixture.NextRequest(t, requests).Header.Get("x-amz-sns-message-id")
		awaitListed := func(topic *client.Topic, n int) (page *client.DeliveryPage) {
			nodetest.Await(t, func() bool {
				page, err = topic.Deliveries(ctx, "shop", client.DeliveryOptions{})
				return err == nil && len(page.Deliveries) == n
			})
			return page
		}
		awaitListed(south, 1)

		a.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		_, err = north.RedriveFailed(ctx, "shop", client.FailedOptions{})
		require.NoError(t, err)
		fixture.NextRequest(t, requests)
		require.NoError(t, north.Resend(ctx, "shop", id))
		require.Equal(t, original, fixture.NextRequest(t, requests).Header.Get("x-amz-sns-message-id"))
		for _, topic := range []*client.Topic{north, south} {
			for i, d := range awaitListed(topic, 3).Deliveries {
				require.Equal(t, []any{id, i < 2}, []any{d.ID, d.Delivered})
			}
		}

		nodetest.Cut(first.Machines(), second.Machines())
		require.True(t, awaitListed(north, 1).Incomplete)
	})
}
