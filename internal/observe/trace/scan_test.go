package trace

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

func TestScanGivesEachEventOnceFromFilesAndMemory(t *testing.T) {
	r := newReplica()
	r.text = 20
	r.run(9000, 3000)
	r.apply(9500)
	for _, from := range []uint64{0, 1, 2999, 3000, 4321, 9400} {
		next := from + 1
		for after, more := from, true; more; more = after != 0 {
			var events []event.Timed
			events, after = r.Scan(128, 0, Span{after, r.applied})
			for _, e := range events {
				if e.Kind == event.Sent {
					require.Equal(t, api.NewMsgID(1, next, 0), e.ID)
					next++
				}
			}
		}
		require.Equal(t, r.applied+1, next)
	}
	ids := []api.MsgID{api.NewMsgID(1, 9499, 0), api.NewMsgID(1, 7, 1), api.NewMsgID(1, 4000, 0)}
	require.Equal(t, []*api.Position{{Seq: 9499}, nil, {Seq: 4000}}, r.Positions(128, ids))
	require.Equal(t, make([]*api.Position, 3), r.Positions(256, ids))
}
