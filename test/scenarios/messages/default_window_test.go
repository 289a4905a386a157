package messages

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestNewFIFOQueueDeduplicatesUnlessItOptsOut(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, c := t.Context(), nodetest.Start(t, 1)
		sdk := c.CMQ(1)
		for name, row := range map[string]struct {
			client.Settings
			stored int64
		}{
			"usual":   {client.Settings{}, 3},
			"sharded": {client.Settings{Shards: new(2)}, 4}, // each group has its own ids
			"off":     {client.Settings{DedupWindow: new(time.Duration(0))}, 5},
		} {
			row.FIFO = new(true)
			_, err := sdk.CreateQueue(ctx, name, row.Settings)
			require.NoError(t, err)
			err = sdk.Queue(name).SetAttributes(ctx, client.Settings{VisibilityTimeout: new(time.Minute)})
			require.NoError(t, err)
			for _, group := range []string{"ann", "ann", "bob"} {
				callAWS(t, c, "sqs", "SendMessage", "QueueUrl", name, "MessageBody", "pay", "MessageGroupId", group,
					"MessageDeduplicationId", "payment")
			}
			for range 2 {
				callAWS(t, c, "sqs", "SendMessage", "QueueUrl", name, "MessageBody", "no id", "MessageGroupId", "ann")
			}
			at, err := sdk.Queue(name).Attributes(ctx)
			require.NoError(t, err)
			require.EqualValues(t, row.stored, at.ActiveMsgNum, name)
		}
		want := []adminapi.OptOut{{Account: "1", Queue: "off", Shards: 1}}
		require.Equal(t, want, c.Node(1).State(ctx).FIFOWithoutWindow.First)
	})
}
