package route_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func TestSummaryOfDeadLettersCoversAllShards(t *testing.T) {
	c, q := withQueue(t, 3)
	r, ctx := c.router(1), t.Context()
	for i, shard := range q.Shards {
		reply, err := r.Do(ctx, shard.Set, api.Request{Shard: shard.ID, Call: &api.Transfer{
			From: 999, IDs: []api.MsgID{api.MsgID(i + 1)}, Bodies: bodies("x"), Sources: []api.Source{{Queue: 7, Enqueued: time.UnixMilli(1), Cause: api.CauseAge}},
		}})
		require.NoError(t, err)
		require.Nil(t, reply.Err)
	}
	var all api.DeadLetterSummary
	for ask, more := (api.Peek{Dead: new(api.DeadLetterFilter), Summarize: true}), true; more; {
		reply, err := frontend.Ask(ctx, r, "me", "q", new(ask))
		require.NoError(t, err)
		require.Empty(t, reply.Messages)
		page, err := api.ReadPayload[api.PeekResult](reply.Payload)
		require.NoError(t, err)
		all.Add(page.Summary)
		ask.From, more = page.Next, page.Next != nil
	}
	require.Len(t, all.Groups, 1)
	require.Equal(t, api.DeadLetterKey{Source: 7, Cause: api.CauseAge}, all.Groups[0].DeadLetterKey)
	require.EqualValues(t, 3, all.Total())
}
