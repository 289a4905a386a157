package queue

import (
	"slices"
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
	received, _ := s.Receive(api.NewestLevel, due, &api.Receive{Max: 1}, nil)
	require.Len(t, received, 1)
	require.Nil(t, s.Delete(Claim{Handle: received[0].Handle}))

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
	const now, count = 1000, 500 // a table with few messages is already in position order, so the test would pass without sorting
	s := New(0, api.ShardAttributes{VisibilityTimeout: time.Minute})
	s.Send(now, 0, count)
	received, _ := s.Receive(api.NewestLevel, now, &api.Receive{Max: count}, nil)
	require.Len(t, received, count)

	var list event.List
	s.ReportTo(&list)
	s.Expire(api.NewestLevel, &command.Expire{Watermarks: []command.LaneWatermarks{{Low: count}}})
	require.Equal(t, []event.Event{{Kind: event.Expired, N: count}}, list.Events)
}

// shardWithDelayedFlights returns a shard with one delayed lane per millisecond, in which all messages are in flight.
func shardWithDelayedFlights(t testing.TB, lanes, perLane int) (*Shard, []Delivery) {
	s := New(0, api.ShardAttributes{Rewind: time.Hour, VisibilityTimeout: time.Hour})
	for i := range lanes {
		s.Send(1000, int64(1+i), perLane)
	}
	s.AdvanceTime(afterDelays)
	received, _ := s.Receive(api.NewestLevel, afterDelays, &api.Receive{Max: lanes * perLane}, nil)
	require.Len(t, received, lanes*perLane)
	return &s, received
}

const afterDelays = 60_000 // a time at which all lanes of shardWithDelayedFlights are due

func BenchmarkExpireManyDelayedLanes(b *testing.B) {
	const lanes, perLane = 4096, 29 // the most lanes in one command, and nearly the default limit of in-flight messages
	for range b.N {
		b.StopTimer()
		s, received := shardWithDelayedFlights(b, lanes, perLane)
		var marks []command.LaneWatermarks
		for lane := range slices.Chunk(received, perLane) {
			marks = append(marks, command.LaneWatermarks{Lane: lane[0].Lane, Low: lane[0].Seq + perLane})
		}
		b.StartTimer()
		s.Expire(api.NewestLevel, &command.Expire{Watermarks: marks})
		require.Zero(b, s.flights.len())
	}
}

// An operation on many lanes uses a sorted list of in-flight messages. An operation on one lane scans the table. Both must give the same state.
func TestManyDelayedLanesInOneOperation(t *testing.T) {
	const lanes, perLane = 3 * maxFlightScans, 5
	run := func(lanesPerOperation int) ([]byte, api.ShardStatus, []event.Event) {
		s, received := shardWithDelayedFlights(t, lanes, perLane)
		var rewinds []command.LaneSeq
		var marks []command.LaneWatermarks
		for lane := range slices.Chunk(received, perLane) {
			require.Nil(t, s.Delete(Claim{Handle: lane[0].Handle}))
			rewinds = append(rewinds, command.LaneSeq{Lane: lane[0].Lane})
			marks = append(marks, command.LaneWatermarks{Lane: lane[0].Lane, Low: lane[2].Seq, Floor: lane[3].Seq})
		}
		settle := func() {
			require.Equal(t, lanesPerOperation > maxFlightScans, s.delayed.sortedFlights != nil, "whether the operation used the sorted list")
			s.Settle()
			require.Nil(t, s.delayed.sortedFlights)
		}
		for part := range slices.Chunk(rewinds, lanesPerOperation) {
			require.Nil(t, s.Rewind(part))
			require.Nil(t, s.delayed.sortedFlights, "a rewind sorts only the messages of its own lanes")
			s.Settle()
		}
		again, _ := s.Receive(api.NewestLevel, afterDelays, &api.Receive{Max: lanes * perLane}, nil)
		require.Len(t, again, lanes, "the rewind restores only the deleted messages")

		var list event.List
		s.ReportTo(&list)
		for part := range slices.Chunk(marks, lanesPerOperation) {
			s.Expire(api.NewestLevel, &command.Expire{Watermarks: part})
			settle()
		}
		require.Len(t, list.Events, lanes, "each lane reports one event for its two expired messages, even though they were delivered out of order")
		require.Equal(t, lanes*(perLane-2), s.flights.len())
		return s.AppendSnapshot(nil), s.Status(afterDelays), list.Events
	}
	wantSnapshot, wantStatus, wantEvents := run(1)
	snapshot, status, events := run(lanes)
	require.Equal(t, wantSnapshot, snapshot)
	require.Equal(t, wantStatus, status)
	require.Equal(t, wantEvents, events)
}
