package engine

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// fanOut is two sites with queues that receive the messages of one topic.
type fanOut struct {
	*sites
	queues    []api.ShardID
	want      map[api.ShardID][]string // the bodies that each queue holds, in order
	numbers   map[api.ShardID]uint64   // of each queue's next transfer
	published int
	bodyBytes int
	grouped   bool // messages have one of two groups
	delay     time.Duration
}

// newFanOut opens a queue for each mode.
func newFanOut(t *testing.T, modes ...api.SiteMode) *fanOut {
	f := &fanOut{sites: twoSites(t, api.SiteAsync, nil), bodyBytes: 1000}
	f.setRequestBytes(4000)
	f.want = map[api.ShardID][]string{}
	f.numbers = map[api.ShardID]uint64{}
	for _, mode := range modes {
		f.addQueue(mode)
	}
	return f
}

func (f *fanOut) setRequestBytes(n int) {
	f.a.exportBytes = n
	f.a.restart()
	f.flow()
}

func (f *fanOut) addQueue(mode api.SiteMode) api.ShardID {
	id := f.a.openQueue(api.QueueID(100+len(f.queues)), func(a *api.ShardAttributes) {
		a.Site = api.SitePolicy{Mode: mode, Home: 1}
	})
	f.queues = append(f.queues, id)
	f.flow()
	return id
}

func asynchronous(n int) []api.SiteMode { return make([]api.SiteMode, n) }

func (f *fanOut) nextMessage() (body string, attributes api.PackedAttributes) {
	f.published++
	if f.grouped {
		attributes = attributes.WithKeys(api.MessageKeys{GroupID: fmt.Sprint(f.published % 2)})
	}
	return fmt.Sprint(f.published, strings.Repeat(".", f.bodyBytes)), attributes
}

// submitSpread submits n messages, of which each queue gets those that it matches. matches may be nil.
func (f *fanOut) submitSpread(n int, matches func(queue int) bool) {
	call := &api.Spread{Delay: f.delay}
	for range n {
		body, attributes := f.nextMessage()
		call.IDs = append(call.IDs, api.NewMsgID(9, uint64(f.published), 0))
		call.Bodies = append(call.Bodies, []byte(body))
		call.Attributes = append(call.Attributes, attributes)
	}
	for i, id := range f.queues {
		share := api.Share{Shard: id, From: subscriptionNumber(i).Shard(), Base: f.numbers[id], Number: f.numbers[id]}
		for index, body := range call.Bodies {
			if matches == nil || matches(i) {
				share.Indexes = append(share.Indexes, uint16(index))
				f.want[id] = append(f.want[id], string(body))
				f.numbers[id]++
			}
		}
		if len(share.Indexes) > 0 {
			call.Shares = append(call.Shares, share)
		}
	}
	if len(call.Shares) > 0 {
		f.a.submit(api.Request{Call: call})
	}
}

func (f *fanOut) spread(n int) {
	f.submitSpread(n, nil)
	f.a.settle()
}

// submitSend submits a message for one queue only.
func (f *fanOut) submitSend(id api.ShardID) {
	body, attributes := f.nextMessage()
	f.want[id] = append(f.want[id], body)
	send := &api.Send{Bodies: [][]byte{[]byte(body)}, Attributes: []api.PackedAttributes{attributes}}
	f.a.submit(api.Request{Shard: id, Call: send})
}

// requireMirrored promotes the mirrors, and checks their messages.
func (f *fanOut) requireMirrored() {
	f.t.Helper()
	f.pass(time.Second + f.delay)
	f.partition(true)
	f.b.restart()
	for _, id := range f.queues {
		f.requireAscendingPlaces(id)
		promote := &api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18}
		require.Nil(f.t, f.b.do(api.Request{Shard: id, Call: promote}).Err)
		var all []string
		for more := true; more; {
			got := f.b.do(api.Request{Shard: id, Call: &api.Receive{Max: 16}}).Messages
			all = append(all, bodies(got)...)
			more = len(got) > 0
		}
		require.ElementsMatch(f.t, f.want[id], all, "queue %d", id.Queue())
	}
}

// requireAscendingPlaces checks that the mirror has stored the messages of each group in the order of their positions.
func (f *fanOut) requireAscendingPlaces(id api.ShardID) {
	last := map[int64]api.MsgID{}
	f.b.eachRun(id, func(lane int64, r msgindex.Run) {
		if api.IsGroupLane(lane) {
			require.Greater(f.t, api.NewMsgID(1, r.Index, r.Slot), last[lane])
			last[lane] = api.NewMsgID(1, r.Index, r.Slot+r.N-1)
		}
	})
}

