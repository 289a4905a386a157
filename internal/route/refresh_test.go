package route

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// unreachableMeta is metadata whose set does not answer.
type unreachableMeta struct{ Meta }

func (unreachableMeta) Sync(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestRefreshEndsWhenTheNodeStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		r := New(Config{Meta: unreachableMeta{}, Context: ctx})
		r.refresh()
		synctest.Wait()
		require.True(t, r.refreshing.Load())
		stop()
		synctest.Wait()
		require.False(t, r.refreshing.Load())
	})
}
