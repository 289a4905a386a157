package expiry

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestForecastCountsFromSendOrDueTime(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	ago := func(hours time.Duration) time.Time { return now.Add(-hours * time.Hour) }
	stored := []Message{{Sent: ago(9)}, {Sent: ago(6)}, {Sent: ago(1)}, {Sent: ago(9), At: api.Position{Lane: ago(2).UnixMilli()}}}
	b := Backlog{Messages: 4, OfSubscription: true}
	b.Peek = func(_ context.Context, look api.Peek) ([]Message, *api.Position, error) {
		for i, m := range stored {
			if look.InTimeRange(m.Sent.UnixMilli()) && (look.From == nil || uint64(i) >= look.From.Seq) {
				return []Message{m}, &api.Position{Seq: uint64(i + 1)}, nil
			}
		}
		return nil, nil, nil
	}
	require.Equal(t, Forecast{Messages: 4, AtOnce: 2, Next: ago(-3)}, b.Forecast(t.Context(), now, 5*time.Hour))
	for hours, lost := range map[time.Duration]int64{0: 4, 2: 3, 5: 2, 10: 0} {
		require.Equal(t, lost, b.Loss(t.Context(), now, hours*time.Hour), "%d hours", hours)
	}

	b.Oldest = ago(9)
	b.Peek = func(context.Context, api.Peek) ([]Message, *api.Position, error) { return nil, nil, api.ErrBusy }
	require.Equal(t, Forecast{Messages: 4}, b.Forecast(t.Context(), now, 5*time.Hour))
	require.Equal(t, Forecast{Messages: 4, Next: ago(-1)}, b.Forecast(t.Context(), now, 10*time.Hour))
	require.EqualValues(t, 4, b.Loss(t.Context(), now, 10*time.Hour), "a failed search excludes no loss")
}

func TestForecastCountsMessageOnceWhileItChanges(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	sent := now.Add(-9 * time.Hour)
	taken := Message{ID: 1, Sent: sent}
	due := Message{ID: 2, Sent: sent, At: api.Position{Lane: sent.UnixMilli()}}
	regrouped := Message{ID: 2, Sent: sent, At: api.Position{Lane: api.FirstGroupLane}}
	b := Backlog{Messages: 2, Oldest: sent}
	b.Peek = func(_ context.Context, look api.Peek) ([]Message, *api.Position, error) {
		if look.Until == 0 {
			return nil, nil, nil
		}
		return map[api.State][]Message{api.StateLocked: {taken}, api.StateReady: {taken, due, regrouped}}[look.State], nil, nil
	}
	require.Equal(t, Forecast{Messages: 2, AtOnce: 2}, b.Forecast(t.Context(), now, time.Hour))
}
