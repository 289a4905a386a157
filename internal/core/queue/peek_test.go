package queue

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

func TestPagesOfPreparedMessagesBeginAtTheirPosition(t *testing.T) {
	const now, first, count, page = 1000, 5000, 95, 10
	var attributes api.ShardAttributes
	attributes.Transaction.On = true
	s := New(0, attributes)
	s.Send(now, 0, 1)
	require.Nil(t, s.Prepare(now, first, make([]uint32, count), 0, api.Origin{}))

	for _, back := range []bool{false, true} {
		var want, got []command.LaneSeq
		for i := range uint64(count) {
			want = append(want, command.LaneSeq{Lane: PreparedLane, Seq: first + i})
		}
		if back {
			slices.Reverse(want)
		}
		want = slices.Insert(want, 0, command.LaneSeq{}) // the ready message

		var from *command.LaneSeq
		for more := true; more; more = from != nil {
			view, visits := s.View(now, api.StateAll, from, back), 0
			view.listed(func(ViewRun) { visits++ })
			view.nextPrepared(page, func(ViewRun) { visits++ })
			require.LessOrEqual(t, visits, page)

			runs, next := view.Messages(page)
			for _, run := range runs {
				got = append(got, run.LaneSeq)
			}
			from = next
		}
		require.Equal(t, want, got)
	}
}
