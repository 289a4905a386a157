package controller

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/test/support/manualclock"
)

func TestLeaderDeletesAnUnconfirmedSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(1).meta(0)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := m.CreateTopic(ctx, owner, "t", api.TopicSettings{})
		require.NoError(t, err)
		settings := api.SubscriptionSettings{Protocol: ptr(api.ProtocolHTTP), Endpoint: new("http://e")}
		settings.SNS.Identity, settings.SNS.Confirmation = &api.SNSIdentity{UUID: "u"}, &api.Confirmation{State: api.PendingConfirmation}
		_, sub, err := m.Subscribe(ctx, owner, "t", "s", settings)
		require.NoError(t, err)
		_, err = m.Commit(ctx, &meta.SetClock{Ahead: api.ConfirmationTimeout.Milliseconds()})
		require.NoError(t, err)

		c := manualclock.New(time.UnixMilli(sub.SNS.Confirmation.Since))
		go m.ExpireSubscriptions(ctx, c, slog.New(slog.DiscardHandler))
		synctest.Wait()
		require.Equal(t, 1, m.Table().SubscriptionCount())
		c.Advance(api.ConfirmationTimeout)
		synctest.Wait()
		require.Zero(t, m.Table().SubscriptionCount())
	})
}
