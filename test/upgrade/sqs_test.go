//go:build integration

package upgrade

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
	"github.com/opencmq/cmq/test/support/cluster"
)

func sqsAt(t *testing.T, n *cluster.Node) *sqsclient.Client {
	transport := new(http.Transport)
	t.Cleanup(transport.CloseIdleConnections)
	return sqsclient.New(sqsclient.Config{
		Name: "the node", Endpoints: []string{"http://" + n.HTTP}, Region: "us-east-1", Transport: transport,
		Credentials: awscredentials.Static(cluster.SecretID, cluster.SecretKey, ""),
	})
}

var (
	sqsTags      = map[string]string{"team": "payments"}
	typedMessage = &sqsclient.Message{Body: "typed", Attributes: sqsclient.Attributes{"b": {DataType: "Binary", BinaryValue: []byte{0, 1}}}}
)

// sqsQueue has a name that only SQS allows.
const sqsQueue = "3rd-queue"

func sendSQS(t *testing.T, c *sqsclient.Client, queue string, m *sqsclient.Message) error {
	results, err := c.Send(t.Context(), queue, []*sqsclient.Message{m})
	return errors.Join(append(results, err)...)
}

// storeSQS creates a queue with settings and tags of SQS, and sends a message with a typed attribute.
func storeSQS(t *testing.T, n *cluster.Node) {
	c := sqsAt(t, n)
	eventually(t, func() error {
		_, err := c.CreateQueue(t.Context(), sqsQueue, map[string]string{"VisibilityTimeout": "0"}, sqsTags)
		if err != nil {
			return err
		}
		return sendSQS(t, c, sqsQueue, typedMessage)
	})
}

// consumeSQS checks the results of storeSQS, and deletes the message, which is never locked.
func consumeSQS(t *testing.T, n *cluster.Node) {
	c, deleted := sqsAt(t, n), false
	eventually(t, func() error {
		tags, err := c.Tags(t.Context(), sqsQueue)
		if err != nil {
			return err
		}
		require.Equal(t, sqsTags, tags)
		messages, err := c.Receive(t.Context(), sqsQueue, 10, time.Second, 0)
		switch {
		case err != nil || len(messages) == 0 && deleted:
			return err
		case len(messages) == 0:
			return errors.New("the message has not come")
		}
		require.Equal(t, typedMessage.Attributes, messages[0].Attributes)
		deleted = true
		results, _ := c.Delete(t.Context(), sqsQueue, messages)
		return errors.Join(append(results, errors.New("the queue was not empty yet"))...)
	})
}
