package link_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/site/link"
)

// A site of an early release opens no session, and a refused site could go on regardless.
func TestCallerIsServedOnlyAfterPairsHasAccepted(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		listener, err := n.Listen("b")
		require.NoError(t, err)
		b, a := new(node), n.node("a", 0, link.Pair{Secret: south().Secret, Self: south().Other, Other: south().Self, Addrs: []string{"b"}})
		b.Link = link.New(link.Config{
			Listener: listener, Dial: n.dial, Logger: slog.New(slog.DiscardHandler),
			Healthy: func() bool { return true },
			Open:    func(context.Context, func([]byte) ([]byte, error)) error { return nil },
		})
		t.Cleanup(b.Close)
		b.Handle(link.Requests, b.echo)
		b.Handle(link.Pairs, link.Blocking(func(_ context.Context, level []byte) ([]byte, error) {
			if string(level) == "old" {
				return nil, api.ErrSite("too old")
			}
			return nil, nil
		}))
		b.Serve()
		b.SetPair(south())
		wait(time.Second)

		_, err = a.call(t.Context(), link.Pairs, []byte("old"))
		require.ErrorContains(t, err, "too old")
		require.Empty(t, err.(*api.Error).Reason, "an early release could not decode it")
		_, err = a.call(t.Context(), link.Requests, nil)
		require.ErrorIs(t, err, api.ErrSiteDown)
		require.Zero(t, b.State().LastReceived, "a forced failover must not take a refused site for one in contact")
		_, err = a.call(t.Context(), link.Pairs, []byte("new"))
		require.NoError(t, err)
		_, err = a.call(t.Context(), link.Requests, nil)
		require.NoError(t, err)
	})
}

func TestSessionCarriesNothingBeforeItIsOpened(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		var ready atomic.Bool
		notReady := errors.New("not ready")
		b, a := n.node("b", 0, south()), new(node)
		b.Handle(link.Pairs, b.echo)
		a.Link = link.New(link.Config{Dial: n.dial, Logger: slog.New(slog.DiscardHandler), Open: func(_ context.Context, call func([]byte) ([]byte, error)) error {
			if !ready.Load() {
				return notReady // before the goroutine of the connection has run
			}
			_, err := call([]byte("first"))
			return err
		}})
		t.Cleanup(a.Close)
		a.SetPair(link.Pair{Secret: south().Secret, Self: south().Other, Other: south().Self, Addrs: []string{"b"}})
		wait(3 * time.Second)
		_, err := a.call(t.Context(), link.Requests, []byte("too early"))
		require.ErrorIs(t, err, api.ErrSiteDown)
		require.ErrorIs(t, a.State().Failure, notReady)

		ready.Store(true)
		wait(time.Second)
		_, err = a.call(t.Context(), link.Requests, []byte("second"))
		require.NoError(t, err)
		require.Equal(t, [][]byte{[]byte("first"), []byte("second")}, b.takeReceived())
	})
}
