package engine

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// peek returns at most the given number of messages.
func (r *rig) peek(ask api.Peek, maxItems int) ([]api.Message, api.PeekResult) {
	ask.Max = maxItems
	reply := r.do(api.Request{Call: &ask})
	require.Nil(r.t, reply.Err)
	then, err := api.ReadPayload[api.PeekResult](reply.Payload)
	require.NoError(r.t, err)
	require.Len(r.t, then.Messages, len(reply.Messages))
	return reply.Messages, then
}

// seen peeks at all matching messages, two at a time, and returns them as "state body".
func (r *rig) seen(ask api.Peek) (list []string) {
	for {
		page, then := r.peek(ask, 2)
		for i := range page {
			list = append(list, string(then.Messages[i].State)+" "+string(page[i].Body))
		}
		ask.From = then.Next
		if ask.From == nil {
			return list
		}
	}
}

// A peek writes no log entry, locks nothing and changes no counter.
func TestPeekChangesNothing(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	ids := r.send("a", "b", "c")
	require.Nil(t, r.sendDelayed(time.Minute, "later"))
	received := r.receive(1)[0]
	entries := r.index
	seen, then := r.peek(api.Peek{}, 1)
	require.Equal(t, []api.Message{{ID: ids[1], Body: []byte("b"), Enqueued: time.UnixMilli(start)}}, seen)
	seen, then = r.peek(api.Peek{From: then.Next}, 1)
	require.Equal(t, []string{"c"}, bodies(seen))
	require.Nil(t, then.Next)
	require.Equal(t, entries, r.index)

	r.now += time.Minute.Milliseconds() // the lock has expired, and no entry records that yet
	seen, then = r.peek(api.Peek{}, 100)
	require.Equal(t, []string{"a", "b", "c", "later"}, bodies(seen))
	require.Nil(t, then.Next)
	require.Equal(t, []any{1, received.FirstDequeue}, []any{seen[0].DequeueCount, seen[0].FirstDequeue})
	require.Equal(t, entries, r.index)
	require.Equal(t, 2, r.receive(1)[0].DequeueCount)
}

// A peek shows for each message when it can be received, why it was dead-lettered, and how often it was received.
func TestPeekAtEveryState(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) {
		a.Rewind = time.Hour
		a.Transaction = api.TransactionPolicy{On: true, FirstQueryInterval: time.Hour, MaxQueryCount: 1}
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 1}
	})
	r.send("dies", "deleted", "locked", "ready", "ready too")
	r.receive(1)
	r.now += 10_000
	r.delete(r.receive(1)[0].Handle)
	r.now += 20_000 // the first lock ends
	locked := r.receive(1)[0]
	require.Nil(t, r.sendDelayed(time.Minute, "later"))
	require.Nil(t, r.do(api.Request{Call: &api.Prepare{Bodies: [][]byte{[]byte("undecided")}}}).Err)
	entries := r.index

	all := []string{"dead dies", "deleted deleted", "locked locked", "ready ready", "ready ready too", "delayed later", "prepared undecided"}
	require.Equal(t, all, r.seen(api.Peek{State: api.StateAll}))
	require.Equal(t, []string{"delayed later", "ready ready too", "ready ready", "locked locked", "deleted deleted", "dead dies", "prepared undecided"},
		r.seen(api.Peek{State: api.StateAll, Back: true}))
	for _, state := range []api.State{api.StateReady, api.StateLocked, api.StateDelayed, api.StateDead, api.StateDeleted, api.StatePrepared} {
		want := slices.DeleteFunc(slices.Clone(all), func(one string) bool { return !strings.HasPrefix(one, string(state)+" ") })
		require.Equal(t, want, r.seen(api.Peek{State: state}))
	}
	seen, then := r.peek(api.Peek{State: api.StateAll}, 16)
	require.Equal(t, []any{api.CauseReceives, 1}, []any{then.Messages[0].Cause, seen[0].DequeueCount})
	require.Equal(t, []any{locked.NextVisible, 1, api.Handle(0)}, []any{seen[2].NextVisible, seen[2].DequeueCount, seen[2].Handle})
	require.Equal(t, r.now+60_000, seen[5].NextVisible.UnixMilli())
	require.Equal(t, r.now, seen[6].Enqueued.UnixMilli())
	for i := range seen {
		one, single := r.peek(api.Peek{ID: seen[i].ID}, 16)
		require.Equal(t, seen[i:i+1], one)
		require.Equal(t, then.Messages[i:i+1], single.Messages)
		again, _ := r.peek(api.Peek{State: api.StateAll, From: &then.Messages[i].At}, 1)
		require.Equal(t, one, again)
	}
	require.Equal(t, entries, r.index)
	require.Equal(t, api.ErrParameters, r.do(api.Request{Call: &api.Peek{Max: 1, State: "lost"}}).Err)
}

