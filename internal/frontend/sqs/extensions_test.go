package sqs

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// lagging is a node whose copy of the metadata lacks the setting sqsExtensions. It counts its queries of the leader.
type lagging struct {
	frontend.Unguarded
	queries atomic.Int64
}

func (l *lagging) KnownQueue(owner, name string) *api.Queue {
	q := *l.Unguarded.KnownQueue(owner, name)
	q.Attributes.SQSExtensions = false
	return &q
}

func (l *lagging) FindQueue(ctx context.Context, owner, name string) (*api.Queue, error) {
	l.queries.Add(1)
	return l.Unguarded.FindQueue(ctx, owner, name)
}

func TestExtensionsWorkAtANodeWhoseMetadataLags(t *testing.T) {
	node := new(lagging)
	r := newRigWithBackend(t, func(*api.Limits) {}, func(backend frontend.Unguarded) frontend.Unguarded {
		node.Unguarded = backend
		return node
	})
	settings := api.QueueSettings{SQSExtensions: new(true), DedupWindowSeconds: new(int64(60))}
	_, err := r.fake.SetQueueAttributes(t.Context(), "1", "q", settings)
	require.NoError(t, err)
	node.queries.Store(0)

	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a","DelaySeconds":900}`)
	require.Zero(t, node.queries.Load(), "a send that SQS accepts does not wait for the metadata")
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a","DelaySeconds":901}`)
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a","MessageDeduplicationId":"d"}`)
	require.Equal(t, "a b", outcomes(t, r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[
		{"Id":"a","MessageBody":"a","DelaySeconds":901},{"Id":"b","MessageBody":"b","MessageDeduplicationId":"e"}]}`)))
	require.EqualValues(t, 3, node.queries.Load(), "one for each request")
	r.set("q", "DelaySeconds", "901")
}
