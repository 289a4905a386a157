package web

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
)

// Requests to a host at its limit wait in FIFO order, and do not delay requests to other hosts.
func TestHostLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &hosts{maxPerHost: 2, busy: make(map[string]*host)}
		ctx := t.Context()
		impatient, giveUp := context.WithCancel(ctx)
		require.NoError(t, h.acquire(ctx, "a"))
		require.NoError(t, h.acquire(ctx, "a"))
		var in []int
		var wg sync.WaitGroup
		for i := range 4 {
			wg.Go(func() {
				ctx := ctx
				if i == 1 {
					ctx = impatient
				}
				if err := h.acquire(ctx, "a"); err != nil {
					require.ErrorIs(t, err, context.Canceled)
					return
				}
				in = append(in, i)
			})
			synctest.Wait()
		}
		require.Equal(t, 4, h.waiting)
		require.NoError(t, h.acquire(ctx, "b"), "another host is not busy")
		h.release("b")
		giveUp()
		synctest.Wait()
		require.Equal(t, 3, h.waiting)
		for want := range 3 {
			require.Len(t, in, want)
			h.release("a")
			synctest.Wait()
		}
		wg.Wait()
		require.Equal(t, []int{0, 2, 3}, in)
		h.release("a")
		require.Len(t, h.busy, 1)
		h.release("a")
		require.Empty(t, h.busy, "an idle host is forgotten")
	})
}

// A waiter that is cancelled just as it gets a slot passes the slot on.
func TestCancelledWaiterReleasesItsSlot(t *testing.T) {
	h := &hosts{maxPerHost: 1, busy: make(map[string]*host)}
	require.Nil(t, h.join("a"))
	first, second := h.join("a"), h.join("a")
	h.release("a")
	<-first
	h.cancelWait("a", first)
	<-second
	h.release("a")
	require.Empty(t, h.busy)
	require.Zero(t, h.waiting)
}

func TestNamesOfHosts(t *testing.T) {
	for url, want := range map[string]string{
		"http://Shop.example/a": "shop.example:80", "https://shop.example.": "shop.example:443", "http://shop.example:80/b?c": "shop.example:80",
		"http://u:p@127.0.0.1:81": "127.0.0.1:81", "http://[2001:DB8::1]:80": "[2001:db8::1]:80",
	} {
		u, err := guard.Endpoint(url)
		require.NoError(t, err)
		require.Equal(t, want, hostOf(u))
	}
}

// A hundred subscriptions with different URLs on one slow host stay within the host's limit, and do not affect another host. Waiting
// for a slot is not a failure.
func TestManySubscriptionsOfOneHost(t *testing.T) {
	const subscriptions, limit = 100, 5
	var now, highest, all atomic.Int64
	arrived, release := make(chan struct{}, subscriptions), make(chan struct{})
	slow := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		n := now.Add(1)
		for old := highest.Load(); n > old && !highest.CompareAndSwap(old, n); old = highest.Load() {
		}
		arrived <- struct{}{}
		<-release
		now.Add(-1)
		all.Add(1)
	}))
	t.Cleanup(slow.Close)
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(other.Close)
	c := loopback(t, 0)
	c.LimitHosts(limit)
	target := NewEndpoints(c)
	var tries sync.WaitGroup
	errs := make(chan error, subscriptions)
	for range subscriptions {
		tries.Go(func() { errs <- target.Deliver(t.Context(), delivery(slow.URL+"/"+t.Name(), api.FormatSimplified)) })
	}
	for range limit {
		<-arrived
	}
	require.NoError(t, target.Deliver(t.Context(), delivery(other.URL, api.FormatSimplified)))

	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	var f *push.Failure
	require.ErrorAs(t, target.Deliver(cancelled, delivery(slow.URL, api.FormatSimplified)), &f)
	require.ErrorIs(t, f, context.Canceled)

	close(release)
	tries.Wait()
	for range subscriptions {
		require.NoError(t, <-errs)
	}
	require.EqualValues(t, limit, highest.Load())
	require.EqualValues(t, subscriptions, all.Load())
	require.Zero(t, c.Waiting())
}

func TestExtraRequestsLeaveRoomForOtherSubscriptions(t *testing.T) {
	const limit = 8
	arrived, release := make(chan struct{}, 2*limit), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hangs" {
			arrived <- struct{}{}
			<-release
		}
	}))
	t.Cleanup(server.Close)
	c := loopback(t, time.Hour)
	c.LimitHosts(limit)
	var tries sync.WaitGroup
	defer tries.Wait()
	defer close(release)
	for range 2 * limit {
		d := delivery(server.URL+"/hangs", api.FormatSimplified)
		d.Extra = true
		tries.Go(func() { _ = NewEndpoints(c).Deliver(t.Context(), d) })
	}
	require.Eventually(t, func() bool { return len(arrived)+c.Waiting() == 2*limit }, time.Minute, time.Millisecond)
	require.Len(t, arrived, limit-1)
	require.NoError(t, NewEndpoints(c).Deliver(t.Context(), delivery(server.URL, api.FormatSimplified)))
}
