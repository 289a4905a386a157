package link_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/site/link"
)

// delayWrites delays what is written to the open connections during the next 250 ms, which include a heartbeat.
func (n *network) delayWrites(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, w := range n.wires {
		w.held.Store(int64(d))
		time.AfterFunc(250*time.Millisecond, func() { w.held.Store(0) })
	}
}

// countChanges makes the node count the calls of MetadataChanges that it serves.
func (o *node) countChanges() *atomic.Int32 {
	served := new(atomic.Int32)
	o.Handle(link.MetadataChanges, link.Blocking(func(context.Context, []byte) ([]byte, error) {
		served.Add(1)
		return nil, nil
	}))
	return served
}

func TestLateCallIsNotServed(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, b := n.pair(0)
		served := b.countChanges()
		n.delayWrites(2 * time.Second)
		_, err := a.Call(t.Context(), link.MetadataChanges, []byte("x"))
		require.ErrorIs(t, err, api.ErrUnknownOutcome)
		wait(5 * time.Second)
		require.Zero(t, served.Load())
	})
}

func TestCancelledCallReturnsOnlyWhenItCanNoLongerArrive(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, b := n.pair(0)
		served := b.countChanges()
		n.delayWrites(500 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		require.Equal(t, expiry.BetweenSites, elapsed(func() {
			_, err := a.Call(ctx, link.MetadataChanges, []byte("x"))
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}))
		require.EqualValues(t, 1, served.Load())
	})
}

func TestExpiredCallIsRepeated(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, b := n.pair(0)
		var validities []time.Duration
		b.Handle(link.MetadataChanges, link.Blocking(func(ctx context.Context, _ []byte) ([]byte, error) {
			validities = append(validities, time.Until(link.ExpiryOf(ctx)).Round(250*time.Millisecond))
			if len(validities) == 1 {
				return nil, api.ErrExpired // as the leader of set 0 would
			}
			return nil, nil
		}))
		_, err := a.Call(t.Context(), link.MetadataChanges, []byte("x"))
		require.NoError(t, err)
		require.Equal(t, []time.Duration{expiry.BetweenSites, 2 * expiry.BetweenSites}, validities)
	})
}
