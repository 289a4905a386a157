package cmqtest_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/cmqtest"
)

func TestOneRedriveDeliversEverythingAfterAnOutageOf63Hours(t *testing.T) {
	t.Parallel()
	const hours = 63
	srv, ctx := cmqtest.Start(t), t.Context()
	c, pushed := srv.Client(), make(chan string, 2*hours)
	var repaired atomic.Bool
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !repaired.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		body, _ := io.ReadAll(r.Body)
		pushed <- string(body)
	}))
	defer endpoint.Close()
	subscriptions := map[string]client.Subscription{
		"fifo": {Protocol: client.ToQueue, Endpoint: "missing", NotifyContentFormat: client.FormatSNSRaw},
		"hook": {
			Protocol: client.ToHTTP, Endpoint: endpoint.URL, NotifyStrategy: client.BackoffRetry,
			NotifyContentFormat: client.FormatSimplified, Push: client.PushSettings{FIFO: new(true)},
		},
	}
	for name, s := range subscriptions {
		fifo := new(name == "fifo")
		_, err := c.CreateTopic(ctx, name, client.TopicSettings{MsgRetention: 4 * day, FIFO: fifo, DedupByContent: fifo})
		require.NoError(t, err)
		_, err = c.Topic(name).Subscribe(ctx, "s", s)
		require.NoError(t, err)
	}
	var sent []string
	for hour := range hours {
		body := fmt.Sprint(hour%3, " at hour ", hour)
		for name := range subscriptions {
			_, err := c.Topic(name).Publish(ctx, body, client.PublishOptions{GroupID: body[:1]})
			require.NoError(t, err)
		}
		sent = append(sent, body)
		srv.Advance(time.Hour)
	}

	repaired.Store(true)
	q := createQueue(t, c, "missing", client.Settings{FIFO: new(true)})
	for name := range subscriptions {
		n, err := c.Topic(name).RedriveFailed(ctx, "s", client.FailedOptions{})
		require.NoError(t, err)
		require.EqualValues(t, hours, n, name)
	}
	srv.Advance(time.Minute)
	require.Len(t, pushed, hours)
	want, atEndpoint, inQueue := map[byte]string{}, map[byte]string{}, map[byte]string{}
	for _, body := range sent {
		got, m := <-pushed, receive(t, q)
		require.NoError(t, q.Delete(ctx, m.Handle))
		want[body[0]] += body
		atEndpoint[got[0]] += got
		inQueue[m.Body[0]] += m.Body
	}
	require.Equal(t, want, atEndpoint)
	require.Equal(t, want, inQueue)
}
