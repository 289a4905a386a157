package queue

import (
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/test/support/tier"
)

func TestFailedSetAgreesWithAnArray(t *testing.T) {
	const lanes, positions = 3, 600
	random, set, want := rand.New(rand.NewPCG(1, 2)), newFailedSet(), make([]api.Removal, lanes*positions)
	paint := func(list []api.Removal, r failedRun) {
		for i := range r.n {
			list[uint64(r.lane)*positions+r.seq+i] = r.reason
		}
	}
	for range 2000 {
		r := failedRun{lane: random.Int64N(lanes), seq: random.Uint64N(300), n: 1 + random.Uint64N(300)>>random.IntN(6)}
		if set.n == 0 || random.IntN(3) > 0 {
			r.reason = api.DiscardUndeliverable + api.Removal(random.IntN(3))
			set.add(r)
		} else {
			set.remove(r.run)
		}
		paint(want, r)
		from := command.LaneSeq{Lane: random.Int64N(lanes), Seq: random.Uint64N(positions)}
		at := int(from.Lane)*positions + int(from.Seq)
		above, below := make([]api.Removal, len(want)), make([]api.Removal, len(want))
		for r := range set.ascend(from) {
			paint(above, r)
		}
		for r := range set.descend(from) {
			paint(below, r)
		}
		require.True(t, slices.Equal(append(make([]api.Removal, at), want[at:]...), above))
		require.True(t, slices.Equal(slices.Concat(want[:at+1], make([]api.Removal, len(want)-at-1)), below))
		require.Equal(t, want[at] != 0, set.has(from))
		reader := codec.NewReader(set.append(nil))
		require.Equal(t, set.n, readFailedSet(&reader).n)
		require.Equal(t, set.n == 0, reader.Bad(), "the reader checks the invariant")
	}
}

func TestAMillionFailedMessagesNeedNoMemoryEach(t *testing.T) {
	messages := int64(tier.Size(200_000, 1_000_000))
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for name, test := range map[string]struct{ percentFailing, maxBytes int64 }{"outage": {100, 100_000}, "scattered": {80, 2 * messages}} {
		attributes := api.ShardAttributes{VisibilityTimeout: time.Minute, MsgRetention: time.Hour}
		s, random, before := New(0, attributes), rand.New(rand.NewPCG(3, 4)), heap()
		s.RecordAges()
		now := int64(0)
		for s.Failed() < messages {
			now += 100
			s.AdvanceTime(now)
			s.Arrive(0, 100)
			deliveries, _ := s.Receive(api.NewestLevel, now, &api.Receive{Max: 100}, nil)
			for _, d := range deliveries {
				if random.Int64N(100) < test.percentFailing {
					s.FailDelivery(d.Handle, &command.Fail{Reason: api.DiscardUndeliverable})
				} else {
					s.Delete(Claim{Handle: d.Handle})
				}
			}
		}
		used := heap() - before
		t.Logf("%s: %d bytes of heap, %d bytes of snapshot", name, used, len(s.AppendSnapshot(nil)))
		require.Less(t, used, test.maxBytes, name)

		_, next := s.ChangeFailed(&api.ChangeFailed{Action: api.RedriveFailed}, false)
		require.EqualValues(t, api.MaxFailedPerChange, s.Ready(now))
		require.Less(t, s.ages.weight(), restartsPerRetention, "a redrive needs no record for each message")
		require.Equal(t, s.failed.first(0), next.Seq)
		expire := &command.Expire{Watermarks: []command.LaneWatermarks{{Low: math.MaxUint64}}, FailedBefore: math.MaxInt64}
		s.Expire(api.NewestLevel, expire)
		require.EqualValues(t, api.MaxFailedPerChange, s.Failed(), "the redriven messages fail again")
		s.Expire(api.NewestLevel, expire)
		require.Zero(t, s.Backlog())
	}
}

func TestABacklogFailsInOneStep(t *testing.T) {
	const messages = 1 << 40 // the test would never end if it took a step for each word
	s := New(0, api.ShardAttributes{VisibilityTimeout: time.Minute, MsgRetention: time.Hour})
	s.Arrive(0, messages)
	s.Receive(api.NewestLevel, 1, &api.Receive{Max: 1}, nil)
	expire := &command.Expire{Watermarks: []command.LaneWatermarks{{Low: messages}}, RecordAges: true, FailedBefore: 1}
	s.Expire(api.NewestLevel, expire)
	require.EqualValues(t, messages, s.Failed())
	expire.FailedBefore = math.MaxInt64
	s.Expire(api.NewestLevel, expire)
	require.Zero(t, s.Backlog())
}
