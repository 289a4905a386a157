package queue

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// A replica that is restored from a snapshot keeps no state for a rewound lane, and so cannot report a second rewind of it.
func TestRewindThatRestoresNothingHasNoEvent(t *testing.T) {
	const sent, due = 1000, 2000
	s := New(0, api.ShardAttributes{Rewind: time.Hour, VisibilityTimeout: time.Minute})
	s.Send(sent, due-sent, 1)
	s.AdvanceTime(due)
	received, _ := s.Receive(api.NewestLevel, due, 1, 0, nil)
	require.Len(t, received, 1)
	require.Nil(t, s.Delete(received[0].Handle))

	rewind := func() []event.Event {
		var list event.List
		s.ReportTo(&list)
		require.Nil(t, s.Rewind([]command.LaneSeq{{Lane: due}}))
		return list.Events
	}
	require.Equal(t, []event.Event{{Kind: event.Rewound, Lane: due, N: 1}}, rewind())
	require.Empty(t, rewind())
}

// The order of the table of in-flight messages differs between replicas, so the events must not depend on it.
func TestInFlightMessagesExpireInOrder(t *testing.T) {
	const now, count = 1000, 500 // the table keeps a few messages in order, so the test needs many
	s := New(0, api.ShardAttributes{VisibilityTimeout: time.Minute})
	s.Send(now, 0, count)
	received, _ := s.Receive(api.NewestLevel, now, count, 0, nil)
	require.Len(t, received, count)

	var list event.List
	s.ReportTo(&list)
	s.Expire([]command.LaneWatermarks{{Low: count}})
	require.Equal(t, []event.Event{{Kind: event.Expired, N: count}}, list.Events)
}
