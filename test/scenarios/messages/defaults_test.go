package messages

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// callAWS makes a request of SQS or SNS that must succeed.
func callAWS(t *testing.T, c *nodetest.Cluster, service, action string, params ...string) map[string]string {
	t.Helper()
	response, err := c.AWS(1).Call(t.Context(), service, action, params...)
	require.NoError(t, err)
	require.False(t, response.Refused(), "%v", response)
	return response
}

func TestEveryProtocolHasTheSameDefaults(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, c := t.Context(), nodetest.Start(t, 1)
		sdk := c.CMQ(1)
		callAWS(t, c, "sqs", "CreateQueue", "QueueName", "aws")
		callAWS(t, c, "sns", "CreateTopic", "Name", "aws")
		_, err := sdk.CreateQueue(ctx, "sdk", client.Settings{})
		require.NoError(t, err)
		_, err = sdk.CreateTopic(ctx, "sdk", client.TopicSettings{})
		require.NoError(t, err)
		_, err = sdk.CreateQueue(ctx, "given", client.Settings{MaxMsgSize: new(65536), MaxMsgHeapNum: new(int64(1e8))})
		require.NoError(t, err)
		_, err = sdk.CreateTopic(ctx, "given", client.TopicSettings{MaxMsgSize: 65536, MsgRetention: 24 * time.Hour})
		require.NoError(t, err)

		safe := []any{1 << 20, int64(1e9), 256 << 10, 96 * time.Hour}
		given := []any{65536, int64(1e8), 65536, 24 * time.Hour}
		for name, want := range map[string][]any{"aws": safe, "sdk": safe, "given": given} {
			q, err := sdk.Queue(name).Attributes(ctx)
			require.NoError(t, err)
			topic, err := sdk.Topic(name).Attributes(ctx)
			require.NoError(t, err)
			require.Equal(t, want, []any{q.MaxMsgSize, q.MaxMsgHeapNum, topic.MaxMsgSize, topic.MsgRetention}, name)
		}
	})
}
