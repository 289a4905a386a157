package messages

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestNewSQSQueueReportsEncryptionIfAllNodesEncrypt(t *testing.T) {
	const managed = "SqsManagedSseEnabled"
	nodetest.Run(t, func(t *testing.T) {
		keys := fixture.NewRingFile(t, secret.New()).Ring
		c := nodetest.Start(t, 3)
		c.AwaitNewestLevel()
		encrypt := func(id api.NodeID) {
			c.Stop(id)
			c.Restart(id, func(o *node.Options) {
				o.Storage.Keys = keys
				o.SharedSettings = func() []drift.Setting { return []drift.Setting{{Name: drift.StorageEncryption, Value: "on"}} }
			})
			c.AwaitReady()
		}
		create := func(name string, attributes awsclient.Attributes) string {
			r, err := c.AWS(1).Call(c.Context(), "sqs", "CreateQueue", attributes.ForSQS("QueueName", name)...)
			require.NoError(t, err)
			require.False(t, r.Refused(), fmt.Sprint(r))
			r, err = c.AWS(2).Call(c.Context(), "sqs", "GetQueueAttributes", "QueueUrl", name, "AttributeName.1", managed)
			require.NoError(t, err)
			return r["Attribute."+managed]
		}
		encrypt(1)
		encrypt(2)
		require.Equal(t, "false", create("early", nil))
		encrypt(3)
		require.Equal(t, "false", create("early", nil), "an existing queue does not change")
		require.Equal(t, "true", create("new", nil))
		require.Equal(t, "true", create("new.fifo", awsclient.Attributes{"FifoQueue": "true", "KmsMasterKeyId": ""}))
		require.Equal(t, "false", create("declined", awsclient.Attributes{managed: "false"}))
		require.Equal(t, "false", create("kms", awsclient.Attributes{"KmsMasterKeyId": "alias/k"}))
		c.Stop(3)
		require.Equal(t, "true", create("during-outage", nil))
	})
}
