package engine

import (
	"bytes"
	"slices"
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

	searches bool // the results are searches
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
		if b.searches {
			r.readRecall = func(*Result) {}
		}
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

func TestSearchPassesTheDiskReadOfAnotherShardsSearch(t *testing.T) {
	withBlockedReads(t, func(t *testing.T, b *blockedReads) {
		b.searches = true
		b.addFromDisk(1, 20)
		require.Len(t, b.began, 1, "a shard has one search at a time")
		read := 0
		b.add(2, 5, func() { read++ })
		require.Equal(t, 5, read)
	})
}

// largeMessages returns a rig with n messages of 1 MiB, whose node has a limit for reads.
func largeMessages(t *testing.T, n int) *serviceRig {
	b := newServiceRig(t)
	b.m.cfg.Reads = NewReadLimit()
	for range n {
		b.start(api.Request{Call: &api.Send{Bodies: [][]byte{bytes.Repeat([]byte{1}, 1<<20)}}})
		b.turn()
	}
	return b
}

// Reads from a slow disk can hold the node's whole limit. A test that waits for it here fails with a deadlock.
func TestReceiveDoesNotWaitForTheReadLimit(t *testing.T) {
	b := largeMessages(t, 4)
	require.True(t, b.m.cfg.Reads.TryAcquire(maxReadBytes))
	short := b.start(api.Request{Call: &api.Receive{Max: 4}})
	b.turn()
	require.Len(t, short.reply.Messages, 1)

	b.m.cfg.Reads.Release(maxReadBytes)
	rest := b.start(api.Request{Call: &api.Receive{Max: 4}})
	b.turn()
	require.Len(t, rest.reply.Messages, 3)
	require.EqualValues(t, 1, rest.reply.Messages[0].DequeueCount, "a released message was not delivered")
	require.True(t, b.m.cfg.Reads.TryAcquire(maxReadBytes), "the read has returned what it took")
}

func TestLargeMessagesOfSeveralReceivesAreReadSeparately(t *testing.T) {
	b := largeMessages(t, 4*shareOf)
	require.True(t, b.m.cfg.Reads.TryAcquire(maxReadBytes))
	var receives []*started
	for range 4 * shareOf {
		receives = append(receives, b.start(api.Request{Call: &api.Receive{Max: 1}}))
	}
	b.turn()
	require.False(t, slices.ContainsFunc(receives, func(r *started) bool { return len(r.reply.Messages) != 1 }))
}
