package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/set"
)

// appendItem has n entries of 10 kB. The term of each entry equals its index.
func appendItem(id api.SetID, after, n uint64) item {
	m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), Index: &after, LogTerm: &after}
	for i := after + 1; i <= after+n; i++ {
		m.Entries = append(m.Entries, &raftpb.Entry{Index: new(i), Term: new(i), Data: make([]byte, 10_000)})
	}
	return item{typ: typeMessage, set: id, msg: set.Message{Raft: m}}
}

func TestFlowsShareAFullBulkConnection(t *testing.T) {
	b := bulkOrder{turns: map[bulkFlow]int64{}}
	waiting := []item{appendItem(1, 0, 30), appendItem(1, 30, 100)}
	for range 100 {
		waiting = append(waiting, item{set: 1, msg: set.Message{Response: &fetch.Response{Data: make([]byte, 10_000)}}})
	}
	var chosen []item
	for range 100 {
		chosen, waiting = b.choose(chosen, waiting, 5000)
	}
	var last uint64
	for _, it := range chosen {
		if m := it.msg.Raft; m != nil {
			require.Equal(t, []uint64{last, last, last + 1}, []uint64{m.GetIndex(), m.GetLogTerm(), m.Entries[0].GetIndex()})
			last += uint64(len(m.Entries))
		}
	}
	require.InDelta(t, 80, last, 1, "the copy gets a fifth")

	chosen, _ = b.choose(nil, append(waiting, appendItem(0, 0, 1)), 5000)
	require.Zero(t, chosen[0].set)
}

func TestQueuedAppendsAreDroppedWhenTheLeaderGoesBack(t *testing.T) {
	items := []item{appendItem(1, 0, 2), appendItem(1, 4, 2), appendItem(2, 9, 1), appendItem(1, 6, 2), appendItem(1, 2, 0)}
	want := []item{items[0], items[2], items[4]}
	require.Equal(t, want, withoutSuperseded(items))
}

func TestBulkWindowFillsTheLinkAndLittleMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &bulkWindow{size: initialWindow}
		var returns []time.Time // of the marks in flight
		var busyUntil time.Time
		for _, link := range []struct {
			rate      float64
			roundTrip time.Duration
		}{{25e6, time.Millisecond}, {250e3, time.Millisecond}, {1e6, 2 * time.Second}} {
			const frame = 10_000
			for end := time.Now().Add(time.Minute); time.Now().Before(end); returns = returns[1:] {
				for w.room() > 0 {
					busyUntil = time.Now().Add(max(time.Until(busyUntil), 0))
					before, after := w.add(frame)
					if before {
						returns = append(returns, busyUntil.Add(link.roundTrip))
					}
					busyUntil = busyUntil.Add(time.Duration(frame / link.rate * float64(time.Second)))
					if after {
						returns = append(returns, busyUntil.Add(link.roundTrip))
					}
				}
				<-time.After(time.Until(returns[0]))
				w.markReturned(new(saturation))
			}
			require.InEpsilon(t, link.rate*(2*link.roundTrip+maxSocketWait).Seconds(), w.size, 0.3, "%v", link)
		}
	})
}

// A mark that is sent when a large frame has almost arrived returns quickly, although the link is narrow.
func TestSmallFrameBehindALargeOneDoesNotEnlargeTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate, large = 100_000, 60_000
		w := &bulkWindow{size: initialWindow}
		w.add(large)
		w.markReturned(new(saturation)) // the round trip
		<-time.After(large*time.Second/rate - 20*time.Millisecond)
		w.add(minWindow)
		<-time.After(20 * time.Millisecond)
		w.markReturned(new(saturation))
		<-time.After(minWindow * time.Second / rate)
		w.markReturned(new(saturation))
		require.InEpsilon(t, rate*maxSocketWait.Seconds(), w.estimate(), 0.01)

		<-time.After(time.Second)
		w.add(large)
		w.markReturned(new(saturation))
		<-time.After(2 * large * time.Second / rate)
		require.InEpsilon(t, rate/2*maxSocketWait.Seconds(), w.estimate(), 0.01, "an overdue mark counts, and idle time does not")
	})
}

func TestRetransmittedMarksDoNotEnlargeTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate, frame, retransmission = 100_000, 60_000, 400 * time.Millisecond
		w := &bulkWindow{size: initialWindow}
		for _, delay := range []time.Duration{0, retransmission, retransmission, 0} {
			probed, _ := w.add(frame)
			require.True(t, probed)
			<-time.After(delay)
			w.markReturned(new(saturation))
			<-time.After(frame*time.Second/rate - delay)
			w.markReturned(new(saturation))
			require.InEpsilon(t, rate*maxSocketWait.Seconds(), w.estimate(), 0.01)
		}
	})
}
