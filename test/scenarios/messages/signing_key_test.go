package messages

import (
	"context"
	"crypto/rsa"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// slowKeys makes the generation of a key outlast the timeout of a request, as on a busy machine.
func slowKeys(generated *atomic.Int32) nodetest.Option {
	return func(o *node.Options) {
		generate := o.TestServer.GenerateKey
		o.TestServer.GenerateKey = func(bits int) (*rsa.PrivateKey, error) {
			generated.Add(1)
			<-time.After(15 * time.Second) // in virtual time
			return generate(bits)
		}
	}
}

func TestFirstSubscribeSucceedsWhenKeyGenerationIsSlow(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		var generated atomic.Int32
		aws := nodetest.Start(t, 1, slowKeys(&generated)).AWS(1)
		call := func(service, action string, params ...string) {
			response, err := aws.Call(t.Context(), service, action, params...)
			require.NoError(t, err)
			require.False(t, response.Refused(), "%s: %v", action, response)
		}
		call("sns", "CreateTopic", "Name", "events")
		for _, queue := range []string{"orders", "audit"} {
			call("sqs", "CreateQueue", "QueueName", queue)
			call("sns", "Subscribe", "TopicArn", awsclient.ARN("sns", "events"),
				"Protocol", "sqs", "Endpoint", awsclient.ARN("sqs", queue))
		}
		require.EqualValues(t, 1, generated.Load())
	})
}

func TestRetryUsesTheKeyThatWasGeneratedTooLate(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		var generated atomic.Int32
		router := nodetest.Start(t, 1, slowKeys(&generated)).Node(1).Router
		attempt := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err := router.SigningKey(ctx)
			return err
		}
		require.Error(t, attempt())
		require.NoError(t, attempt())
		require.EqualValues(t, 1, generated.Load())
	})
}

func TestDiscardedSigningKeyIsNotUsedAgain(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		n := nodetest.Start(t, 1).Node(1)
		first, err := n.Router.SigningKey(t.Context())
		require.NoError(t, err)
		stored := n.Meta.Table().SigningKey().PrivateKey
		require.NoError(t, n.Meta.Change(t.Context(), &meta.DiscardSigningKey{PrivateKey: stored}))
		second, err := n.Router.SigningKey(t.Context())
		require.NoError(t, err)
		require.NotEqual(t, first.PrivateKey, second.PrivateKey)
	})
}
