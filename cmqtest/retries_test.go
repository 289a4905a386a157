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
