package demo

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestHandleOrder(t *testing.T) {
	const accepted, noMatch = `{"code":0,"msgId":"1"}`, `{"code":6030,"message":"(10730)no bindingKey or filterTag matches the routingKey or msgTag"}`
	body := func(index int, age time.Duration) string {
		data, err := json.Marshal(newOrder(index, time.Now().Add(-age)))
		require.NoError(t, err)
		data, err = json.Marshal(map[string]string{"Type": "Notification", "Message": string(data)})
		require.NoError(t, err)
		return string(data)
	}
	for _, c := range []struct{ name, body, reply, wantErr string }{
		{"a valid card", body(0, 0), accepted, ""},
		{"an order that matches no subscription", body(8, 0), noMatch, ""},
		{"an expired card, even after a redrive", body(2, time.Minute), accepted, "the card has expired"},
		{"an unreachable bank", body(10, -time.Minute), accepted, "the bank cannot be reached"},
		{"an unreachable bank, after a redrive", body(10, time.Minute), accepted, ""},
		{"a text that the user has sent", "Hello, world", accepted, "not an order"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var published atomic.Bool
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				published.Store(true)
				io.WriteString(w, c.reply)
			}))
			defer server.Close()
			sdk, err := client.New(server.URL, "id", "secret")
			require.NoError(t, err)
			defer sdk.Close()
			err = handleOrder(t.Context(), sdk.Topic(Payments), &client.Message{Body: c.body})
			if c.wantErr == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.wantErr)
			}
			require.Equal(t, c.wantErr == "", published.Load())
		})
	}
}
