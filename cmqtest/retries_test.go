package cmqtest_test

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/cmqtest"
)

func TestAdvanceMakesAllRetriesOfADay(t *testing.T) {
	t.Parallel()
	srv := cmqtest.Start(t)
	dead := createQueue(t, srv.Client(), "dead", client.Settings{MsgRetention: new(15 * day)})
	var attempts atomic.Int32
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		attempts.Add(1)
		w.WriteHeader(http.StatusInternalServerError)
	}))
	defer endpoint.Close()
	topic := subscribe(t, srv.Client(), client.Subscription{
		Protocol: client.ToHTTP, Endpoint: endpoint.URL, NotifyStrategy: client.ExponentialRetry, Push: client.PushSettings{DeadLetter: new("dead")},
	})
	_, err := topic.Publish(t.Context(), "event", client.PublishOptions{})
	require.NoError(t, err)
	srv.Advance(2 * day)
	require.EqualValues(t, 177, attempts.Load(), "the first attempt and 176 retries")
	require.Equal(t, counts{ready: 1}, countsOf(t, dead))
}

// A client that has lost the response to Subscribe sends it again, and takes ErrSubscribed for success.
func TestRepeatedSubscribeWithFormatOfSNS(t *testing.T) {
	t.Parallel()
	c, ctx := cmqtest.Start(t).Client(), t.Context()
	_, err := c.CreateQueue(ctx, "invoices", client.Settings{})
	require.NoError(t, err)
	_, err = c.CreateTopic(ctx, "orders", client.TopicSettings{})
	require.NoError(t, err)
	subscribe := func(name string) error {
		_, err := c.Topic("orders").Subscribe(ctx, name,
			client.Subscription{Protocol: client.ToQueue, Endpoint: "invoices", NotifyContentFormat: client.FormatSNSRaw})
		return err
	}
	require.NoError(t, subscribe("billing"))
	require.ErrorIs(t, subscribe("billing"), client.ErrSubscribed)
	require.ErrorIs(t, subscribe("second"), client.ErrUnsupportedCombination)
}
