package monitor

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/delivery/alarmpush"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/internal/delivery/push/web"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
)

// webhookReceiver records the status of each request that it accepts.
type webhookReceiver struct {
	*setZero
	notifier *Notifier

	mu       sync.Mutex
	down     bool
	statuses []string
}

func newWebhookReceiver(t *testing.T, channel api.AlarmChannel) *webhookReceiver {
	r := &webhookReceiver{setZero: newSetZero(t)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var body struct{ GroupKey, Status string }
		assert.NoError(t, json.NewDecoder(req.Body).Decode(&body))
		assert.Equal(t, `{}:{cluster="prod"}`, body.GroupKey)
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.down {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		r.statuses = append(r.statuses, body.Status)
	}))
	t.Cleanup(server.Close)
	sender := alarmpush.Sender{Web: web.NewClient(guard.New(guard.Config{Allow: guard.Allowed{netip.MustParsePrefix("127.0.0.0/8")}}), time.Minute)}
	t.Cleanup(sender.Web.Close)
	r.must(&meta.PutAlarmChannel{Channel: channel})
	r.notifier = &Notifier{Meta: r.setZero, Cluster: "prod", Logger: quiet}
	r.notifier.Send = func(ctx context.Context, _ *api.AlarmChannel, n *notify.Notification) error {
		return sender.Send(ctx, &notify.Destination{Kind: api.ChannelWebhook, Address: server.URL}, n)
	}
	return r
}

func (r *webhookReceiver) clear(ids ...uint64) {
	update := &meta.UpdateAlarms{After: r.state.LastAlarmEvent()}
	for _, id := range ids {
		update.Clear = append(update.Clear, api.AlarmClearing{ID: id})
	}
	r.must(update)
}

// deliver runs the notifier until nothing is pending, and returns the statuses that arrived. If the receiver is down, nothing arrives.
func (r *webhookReceiver) deliver(down bool) []string {
	r.mu.Lock()
	r.down, r.statuses = down, nil
	r.mu.Unlock()
	tick(r.notifier, maxRetryTicks+2*groupTicks)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.statuses
}

func TestWebhookIsResolvedOnlyWhenNothingFires(t *testing.T) {
	firing, resolved := []string{"firing"}, []string{"resolved"}
	t.Run("one of two alarms clears", func(t *testing.T) {
		r := newWebhookReceiver(t, api.AlarmChannel{Name: "c"})
		r.fire(api.Alarm{Severity: api.Critical}, api.Alarm{})
		require.Equal(t, firing, r.deliver(false))
		r.clear(2)
		require.Equal(t, firing, r.deliver(false))
		r.clear(1)
		require.Equal(t, resolved, r.deliver(false))
	})
	t.Run("an alarm fires and clears within one notification", func(t *testing.T) {
		r := newWebhookReceiver(t, api.AlarmChannel{Name: "c"})
		r.fire(api.Alarm{})
		r.clear(1)
		require.Equal(t, resolved, r.deliver(false))
	})
	t.Run("alarms that the channel does not get do not count", func(t *testing.T) {
		r := newWebhookReceiver(t, api.AlarmChannel{Name: "c", CriticalOnly: true})
		r.fire(api.Alarm{Severity: api.Critical}, api.Alarm{Severity: api.Warning}, api.Alarm{Severity: api.Critical, Silenced: true})
		require.Equal(t, firing, r.deliver(false))
		r.clear(1)
		require.Equal(t, resolved, r.deliver(false))
	})
	t.Run("a notification is split into several requests", func(t *testing.T) {
		r := newWebhookReceiver(t, api.AlarmChannel{Name: "c"})
		r.fire(make([]api.Alarm, 50)...)
		r.clear(1)
		require.Equal(t, []string{"firing", "firing"}, r.deliver(false))
	})
	t.Run("the last alarm clears while an earlier notification is retried", func(t *testing.T) {
		r := newWebhookReceiver(t, api.AlarmChannel{Name: "c"})
		r.fire(api.Alarm{}, api.Alarm{})
		r.deliver(false)
		r.clear(1)
		require.Empty(t, r.deliver(true))
		r.clear(2)
		require.Equal(t, []string{"firing", "resolved"}, r.deliver(false))
	})
}
