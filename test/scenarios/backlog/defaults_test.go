//go:build integration

package backlog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestOnlyNewQueuesOfSQSTakeTheLargestBacklog(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1)
		_, err := c.CMQ(1).CreateQueue(c.Context(), "existing", client.Settings{MaxMsgHeapNum: new(int64(100_000_000))})
		require.NoError(t, err)
		for name, want := range map[string]int64{"existing": 100_000_000, "new": 1_000_000_000} {
			response, err := c.AWS(1).Call(c.Context(), "sqs", "CreateQueue", "QueueName", name)
			require.NoError(t, err)
			require.False(t, response.Refused(), response)
			require.Equal(t, want, c.Node(1).Meta.Table().Queue(account, name).Attributes.MaxMsgHeapNum, name)
		}
	})
}
