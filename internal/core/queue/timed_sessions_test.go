package queue

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/test/golden"
)

const someMillis = 1_800_000_000_000

func newSessionShard() *Shard { return new(New(0, api.ShardAttributes{MsgRetention: time.Hour})) }

// storeNew records a request that the shard must take for a new one.
func storeNew(t *testing.T, s *Shard, of api.Session, a Sent) {
	_, known, err := s.LookupRequest(of)
	if known || err != nil {
		t.Fatalf("new request %+v: known %t, error %v", of, known, err)
	}
	s.RecordRequest(of, a)
}

func restoredFromSnapshot(t *testing.T, s *Shard) *Shard {
	data := new(s.Freeze()).AppendSnapshot(nil)
	restored := new(Shard)
	require.NoError(t, restored.ReadSnapshot(new(codec.NewReader(data)), 0, 0, false))
	require.Equal(t, data, restored.AppendSnapshot(nil))
	require.Equal(t, s.Numbers(), restored.Numbers())
	return restored
}

func TestBytesOfTimedSessions(t *testing.T) {
	s := newSessionShard()
	storeNew(t, s, api.Session{ID: 2, Epoch: s.OpenSession(2), Number: 1}, Sent{Index: 3, N: 1})
	storeNew(t, s, api.Session{ID: 4, Number: 6, Acked: 5, Time: someMillis}, Sent{Set: 7, Index: 8, Slot: 9, N: 10})
	storeNew(t, s, api.Session{ID: 11, Number: 1, Time: someMillis + 12}, Sent{Index: 13, N: 2, Unmatched: "\x02"})
	snapshot := restoredFromSnapshot(t, s).AppendSnapshot(nil)
	golden.Bytes(t, "shard with timed sessions", api.FeatureTimedSessions, snapshot)
}

func TestShortJobsAreNeverRefusedAndKeepTheTableBounded(t *testing.T) {
	const jobs, perSecond = 3 * maxTimedSessions, 800
	job := func(i uint64) api.Session {
		return api.Session{ID: 1 + i, Number: 1, Time: someMillis + i*1000/perSecond}
	}
	s := newSessionShard()
	opened := api.Session{ID: 1, Epoch: s.OpenSession(1), Number: 1}
	for i := range uint64(jobs) {
		storeNew(t, s, job(i), Sent{Index: 1 + i, N: 1})
		if len(s.timed.list) > maxTimedSessions {
			t.Fatalf("%d sessions", len(s.timed.list))
		}
		if i < 30*perSecond {
			continue
		}
		if _, known, _ := s.LookupRequest(job(i - 30*perSecond)); !known {
			t.Fatalf("job %d cannot repeat its request after 30 s", i-30*perSecond)
		}
	}
	_, _, err := s.LookupRequest(job(0))
	require.Equal(t, api.ErrSessionForgotten, err)
	storeNew(t, s, opened, Sent{Index: 1, N: 1})

	later := job(0) // a long-lived producer continues after its session was forgotten
	later.Number, later.Time = 2, job(jobs).Time+2*sessionLifetime
	storeNew(t, s, later, Sent{Index: 1, N: 1})
	require.Len(t, s.timed.list, 1)
	require.Less(t, cap(s.timed.list), 8)
}

func TestUnacknowledgedResultsAreBounded(t *testing.T) {
	s := newSessionShard()
	for i := range uint64(2 * maxTimedResults) {
		storeNew(t, s, api.Session{ID: 1 + i/window, Number: 1 + i%window, Time: someMillis + i}, Sent{Index: 1, N: 1})
	}
	require.LessOrEqual(t, s.timed.results, maxTimedResults)
	restoredFromSnapshot(t, s)
}

// Requests with wrong clocks arrive repeatedly and in any order at two shards, which are restored and merged.
func TestStoredRequestIsNeverTakenForANewOne(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 1))
		shards := []*Shard{newSessionShard(), newSessionShard()}
		stored := map[api.Session]Sent{}
		var requests []api.Session
		recognized := 0
		for step := range uint64(3000) {
			at := someMillis + step*sessionLifetime/300 - random.Uint64N(2*sessionLifetime)
			id := 1 + step/100 + random.Uint64N(8)
			requests = append(requests, api.Session{ID: id, Number: 1 + step, Acked: step / 2, Time: at})
			of := requests[len(requests)-1-random.IntN(min(len(requests), 1<<random.IntN(11)))]
			s := shards[uint64(of.Key())%uint64(len(shards))]
			answer, known, err := s.LookupRequest(of)
			first, wasStored := stored[of]
			switch {
			case known:
				require.Equal(t, first.Index, answer.Index)
				require.Equal(t, first.Unmatched, answer.Unmatched)
				recognized++
			case err == nil:
				require.False(t, wasStored, "seed %d: %+v is stored twice", seed, of)
				stored[of] = Sent{Index: 1 + step, N: 1, Unmatched: "\x01"[:step%2]}
				s.RecordRequest(of, stored[of])
			}
			if step%97 == 0 {
				shards[0] = restoredFromSnapshot(t, shards[0])
			}
			if step%500 == 499 {
				shards = relayout(shards, 1+random.IntN(3))
			}
		}
		require.NotZero(t, recognized)
	}
}

// relayout returns n children of the parents. The first parent is one of them.
func relayout(parents []*Shard, n int) []*Shard {
	var states [][]byte
	for _, p := range parents {
		states = append(states, p.AppendSessions(nil))
	}
	children := []*Shard{parents[0]}
	for len(children) < n {
		children = append(children, newSessionShard())
	}
	for _, child := range children {
		for _, state := range states {
			child.InheritSessions(new(codec.NewReader(state)), 3, func(api.DedupKey) bool { return false })
		}
	}
	return children
}