// eachRun visits the references of a queue's messages.
func (r *rig) eachRun(id api.ShardID, visit func(lane int64, run msgindex.Run)) {
	for ranges := r.m.Broker().FreezeStored(id).Ranges(); len(ranges) > 0; ranges = ranges[4:] {
		key := msgindex.Key{Shard: ranges[0], Lane: int64(ranges[1])}
		require.NoError(r.t, r.m.refs.Load().Runs(key, ranges[2], ranges[3], func(run msgindex.Run) error {
			visit(key.Lane, run)
			return nil
		}))
	}
}

func TestQueuesShareBodiesOnTheLinkAndAtTheMirror(t *testing.T) {
	f := newFanOut(t, asynchronous(20)...)
	before := f.a.wire.bytes
	for range 5 {
		f.spread(10)
		require.Less(t, f.a.m.ReplicationStats().BufferedBytes, 2*10*f.bodyBytes)
		f.flow()
	}
	require.Equal(t, 50, f.b.storedBodies())
	require.Less(t, f.a.wire.bytes-before, 2*50*f.bodyBytes)
	require.Zero(t, f.a.m.ReplicationStats().BufferedBytes)
	f.requireMirrored()
}

func TestLaggingQueuesShareBodiesDespiteChangesOfTheirOwn(t *testing.T) {
	f := newFanOut(t, asynchronous(4)...)
	f.grouped = true
	f.bodyBytes = 500
	for i := range 8 {
		f.submitSend(f.queues[i%4])
		f.a.settle()
		f.submitSend(f.queues[3-i%4]) // in the entry of the shared messages
		f.spread(2)
	}
	f.flow()
	require.Equal(t, f.published, f.b.storedBodies())
	f.requireMirrored()
}

func TestSynchronousQueuesDoNotWaitForAsynchronousOnesWithTheSameMessages(t *testing.T) {
	f := newFanOut(t, api.SiteAsync, api.SiteWait, api.SiteAsync, api.SiteWait)
	f.spread(3)
	require.Len(t, f.a.wire.waiting, 2)
	f.a.wire.next(false)
	f.a.settle()
	require.Zero(t, f.a.m.ReplicationStats().Behind[api.SyncMode].Messages)
	require.EqualValues(t, 6, f.a.m.ReplicationStats().Behind[api.AsyncMode].Messages)
	f.flow()
	require.Equal(t, 6, f.b.storedBodies(), "one copy for each link mode")
	f.requireMirrored()
}

func TestMirrorStoresOnlyTheSharedMessagesOfItsOwnQueues(t *testing.T) {
	f := newFanOut(t, asynchronous(2)...)
	matched := []bool{true, true, true, false, true, true}
	f.submitSpread(3, func(int) (matches bool) {
		matches, matched = matched[0], matched[1:]
		return matches
	})
	f.a.settle()
	request, err := command.ReadReplicationRequest(f.a.wire.lastSent)
	require.NoError(t, err)
	require.Nil(t, f.b.do(api.Request{Call: &api.Replicate{Batches: request[1:].Encode()}}).Err)
	require.Equal(t, 2, f.b.storedBodies(), "the first queue could be on another set")
	f.requireMirrored()
}

func TestFullMirrorRefusesSharedMessages(t *testing.T) {
	f := newFanOut(t, asynchronous(3)...)
	f.b.m.SetSpace(set.SpaceHard)
	f.spread(2)
	f.pass(2 * time.Second)
	require.Zero(t, f.b.storedBodies())
	require.Equal(t, 3, f.a.m.ReplicationStats().MirrorFull)

	f.b.m.SetSpace(0)
	f.pass(time.Second)
	require.Equal(t, 2, f.b.storedBodies())
	f.requireMirrored()
}

func TestSiteOfLevel9GetsNoSharedBodies(t *testing.T) {
	f := newFanOut(t, asynchronous(3)...)
	f.a.m.cfg.SharedLevel = func() api.SharedLevel { return api.SharedLevel(api.Level9) }
	f.spread(2)
	f.flow()
	require.Equal(t, 6, f.b.storedBodies())
	f.requireMirrored()
}

func TestSetRefusesSharedBodiesUntilItHasTheLevel(t *testing.T) {
	f := newFanOut(t, asynchronous(2)...)
	f.spread(1)
	late := newRigOf(t, 1024, start)
	replicate := api.Request{Call: &api.Replicate{Batches: f.a.wire.lastSent}}
	require.NotNil(t, late.do(replicate).Err)
	late.raise(api.Level10)
	require.Nil(t, late.do(replicate).Err)
}

