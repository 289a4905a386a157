package sqs

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestTooManyQueues(t *testing.T) {
	r := newRig(t)
	for i := range api.DefaultLimits().QueuesPerOwner - 1 {
		_, err := r.fake.CreateQueue(t.Context(), "1", fmt.Sprint("q", i), api.QueueSettings{})
		require.NoError(t, err)
	}
	r.fails("403 OverLimit", "CreateQueue", `{"QueueName":"extra"}`)
	r.ok("CreateQueue", `{"QueueName":"q"}`) // the queue exists, so the limit does not apply
}

func TestListWithoutMaxResultsEndsAfterAThousandQueues(t *testing.T) {
	r := newRigWithLimits(t, func(l *api.Limits) { l.QueuesPerOwner = 2000 })
	for i := range 1000 {
		_, err := r.fake.CreateQueue(t.Context(), "1", fmt.Sprint("q", i), api.QueueSettings{})
		require.NoError(t, err)
	}
	list := parse[map[string][]string](t, r.ok("ListQueues", "{}"))
	require.Len(t, list["QueueUrls"], 1000)
	require.NotContains(t, list, "NextToken")
}
