package globalmeta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

func TestChainOfDeadLetterQueuesIsAdoptedFromItsEnd(t *testing.T) {
	var list []meta.GlobalRecord
	for _, link := range [][2]api.QueueID{{4, 1}, {1, 3}, {3, 2}, {2, 0}} {
		q := &api.Queue{ID: link[0]}
		q.Attributes.DeadLetter.Queue = link[1]
		list = append(list, meta.GlobalRecord{Value: q})
	}
	var order []api.QueueID
	for _, x := range deadLetterQueuesFirst(list) {
		order = append(order, x.ID())
	}
	require.Equal(t, []api.QueueID{2, 3, 1, 4}, order)
}