func TestFanOutReachesTheMirrorsDespiteFaults(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 1))
		f := newFanOut(t, api.SiteAsync, api.SiteAsync, api.SiteAsync, api.SiteDegrade, api.SiteDegrade)
		f.setRequestBytes(100 + rng.IntN(1000))
		f.bodyBytes = 1 + rng.IntN(100)
		f.grouped = seed%2 == 0
		if seed%4 == 1 {
			f.delay = time.Second
		}
		for range 60 {
			switch n := rng.IntN(20); {
			case n < 8:
				f.submitSpread(1+rng.IntN(5), func(int) bool { return rng.IntN(4) > 0 })
			case n < 11:
				f.submitSend(f.queues[rng.IntN(len(f.queues))])
			case n == 11:
				f.a.settle()
				f.a.restart()
			case n == 12:
				f.a.pass(6 * time.Second)
			default:
				f.a.settle()
				for i := rng.IntN(6); i > 0 && len(f.a.wire.waiting) > 0; i-- {
					f.a.wire.next(rng.IntN(8) == 0)
					f.a.pass(100 * time.Millisecond)
				}
			}
		}
		f.pass(time.Second)
		require.Zero(t, f.a.m.ReplicationStats().BufferedBytes, "seed %d", seed)
		for _, id := range f.queues { // some messages were refused
			f.want[id] = nil
			f.a.eachRun(id, func(_ int64, r msgindex.Run) {
				for i := range r.N {
					m := f.a.message(store.Ref{Index: r.Index, Slot: r.Slot + i})
					_, body := command.DecodeProperties(m.Origin, m.Body)
					f.want[id] = append(f.want[id], string(body))
				}
			})
		}
		f.requireMirrored()
	}
}

// seedAfter runs traffic during an outage, after which all queues need seeds.
func (f *fanOut) seedAfter(traffic func()) {
	f.partition(true)
	traffic()
	f.a.settle()
	f.a.restart()
	f.a.wire.down = false
	f.b.wire.down = false
	f.a.pass(time.Second)
}

func TestSeedsOfQueuesShareBodies(t *testing.T) {
	f := newFanOut(t, asynchronous(20)...)
	f.grouped = true
	rng := rand.New(rand.NewPCG(1, 2))
	f.seedAfter(func() {
		for range 20 {
			f.submitSpread(5, func(queue int) bool { return queue == 0 || rng.IntN(2) == 0 })
			f.submitSend(f.queues[rng.IntN(20)])
			f.a.settle()
		}
	})
	before := f.a.wire.bytes
	f.flow()
	require.Equal(t, f.published, f.b.storedBodies())
	require.Less(t, f.a.wire.bytes-before, 3*f.published*f.bodyBytes)
	f.requireMirrored()
}

func TestInterruptedSeedsKeepSharingBodies(t *testing.T) {
	f := newFanOut(t, asynchronous(5)...)
	f.seedAfter(func() { f.spread(100) })
	for i := 1; len(f.a.wire.waiting) > 0; i++ {
		f.a.wire.next(i%15 == 0)
		f.a.pass(300 * time.Millisecond)
	}
	require.Less(t, f.b.storedBodies(), 200, "parts behind a lost one are logged, but refused")
	held := map[store.Ref]bool{}
	for _, id := range f.queues {
		f.b.eachRun(id, func(_ int64, r msgindex.Run) {
			for i := range r.N {
				held[store.Ref{Index: r.Index, Slot: r.Slot + i}] = true
			}
		})
	}
	require.Len(t, held, 100)
	f.requireMirrored()
}

func TestSeedOfASmallQueueDoesNotWaitForOlderBacklogs(t *testing.T) {
	f := newFanOut(t, asynchronous(3)...)
	f.seedAfter(func() {
		f.submitSpread(200, func(queue int) bool { return queue > 0 })
		f.spread(2)
	})
	for f.b.m.Broker().MirrorStatus(f.queues[0]).Position.Messages == 0 {
		f.a.wire.next(false)
		f.a.settle()
	}
	require.Less(t, f.b.storedBodies(), 50)
	f.requireMirrored()
}

func TestDamagedBodyStopsOnlyTheSeedsThatNeedIt(t *testing.T) {
	f := newFanOut(t, asynchronous(2)...)
	f.seedAfter(func() {
		f.spread(2)
		f.submitSpread(1, func(queue int) bool { return queue == 0 })
		f.a.settle()
		f.spread(5)
	})
	var runs []msgindex.Run
	f.a.eachRun(f.queues[0], func(_ int64, r msgindex.Run) { runs = append(runs, r) })
	damaged := store.Ref{Index: runs[1].Index, Slot: runs[1].Slot}
	f.a.lost[damaged] = command.ErrDamaged
	f.flow()
	require.Zero(t, f.b.m.Broker().MirrorStatus(f.queues[0]).Position.Messages)
	require.EqualValues(t, 7, f.b.m.Broker().MirrorStatus(f.queues[1]).Position.Messages)

	delete(f.a.lost, damaged)
	f.pass(2 * time.Second)
	f.requireMirrored()
}
