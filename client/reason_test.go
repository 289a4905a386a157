package client_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/quota"
)

func TestReasonsArriveFromRealFrontends(t *testing.T) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			quotas := quota.NewLimiter(clock.Real())
			c := newClient(t, startFrontendsOn(t, listenTCP, quotas), append(opts, client.WithRetries(0))...)
			_, err := c.CreateQueue(t.Context(), "q", client.Settings{})
			require.NoError(t, err)
			var batch *client.BatchError
			require.ErrorAs(t, c.Queue("q").BatchDelete(t.Context(), []string{"12345", "12346"}), &batch)
			require.Equal(t, "delete_batch", batch.Refusal.Reason)
			require.Equal(t, "handle_invalid", batch.Failed[0].Err.Reason)

			quotas.Set(map[string]*api.AccountQuotas{"me": {QueueRequests: 20}})
			for i := 0; i < 1000 && err == nil; i++ {
				_, err = c.Queue("q").Send(t.Context(), "x")
			}
			var refused *client.Error
			require.ErrorAs(t, err, &refused)
			require.Equal(t, "rate_quota", refused.Reason)
			require.Equal(t, []string{"20", fmt.Sprint(client.RetryAfter(err).Milliseconds())}, refused.Args())
		})
	}
}

func TestReasonDecidesWhateverTheTextIs(t *testing.T) {
	for response, waits := range map[string]bool{
		`"message":"(10250)other words","reason":"rate_quota"`:                         true,
		`"message":"(10250)1 a second; try again in 9 ms","reason":"connection_quota"`: false,
	} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"code":4420,%s,"retryAfterMs":2,"requestId":"1"}`, response)
		}))
		t.Cleanup(srv.Close)
		var waited atomic.Bool
		c := newClient(t, srv.URL, client.WithThrottleWait(200*time.Millisecond, func(error) { waited.Store(true) }))
		_, err := c.Queue("q").Send(t.Context(), "x")
		require.Equal(t, 2*time.Millisecond, client.RetryAfter(err))
		require.Equal(t, waits, waited.Load())
	}
}