// A time filter finds its messages through the references, both in short and in long runs.
func TestPeekByTime(t *testing.T) {
	for _, n := range []int{1, 2 * readBatchMessages} {
		r := newRig(t)
		r.open(nil)
		for i := range 5 {
			r.now = start + int64(i)*1000
			r.send(slices.Repeat([]string{fmt.Sprint(i)}, n)...)
		}
		for _, c := range []struct {
			ask  api.Peek
			want string
		}{
			{api.Peek{Since: start + 1001}, "2"}, {api.Peek{Since: start + 3000, Until: start + 3001}, "3"}, {api.Peek{Until: start + 1000}, "0"},
			{api.Peek{Until: start + 3000, Back: true}, "2"}, {api.Peek{Since: start + 2000, Back: true}, "4"}, {api.Peek{Since: start + 4001}, ""},
		} {
			seen, then := r.peek(c.ask, 1)
			require.Equal(t, c.want, strings.Join(bodies(seen), " "), "%+v", c.ask)
			require.LessOrEqual(t, then.Searched, 5)
		}
	}
}

func TestOnlySearchesWaitForAProcessor(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	searched := 0
	r.m.cfg.RunSearch = func(bytes int, match func()) {
		searched += bytes
		match()
	}
	ids := r.send("apple", "pear")
	require.Len(t, r.seen(api.Peek{}), 2)
	require.Len(t, r.seen(api.Peek{ID: ids[0]}), 1)
	require.Zero(t, searched)
	require.Equal(t, []string{"ready pear"}, r.seen(api.Peek{Word: []byte("pear")}))
	require.Positive(t, searched)
}

// A search examines a bounded number of messages per request.
func TestPeekSearches(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	some := slices.Repeat([]string{`{"n": 1}`}, 4000)
	for range 3 {
		r.send(some...)
	}
	id := r.send(`{"n": 17, "to": "Ann"}`)[0]
	for _, ask := range []api.Peek{{Word: []byte("Ann")}, {JSON: "n", Value: new("17")}, {JSON: "to"}, {Word: []byte("17"), JSON: "to", Value: new("Ann")}} {
		seen, then := r.peek(ask, 16)
		require.Empty(t, seen)
		require.Equal(t, searchMessages, then.Searched)
		ask.From = then.Next
		seen, then = r.peek(ask, 16)
		require.Equal(t, id, seen[0].ID)
		require.Equal(t, 12_001-searchMessages, then.Searched)
		require.Nil(t, then.Next)
	}
	seen, then := r.peek(api.Peek{ID: id}, 16)
	require.Equal(t, []any{id, 1}, []any{seen[0].ID, then.Searched})
	seen, then = r.peek(api.Peek{ID: id + 1}, 16)
	require.Empty(t, seen)
	require.Nil(t, then.Next)
	for _, wrong := range []api.Peek{{JSON: "a["}, {Value: new("17")}} {
		wrong.Max = 1
		require.Equal(t, api.ErrParameters, r.do(api.Request{Call: &wrong}).Err)
	}
}

