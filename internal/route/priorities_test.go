package route_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func TestPrioritiesKeepTheirRatioAcrossShards(t *testing.T) {
	synctest.Test(t, checkPriorityRatios) // in real time, a slow probe would count as a stall
}

func checkPriorityRatios(t *testing.T) {
	const low, normal, high, urgent = api.PriorityLow, api.PriorityNormal, api.PriorityHigh, api.PriorityUrgent
	for name, row := range map[string]struct {
		shards [3][]api.Priority
		want   map[api.Priority]int // of 180 deliveries
	}{
		"apart":        {[3][]api.Priority{{low}, {urgent}, nil}, map[api.Priority]int{urgent: 160, low: 20}},
		"overlapping":  {[3][]api.Priority{{low}, {low}, {low, urgent}}, map[api.Priority]int{urgent: 160, low: 20}},
		"all of them":  {[3][]api.Priority{{normal}, {high, low}, {urgent, normal}}, map[api.Priority]int{urgent: 96, high: 48, normal: 24, low: 12}},
		"equal shards": {[3][]api.Priority{{high, low}, {high, low}, {high, low}}, map[api.Priority]int{high: 144, low: 36}},
	} {
		c, q := withQueue(t, 3)
		for i, priorities := range row.shards {
			for _, p := range priorities {
				headers := api.PackedAttributes{}.WithKeys(api.MessageKeys{Priority: p})
				c.ask(q.Shards[i].ID, &api.Send{Bodies: slices.Repeat(bodies("m"), 200), Attributes: slices.Repeat([]api.PackedAttributes{headers}, 200)})
			}
		}
		router, got := c.router(3), map[api.Priority]int{}
		for range 180 {
			reply, err := frontend.Ask(t.Context(), router, "me", "q", &api.Receive{Max: 1})
			require.NoError(t, err)
			got[reply.Messages[0].Attributes.Keys().Priority]++
		}
		for p, want := range row.want {
			require.InDelta(t, want, got[p], 3, "%s: %v", name, p)
		}
	}
}

func TestDelayedMessageIsChangedInAnyShard(t *testing.T) {
	c, _ := withQueue(t, 3)
	ask := func(call api.Call) (*api.Reply, error) {
		return frontend.Ask(t.Context(), c.router(3), "me", "q", call)
	}
	send := func() (*api.Reply, error) {
		return ask(&api.Send{Bodies: bodies("m"), Attributes: []api.PackedAttributes{api.PackedAttributes{}.WithKeys(api.MessageKeys{Priority: api.PriorityHigh})}, Delay: time.Hour})
	}
	for i := range 6 {
		sent, err := send()
		require.NoError(t, err)
		change := api.ChangeDelay{ID: sent.IDs[0], Cancel: i%2 == 0}
		_, err = ask(new(change))
		require.NoError(t, err)
		_, err = ask(new(change))
		require.ErrorIs(t, err, api.ErrNotDelayed)
	}
	_, status, err := c.router(3).QueueAttributes(t.Context(), "me", "q")
	require.NoError(t, err)
	require.Equal(t, [2]int64{3, 0}, [2]int64{status.Active, status.Delayed})
}
