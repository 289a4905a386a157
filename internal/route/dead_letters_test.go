package route_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/route"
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

// A leader of release 0.2.0 would ignore these filters, so a job would take all messages.
func TestDeadLetterFiltersAreRefusedDuringAnUpgrade(t *testing.T) {
	c, _ := withQueue(t, 1)
	c.table = func(t route.Table) route.Table { return belowFeatureGroups{t} }
	for _, filter := range []api.Peek{{Max: 1, IDs: []api.MsgID{1}}, {Max: 1, Dead: new(api.DeadLetterFilter)}} {
		for _, call := range []api.Call{&filter, &api.Job{ID: 1, Spec: &api.JobSpec{Delete: true, Filter: filter}}} {
			_, err := frontend.Ask(t.Context(), c.router(1), "me", "q", call)
			require.ErrorIs(t, err, api.ErrUpgradePending)
		}
	}
	require.Empty(t, c.asked)
}