// A message transferred from another queue is found by its original id.
func TestPeekFindsTransferredMessage(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("a", "b")
	id := api.NewMsgID(4, 5, 6)
	require.Nil(t, r.do(api.Request{Call: &api.Transfer{From: api.QueueID(6).Shard(0), IDs: []api.MsgID{id}, Bodies: [][]byte{[]byte("c")}}}).Err)
	seen, _ := r.peek(api.Peek{ID: id}, 16)
	require.Equal(t, []string{"c"}, bodies(seen))
	seen, _ = r.peek(api.Peek{ID: id + 1}, 16)
	require.Empty(t, seen)
}

func TestPeekIsBounded(t *testing.T) {
	for size, page := range map[int]int{1: api.MaxPeekPage, 32 << 10: 32, 100 << 10: api.MinPeekPage} {
		r := newRig(t)
		r.open(nil)
		for range page + 4 {
			r.send(strings.Repeat("x", size))
		}
		seen, then := r.peek(api.Peek{}, 1000)
		require.Len(t, seen, page)
		seen, then = r.peek(api.Peek{From: then.Next}, 1000)
		require.Len(t, seen, 4)
		require.Nil(t, then.Next)
	}
}

// A peek shows a damaged message if another replica has it and it matches. A message that no replica has is left out but not
// deleted; a later receive handles it.
func TestPeekAtDamage(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	ids := r.send("a", "b", "c")
	r.damage(ids[0], here)
	r.damage(ids[1], nobody)
	require.Equal(t, []string{"ready a", "ready c"}, r.seen(api.Peek{}))
	require.Equal(t, []string{"ready a"}, r.seen(api.Peek{Word: []byte("a")}))
	require.Equal(t, []string{"ready c"}, r.seen(api.Peek{Word: []byte("c")}))
	r.settle()
	require.Zero(t, r.m.Stats().Quarantined.Load())
	require.EqualValues(t, 3, r.status().Active)

	got, _ := r.submit(api.Request{Call: &api.Peek{Max: 16}})
	require.Zero(t, got.n)
	require.Nil(t, r.do(api.Request{Call: &api.Clear{}}).Err)
	r.settle()
	require.NoError(t, got.err)
	require.Equal(t, api.ErrQueueNotExist, r.do(api.Request{Shard: testShard + 1, Call: &api.Peek{Max: 1}}).Err)
}

// lockedRig returns a rig with n messages in flight, each of which is a run of its own.
func lockedRig(t *testing.T, n int) *rig {
	r := newRig(t)
	r.open(nil)
	r.send(slices.Repeat([]string{"hay"}, n-1)...)
	r.send("needle")
	for left := n; left > 0; {
		left -= len(r.receive(left))
	}
	return r
}

func TestSearchYieldsByItsWorkAndNotByItsRuns(t *testing.T) {
	const n = 8 * readBatchMessages
	r := lockedRig(t, n)
	yields := 0
	r.m.cfg.YieldCPU = func() { yields++ }
	seen, then := r.peek(api.Peek{State: api.StateLocked, Word: []byte("needle")}, 16)
	require.Equal(t, []string{"needle"}, bodies(seen))
	require.Equal(t, []any{n, (*api.Position)(nil), 7}, []any{then.Searched, then.Next, yields})
}

func TestSearchStopsWhenItsCallerHasGone(t *testing.T) {
	r := lockedRig(t, 8*readBatchMessages)
	var gone atomic.Bool
	yields := 0
	r.m.cfg.YieldCPU = func() {
		yields++
		gone.Store(true)
	}
	var reply *api.Reply
	request := api.Request{Shard: testShard, Call: &api.Peek{State: api.StateLocked, Word: []byte("needle"), Max: 1}}
	r.m.submit(r.now, &Call{settled: &gone}, request, resultHandlerFunc(func(res *Result, err error) {
		require.NoError(t, err)
		r.m.ReadBodies(res)
		reply = &res.Reply
	}))
	r.settle()
	require.Equal(t, 1, yields)
	require.NotNil(t, reply.Err, "the reply must not look like the end of the search")
}
