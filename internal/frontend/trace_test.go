package frontend

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// traceBackend knows one message, which went from a topic to the queue orders, and from there to the queue failed.
type traceBackend struct{ unshared }

func (traceBackend) Trace(context.Context, string, api.MsgID, ...string) (*api.Trace, error) {
	news, orders, failed := api.TraceLocation{Shard: 1, Topic: "news", Subscription: "s"}, api.TraceLocation{Shard: 2, Queue: "orders"}, api.TraceLocation{Shard: 3, Queue: "failed"}
	return &api.Trace{Incomplete: true, Copies: []api.TraceCopy{{At: failed}}, Steps: []api.Step{
		{Kind: api.StepPublished, At: news},
		{Kind: api.StepHandlerFailed, At: orders, Text: "no card"},
		{Kind: api.StepDied, At: orders, Other: failed, Text: "bad card"},
		{Kind: api.StepArrived, At: failed, Other: orders},
	}}, nil
}

func TestTraceShowsOnlyWhatTheCallerMaySee(t *testing.T) {
	const orders = "qcs::cmqqueue:::queueName/uin/*/orders"
	for _, row := range []struct{ action, resource, want string }{
		{"tdmq:*", "*", "true 1 news/s>() orders>(no card) orders>failed(bad card) failed>orders()"},
		{"cmqqueue:TraceMessage", "*", "true 1 orders>() orders>failed() failed>orders()"},
		{"cmqqueue:*", orders, "true 0 orders>(no card) orders>(bad card)"},
		{"cmqqueue:SendMessage", "*", "false 0"},
	} {
		b := NewBackend(traceBackend{})
		caller := newUserCaller(t, fmt.Sprintf(`{"version":"2.0","statement":[{"effect":"allow","action":%q,"resource":%q}]}`, row.action, row.resource))
		all, denied := b.Authorize(caller, TraceMessage, "", "")
		require.Nil(t, denied)
		trace, err := b.Trace(t.Context(), all, 1)
		require.NoError(t, err)
		got := fmt.Sprint(trace.Incomplete, len(trace.Copies))
		for _, s := range trace.Steps {
			got += fmt.Sprintf(" %s>%s(%s)", s.At, s.Other, s.Text)
		}
		require.Equal(t, row.want, got, row.action)
	}
}

// deletedTraceBackend knows one message, whose queue was deleted.
type deletedTraceBackend struct{ unshared }

func (deletedTraceBackend) Trace(context.Context, string, api.MsgID, ...string) (*api.Trace, error) {
	return &api.Trace{Steps: []api.Step{{Kind: api.StepDropped, At: api.TraceLocation{Shard: 1, Deleted: true}}}}, nil
}

func TestTraceOfADeletedQueueNeedsThePermissionOnEveryQueue(t *testing.T) {
	statement := func(effect, action, resource string) string {
		return fmt.Sprintf(`{"effect":%q,"action":%q,"resource":%q}`, effect, action, resource)
	}
	const some = "qcs::cmqqueue:::queueName/uin/*/secret*"
	all := statement("allow", "cmqqueue:*", "*")
	for statements, want := range map[string]int{
		all:                                    1,
		statement("allow", "cmqqueue:*", some): 0,
		all + "," + statement("deny", "cmqqueue:*", some):           0,
		all + "," + statement("deny", "cmqqueue:DeleteQueue", some): 1,
	} {
		b := NewBackend(deletedTraceBackend{})
		target, denied := b.Authorize(newUserCaller(t, `{"version":"2.0","statement":[`+statements+`]}`), TraceMessage, "", "")
		require.Nil(t, denied)
		trace, err := b.Trace(t.Context(), target, 1)
		require.NoError(t, err)
		require.Len(t, trace.Steps, want, statements)
	}
}
