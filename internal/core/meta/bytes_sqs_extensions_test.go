package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytesOfSQSExtensions(t *testing.T) {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{api.Level9}, start).Err)
	create := &CreateQueue{Owner: owner, Name: "q", Shards: 1, Settings: api.QueueSettings{SQSExtensions: new(true)}}
	require.Nil(t, s.Apply(create, start).Err)
	q := s.Table().Queue(owner, "q")
	golden.Bytes(t, "command CreateQueue of the controller with SQS extensions", commandVersion, Encode(create))
	golden.Bytes(t, "queue with SQS extensions", queueVersion, EncodeQueue(q))
}
