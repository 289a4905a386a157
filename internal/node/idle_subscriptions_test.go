package node

import (
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestIdleSubscriptionIsDeliveredAtOnceAtEitherSite(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		north, south := startSite(t, 1, allowLoopback), startSite(t, 2, allowLoopback)
		ctx, a, b := t.Context(), north.nodes[0], south.nodes[0]
		linkSites(t, a, b)
		url, requests := snsEndpoint(t, func(string) int { return http.StatusOK })
		_, err := a.router.CreateTopic(ctx, "1", "news", api.TopicSettings{})
		require.NoError(t, err)
		_, err = a.router.Subscribe(ctx, "1", "news", "web", api.SubscriptionSettings{Protocol: new(api.ProtocolHTTP), Endpoint: &url})
		require.NoError(t, err)
		for _, sites := range [][2]*Node{{a, b}, {b, a}} {
			from, to := sites[0], sites[1]
			<-time.After(45 * time.Second) // the workers of both sites have just begun a watch
			to.mustSwitch(t, adminapi.SwitchChange{To: fmt.Sprint("site-", to.opt.Site)}, from)
			for _, pause := range []time.Duration{0, 25 * time.Second} {
				<-time.After(pause)
				began := time.Now()
				_, err = to.calls().Publish(ctx, "1", "news", [][]byte{[]byte("m")}, api.Publication{})
				require.NoError(t, err)
				require.Less(t, nextRequest(t, requests).at.Sub(began), time.Second)
			}
		}
	})
}

// It does not run in parallel, because it counts the allocations of the whole process.
func TestIdleSubscriptionsDoNotPollWhileTheirTopicIsStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const subscriptions = 100
		silent := func(o *Options) { o.Limits, o.Logger = api.DefaultLimits(), slog.New(slog.DiscardHandler) }
		north, south := startSite(t, 1, silent, allowLoopback), startSite(t, 2, silent, allowLoopback)
		ctx, a := t.Context(), north.nodes[0]
		linkSites(t, a, south.nodes[0])
		url, requests := snsEndpoint(t, func(string) int { return http.StatusOK })
		_, err := a.router.CreateTopic(ctx, "1", "news", api.TopicSettings{SiteMode: new(api.SiteWait)})
		require.NoError(t, err)
		stalledMinute := func() uint64 {
			<-time.After(time.Minute)
			south.stop(0)
			<-time.After(7 * time.Minute)
			_, err := a.calls().Publish(ctx, "1", "news", [][]byte{[]byte("m")}, api.Publication{})
			require.ErrorIs(t, err, api.ErrSiteDown)
			defer south.startAgain()
			return allocatedBy(func() { <-time.After(time.Minute) })
		}
		subscribe := func(name string) error {
			_, err := a.router.Subscribe(ctx, "1", "news", name, api.SubscriptionSettings{Protocol: new(api.ProtocolHTTP), Endpoint: &url})
			return err
		}
		require.NoError(t, subscribe("first"))
		one := stalledMinute()
		<-time.After(time.Minute)
		forEachName(t, subscriptions-1, subscribe)
		many := stalledMinute()
		t.Logf("%d bytes with one subscription, and %d with %d", one, many, subscriptions)
		require.Less(t, many, one*3/2)

		<-time.After(time.Minute)
		began := time.Now()
		_, err = a.calls().Publish(ctx, "1", "news", [][]byte{[]byte("m")}, api.Publication{})
		require.NoError(t, err)
		for range subscriptions {
			require.Less(t, nextRequest(t, requests).at.Sub(began), time.Second)
		}
	})
}
