package route_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// A peek continues through all shards, even if its position is in a shard that no longer exists.
func TestPeekGoesThroughAllShards(t *testing.T) {
	c, q := withQueue(t, 4)
	r := c.router(3)
	ctx := t.Context()
	for range 12 {
		_, err := r.Send(ctx, "me", "q", bodies("x"), 0)
		require.NoError(t, err)
	}
	page := func(ask api.Peek) ([]api.Message, *api.Position) {
		ask.Max = 2
		reply, err := frontend.Ask(ctx, r, "me", "q", &ask)
		require.NoError(t, err)
		then, err := api.ReadPayload[api.PeekResult](reply.Payload)
		require.NoError(t, err)
		return reply.Messages, then.Next
	}
	var middle *api.Position
	for _, ask := range []api.Peek{{Back: true}, {}} {
		seen := map[api.MsgID]bool{}
		for pages := 0; pages == 0 || ask.From != nil; pages++ {
			require.Less(t, pages, 12)
			var list []api.Message
			list, ask.From = page(ask)
			for _, m := range list {
				require.False(t, seen[m.ID])
				seen[m.ID] = true
			}
			if ask.From != nil && ask.From.Ordinal == 1 && ask.From.Seq > 0 {
				middle = ask.From
			}
		}
		require.Len(t, seen, 12)
	}

	c.queues(func(now api.Queue) *api.Queue {
		now.Shards = []api.Shard{q.Shards[0], q.Shards[2]}
		return &now
	})
	require.NotNil(t, middle)
	list, next := page(api.Peek{From: middle})
	require.Len(t, list, 2)
	require.EqualValues(t, 2, next.Ordinal)
	list, next = page(api.Peek{From: middle, Back: true})
	require.Len(t, list, 2)
	require.EqualValues(t, 0, next.Ordinal)
	list, next = page(api.Peek{From: &api.Position{Ordinal: 3}})
	require.Empty(t, list)
	require.Nil(t, next)

	r = c.router(c.leader[q.Shards[0].Set]) // the type of the error does not cross the network
	c.before = func(_ api.NodeID, req api.Request) error {
		if req.Shard == q.Shards[0].ID {
			return &api.LostSetError{Refusal: new(api.LostSet).Refusal()}
		}
		return nil
	}
	list, _ = page(api.Peek{From: middle})
	require.Len(t, list, 2, "the page does not need the lost shard")
}

// The pages of one listing can go to different nodes, so a position can name a shard that the node does not know yet.
func TestPeekContinuesAtNodeWithStaleTable(t *testing.T) {
	afterRelocations(t, func(t *testing.T, c *cluster, relocate func()) {
		relocate()
		_, err := c.router(2).Send(t.Context(), "me", "q", bodies("first", "second"), 0)
		require.NoError(t, err)
		var seen []api.Message
		for ask, r := (api.Peek{Max: 1}), c.router(2); ; r = c.router(3) {
			reply, err := frontend.Ask(t.Context(), r, "me", "q", new(ask))
			require.NoError(t, err)
			page, err := api.ReadPayload[api.PeekResult](reply.Payload)
			require.NoError(t, err)
			seen, ask.From = append(seen, reply.Messages...), page.Next
			if page.Next == nil {
				break
			}
		}
		require.Equal(t, []string{"first", "second"}, texts(seen))
	})
}

func TestMergedPageOfLargeMessagesIsBounded(t *testing.T) {
	c, _ := withQueue(t, 4)
	r := c.router(3)
	for range 40 {
		_, err := r.Send(t.Context(), "me", "q", bodies(strings.Repeat("x", 64<<10)), 0)
		require.NoError(t, err)
	}
	var sizes []int
	for ask := (api.Peek{Back: true, Max: api.MaxPeekPage}); sizes == nil || ask.From != nil; {
		reply, err := frontend.Ask(t.Context(), r, "me", "q", new(ask))
		require.NoError(t, err)
		then, err := api.ReadPayload[api.PeekResult](reply.Payload)
		require.NoError(t, err)
		sizes = append(sizes, len(reply.Messages))
		ask.From = then.Next
	}
	require.Equal(t, []int{16, 16, 8}, sizes)
}
