package engine

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// blockedReads is a pool whose reads end only when the test lets them.
type blockedReads struct {
	pool    readers
	machine *Machine
	wg      sync.WaitGroup
	began   chan api.ShardID
	end     chan struct{}
}

func withBlockedReads(t *testing.T, test func(*testing.T, *blockedReads)) {
	machine := newServiceRig(t).m
	synctest.Test(t, func(t *testing.T) {
		b := &blockedReads{machine: machine, began: make(chan api.ShardID, 10_000), end: make(chan struct{})}
		defer func() {
			close(b.end)
			b.wg.Wait()
			require.Zero(t, b.pool.running)
			require.Zero(t, b.pool.waiting)
			require.Empty(t, b.pool.lines)
		}()
		test(t, b)
	})
}

// add queues n results of a shard. A reader takes one at a time, and calls read for it.
func (b *blockedReads) add(shard api.ShardID, n int, read func()) {
	s := &Service{Machine: b.machine, Loop: &slowLoop{read}}
	for range n {
		abandoned := &task{s: s, req: api.Request{Shard: shard, Call: &api.Receive{}}}
		abandoned.settled.Store(true)
		r := newDelivery(minReplyMessages)
		r.Reply.Messages = []api.Message{{Handle: 1}}
		b.pool.add(b.wg.Go, readJob{abandoned, r})
	}
	synctest.Wait()
}

func (b *blockedReads) addFromDisk(shard api.ShardID, n int) {
	b.add(shard, n, func() {
		b.began <- shard
		<-b.end
	})
}

func TestResultInMemoryPassesTheDiskReadsOfOtherShards(t *testing.T) {
	for _, draining := range []api.ShardID{1, 20, maxShardsRead - maxReaders} {
		withBlockedReads(t, func(t *testing.T, b *blockedReads) {
			for shard := range draining {
				b.addFromDisk(1+shard, 20)
			}
			read := 0
			b.add(1000, 50, func() { read++ })
			require.Equal(t, 50, read, "beside %d shards", draining)
		})
	}
}

func TestShardsTakeTurnsToReadFromDisk(t *testing.T) {
	withBlockedReads(t, func(t *testing.T, b *blockedReads) {
		b.addFromDisk(1, 1000)
		b.addFromDisk(2, 100)
		for len(b.began) > 0 {
			<-b.began
		}
		turns := map[api.ShardID]int{}
		for range 100 {
			b.end <- struct{}{}
			synctest.Wait()
			for len(b.began) > 0 {
				turns[<-b.began]++
			}
		}
		require.InDelta(t, turns[1], turns[2], 2)
		require.Equal(t, maxReaders, b.pool.running)
	})
}

func TestReadersOfVeryManyShardsAreLimited(t *testing.T) {
	withBlockedReads(t, func(t *testing.T, b *blockedReads) {
		for shard := range api.ShardID(3 * maxShardsRead) {
			b.addFromDisk(shard, 2)
		}
		require.Len(t, b.began, maxShardsRead)
	})
}
