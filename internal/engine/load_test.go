package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// loadsNow returns the message counts and traffic of all queues on the set.
func (r *rig) loadsNow() map[api.ShardID]api.Load {
	all := map[api.ShardID]api.Load{}
	api.ReadLoads(r.do(api.Request{Call: &api.ListLoads{}}).Loads, func(id api.ShardID, l *api.Load) { all[id] = *l })
	return all
}

func TestLoads(t *testing.T) {
	r := newRig(t)
	require.Empty(t, r.loadsNow())
	r.open(func(a *api.ShardAttributes) { a.VisibilityTimeout = time.Minute })
	require.Equal(t, map[api.ShardID]api.Load{testShard: {}}, r.loadsNow())

	r.send("a", "b", "c")
	r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("later")}, Delay: 2 * time.Second}})
	r.pass(time.Second)
	got := r.receive(2)
	r.delete(got[0].Handle, 5)
	all := api.Flow{Arrived: 4, Received: 2, Deleted: 1, FirstReceived: 2, Waited: 2000}
	tally := api.Tally{Removed: api.RemovalCounts{api.RemovalDeleted: 1}}
	require.Equal(t, api.Load{Active: 1, Inactive: 1, Delayed: 1, Oldest: 1000, Recent: all, All: all, Tally: tally}, r.loadsNow()[testShard])

	r.pass(2 * time.Second)
	r.receive(2)
	empty, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: time.Second}})
	r.receive(1)
	r.pass(time.Second)
	require.Equal(t, 1, empty.n)
	all = api.Flow{Arrived: 4, Received: 4, Deleted: 1, Empty: 2, FirstReceived: 4, Waited: 2000 + 3000 + 1000}
	require.Equal(t, all, r.loadsNow()[testShard].All, "a delayed message waits from when it is due")
	require.EqualValues(t, 2, r.m.Stats().Empty.Load())

	r.pass(11 * time.Second) // half of a span was over
	half := r.loadsNow()[testShard]
	require.Equal(t, all, half.All)
	require.Equal(t, api.Flow{Arrived: 2, Received: 2, Empty: 1, FirstReceived: 2, Waited: 3000}, half.Recent)
	r.pass(api.LoadSpan)
	require.Zero(t, r.loadsNow()[testShard].Recent)

	r.m.Follow()
	r.m.Lead(r.term)
	require.Equal(t, api.Load{Inactive: 3, Oldest: 25_000}, r.loadsNow()[testShard], "what a queue holds is known to every leader")
}

func TestLoadsOfChangedAndOfNonEmptyShards(t *testing.T) {
	r := newRig(t)
	r.stopKeepalive() // a keepalive entry would touch the shard
	r.open(nil)
	list := func(call api.ListLoads) map[api.ShardID]int64 {
		active := map[api.ShardID]int64{}
		api.ReadLoads(r.do(api.Request{Call: &call}).Loads, func(id api.ShardID, l *api.Load) { active[id] = l.Active })
		return active
	}
	changed, nonEmpty := api.ListLoads{Changed: true}, api.ListLoads{NonEmpty: true}
	with := func(active int64) map[api.ShardID]int64 { return map[api.ShardID]int64{testShard: active} }
	require.Equal(t, with(0), list(changed), "it is new")
	require.Empty(t, list(changed))
	require.Empty(t, list(nonEmpty))
	require.Equal(t, with(0), list(api.ListLoads{Shards: []api.ShardID{testShard, testShard + 256}}))
	require.Empty(t, list(api.ListLoads{Shards: []api.ShardID{testShard + 256}}))

	r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("later")}, Delay: time.Minute}})
	require.Equal(t, with(0), list(changed))
	r.pass(59 * time.Second)
	require.Empty(t, list(changed), "a message that only waits is no change")
	require.Equal(t, with(0), list(nonEmpty))
	r.pass(2 * time.Second)
	require.Equal(t, with(1), list(changed), "it has become due without an entry")

	r.delete(r.receive(1)[0].Handle)
	require.Equal(t, with(0), list(changed))
	require.Equal(t, with(0), list(nonEmpty), "it has recent traffic")
	r.pass(2 * api.LoadSpan)
	require.Equal(t, with(0), list(changed))
	require.Equal(t, with(0), list(nonEmpty), "a scrape must still find its counters")
	r.pass(emptyListedFor * time.Millisecond)
	require.Empty(t, list(nonEmpty))

	r.send("a")
	require.Equal(t, with(1), list(changed))
	r.do(api.Request{Call: &api.DropShard{}})
	require.Equal(t, with(0), list(changed), "the caller must forget it")
	require.Empty(t, list(changed))
}

func TestRecentLoadsListAChangeForTheirWholeSpan(t *testing.T) {
	for phase := time.Duration(0); phase < api.RecentLoadsSpan; phase += 7 * time.Second {
		r := newRig(t)
		r.stopKeepalive() // a keepalive entry would touch the shard
		r.open(nil)
		listedFor := func(d time.Duration) (seconds int) {
			for range d / time.Second {
				r.do(api.Request{Call: &api.ListLoads{Changed: true}})
				r.pass(time.Second)
				api.ReadLoads(r.do(api.Request{Call: &api.ListLoads{Recent: true}}).Loads, func(api.ShardID, *api.Load) { seconds++ })
			}
			return seconds
		}
		listedFor(3*api.RecentLoadsSpan + phase)
		r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("later")}, Delay: 2 * time.Minute}})
		for _, change := range []string{"it was sent", "it has become due"} {
			require.EqualValues(t, api.RecentLoadsSpan/time.Second, listedFor(api.RecentLoadsSpan), change)
			listedFor(api.RecentLoadsSpan + time.Second)
			require.Zero(t, listedFor(2*time.Minute-2*api.RecentLoadsSpan-2*time.Second), "long after %s", change)
			r.pass(time.Second)
		}
		r.do(api.Request{Call: &api.DropShard{}})
		require.EqualValues(t, api.RecentLoadsSpan/time.Second, listedFor(api.RecentLoadsSpan), "it has left the set")
		api.ReadLoads(r.do(api.Request{Call: &api.ListLoads{Recent: true}}).Loads, func(_ api.ShardID, l *api.Load) { require.Equal(t, api.DepartedLoad, *l) })
	}
}

func TestChangedShardIsListedWithItsCurrentOldestMessage(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.VisibilityTimeout = time.Hour })
	r.send("old")
	old := r.receive(1)[0]
	r.pass(time.Minute)
	for range locksPerRefreshMilli/16 + 1 {
		r.send(numbered(16)...)
		r.receive(16)
	}
	r.pass(time.Minute)
	require.EqualValues(t, 120_000, r.loadsNow()[testShard].Oldest)

	r.delete(old.Handle)
	var oldest int64
	api.ReadLoads(r.do(api.Request{Call: &api.ListLoads{Changed: true}}).Loads, func(_ api.ShardID, l *api.Load) { oldest = l.Oldest })
	require.EqualValues(t, 60_000, oldest, "the sampler keeps this age until the next change")
}
