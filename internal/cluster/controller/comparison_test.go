package controller

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
)

// comparedSets has a real state machine for set 1. The other sets never answer.
type comparedSets struct {
	t     *testing.T
	mu    sync.Mutex
	b     *broker.Broker
	level api.SetLevel // of set 1
	calls atomic.Int64 // to set 1
}

func (s *comparedSets) do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	if set != 1 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls.Add(1)
	if list, ok := req.Call.(*api.ListLoads); ok {
		return &api.Reply{Payload: api.Payload(s.b.Specs(*list.Specs))}, nil
	}
	switch call := req.Call.(type) {
	case *api.RaiseLevel:
		s.level = max(s.level, call.Level)
		return &api.Reply{Level: s.level}, nil
	case *api.OpenShard:
		assert.EqualValues(s.t, api.NewestLevel, s.level, "the shard's first messages would have no traces")
	}
	builder, out := command.NewBuilder(), new(broker.Output)
	builder.Reset(command.Header{Level: api.FirstLevel})
	builder.Add(command.Op{Shard: req.Shard, Call: req.Call})
	batch, err := command.Parse(builder.Finish(1))
	require.NoError(s.t, err)
	require.NoError(s.t, s.b.Apply(s.b.Index()+1, batch, out))
	return &api.Reply{Err: out.Results[0].Err}, nil
}

func TestComparisonRepairsASetAndThenCostsOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, sets := newReconcilerFixture(), &comparedSets{t: t, b: broker.New(1)}
		var queues []*api.Queue
		for i := range 6 {
			if q := w.create(t, fmt.Sprint("q", i)); q.Shards[0].Set == 1 {
				queues = append(queues, q)
			}
		}
		r := NewReconciler(ReconcilerConfig{MetadataCache: w.machines[0].cfg.MetadataCache, Meta: w.m, DoHere: sets.do})
		go r.RunComparisons(t.Context())
		callsOfNextComparison := func() int {
			sets.calls.Store(0)
			pass(compareInterval)
			return int(sets.calls.Load())
		}
		synctest.Wait()
		require.Equal(t, 1, callsOfNextComparison(), "the first comparison has opened the shards")

		_, err := w.m.SetQueue(t.Context(), owner, queues[0].Name, api.QueueSettings{VisibilityTimeout: new(int64(5))})
		require.NoError(t, err)
		deleted, err := w.m.ChangeQueue(t.Context(), &meta.DeleteQueue{Owner: owner, Name: queues[1].Name})
		require.NoError(t, err)
		require.NoError(t, w.m.Done(t.Context(), deleted.Shards[0].ID, deleted.Version))
		require.Equal(t, 4, callsOfNextComparison(), "the digest, the list, a change and a drop")
		require.Equal(t, 1, callsOfNextComparison())

		for i := range api.QueueID(specsPerCall + 1) { // as after the recovery of older metadata
			_, err := sets.do(t.Context(), 1, api.Request{Shard: (100 + i).Shard(0), Call: queues[0].ShardSpec()})
			require.NoError(t, err)
		}
		require.Equal(t, 3, callsOfNextComparison(), "the digest and two pages, but no drop")
		require.Equal(t, 1, callsOfNextComparison())
		require.Empty(t, r.Differences())
		pass(lastingDifference)
		require.Contains(t, fmt.Sprint(r.Differences()), "replica set 1 differs from the metadata in 513 of its shards")
	})
}
