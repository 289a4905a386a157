package dispatch

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/transfer"
)

// These tests use one topic on set 1. Each of its outboxes delivers to a separate queue, by default on set 2.
const (
	newsSet   = api.SetID(1)
	queuesSet = api.SetID(2)
	newsTopic = api.ShardID(33 << 7)
	commits   = 2 * time.Millisecond // the time to commit an entry
)

// fakeCluster is a minimal implementation of that cluster.
type fakeCluster struct {
	mu       sync.Mutex
	mover    *Mover
	outboxes map[api.ShardID]*box
	index    uint64 // of the newest message
	first    uint64 // arrived checks the messages with higher indexes
	spreads  int
	bodies   []api.MsgID // that were written on the sets of the queues
	slow     map[api.ShardID]time.Duration
}

// box is an outbox and its queue.
type box struct {
	wants func(i uint64) bool
	base  uint64
	list  []api.MsgID
	next  uint64
	came  []api.MsgID
	room  int  // capacity of the queue; 0: unlimited
	held  bool // the queue waits for a mirror that does not answer
	none  bool // the queue has not been created on its set yet

	set     api.SetID     // of the queue
	paused  bool          // the queue cannot be looked up
	fenced  bool          // the queue makes its set refuse the whole request
	forgets time.Duration // how much longer than a commit the outbox needs to forget messages
}

func newFakeCluster(outboxes int, wants func(outbox int, i uint64) bool) *fakeCluster {
	n := &fakeCluster{outboxes: map[api.ShardID]*box{}, slow: map[api.ShardID]time.Duration{}}
	for i := range outboxes {
		n.outboxes[shardOf(i)] = &box{set: queuesSet, wants: func(k uint64) bool { return wants(i, k) }}
	}
	n.mover = NewMover(n.do, func(_ context.Context, _ api.QueueID, of api.ShardID) (transfer.Destination, bool) {
		n.mu.Lock()
		defer n.mu.Unlock()
		b := n.outboxes[of]
		return transfer.Destination{Set: b.set, Shard: of + 1, MaxMsgSize: 1 << 20}, !b.paused
	}, neverPaused, nil, clock.Real(), slog.New(slog.DiscardHandler))
	return n
}

func shardOf(outbox int) api.ShardID { return api.ShardID((100 + outbox) << 7) }

// publish adds messages to the matching outboxes and notifies the Mover. As in the engine, no outbox can be listed in between.
func (n *fakeCluster) publish(messages int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var notified []api.ShardID
	for range messages {
		n.index++
		for shard, b := range n.outboxes {
			if b.wants(n.index) {
				b.list = append(b.list, api.NewMsgID(newsSet, n.index, 0))
				notified = append(notified, shard)
			}
		}
	}
	for _, shard := range notified {
		n.mover.Notify(newsSet, shard, newsTopic)
	}
}

func (n *fakeCluster) do(ctx context.Context, _ api.SetID, req api.Request) (*api.Reply, error) {
	n.mu.Lock()
	wait := n.slow[req.Shard]
	n.mu.Unlock()
	if req.Call.Kind() != api.KindTransferList {
		wait = commits + n.holdTime(req.Call)
	}
	if req.Call.Kind() == api.KindForget {
		wait += n.outboxes[req.Shard].forgets
	}
	select {
	case <-time.After(wait):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	b := n.outboxes[req.Shard]
	switch call := req.Call.(type) {
	case *api.TransferList:
		r := &api.Reply{CompleteBelow: b.base, FirstTransfer: b.base}
		for _, id := range b.list[:min(len(b.list), call.Max)] {
			r.Messages = append(r.Messages, api.Message{ID: id, Body: fmt.Append(nil, id)})
		}
		if len(r.Messages) == len(b.list) {
			r.Upto = api.NewMsgID(newsSet, n.index, api.MaxSlots-1)
		}
		return r, nil
	case *api.Spread:
		return n.spread(call), nil
	case *api.Forget:
		for b.base < call.Number {
			b.base, b.list = b.base+1, b.list[1:]
		}
		return &api.Reply{}, nil
	}
	return nil, fmt.Errorf("kind %d", req.Call.Kind())
}

// holdTime returns how long the engine holds the reply to a call: long if all its queues wait for their mirrors, briefly if some do.
func (n *fakeCluster) holdTime(call api.Call) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	spread, ok := call.(*api.Spread)
	switch {
	case !ok || !slices.ContainsFunc(spread.Shares, func(s api.Share) bool { return n.outboxes[s.From].held }):
		return 0
	case slices.ContainsFunc(spread.Shares, func(s api.Share) bool { return !n.outboxes[s.From].held }):
		return 500 * time.Millisecond
	}
	return 6 * time.Second
}

func (n *fakeCluster) spread(call *api.Spread) *api.Reply {
	if slices.ContainsFunc(call.Shares, func(s api.Share) bool { return n.outboxes[s.From].fenced }) {
		refusals := slices.Repeat([]*api.Error{received(api.ErrOtherSite)}, len(call.Shares))
		return &api.Reply{Errors: refusals, NextTransfers: make([]uint64, len(refusals))}
	}
	n.spreads++
	n.bodies = append(n.bodies, call.IDs...)
	r := &api.Reply{}
	for _, s := range call.Shares {
		b, err := n.outboxes[s.From], (*api.Error)(nil)
		if b.none {
			r.Errors, r.NextTransfers = append(r.Errors, received(api.ErrQueueNotExist)), append(r.NextTransfers, 0)
			continue
		}
		if s.Shard != s.From+1 || s.Number > max(b.next, s.Base) {
			err = api.ErrParameters
		}
		before := max(b.next, s.Base)
		b.next = before
		for i, place := range s.Indexes {
			if s.Number+uint64(i) == b.next && (b.room == 0 || len(b.came) < b.room) {
				b.came, b.next = append(b.came, call.IDs[place]), b.next+1
			}
		}
		if b.next == before && s.Number+uint64(len(s.Indexes)) > b.next && err == nil {
			err = api.ErrHeapFull
		}
		if b.held {
			err = api.ErrSiteDown
		}
		r.Errors, r.NextTransfers = append(r.Errors, received(err)), append(r.NextTransfers, b.next)
	}
	return r
}

// received returns an error as it arrives from another node: equal to the catalogue's error, but a different pointer.
func received(err *api.Error) *api.Error {
	if err == nil {
		return nil
	}
	return new(*err)
}

// arrived checks that each queue, except those of the outboxes in but, has its outbox's messages once and in order.
func (n *fakeCluster) arrived(t *testing.T, but ...api.ShardID) {
	t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	for shard, b := range n.outboxes {
		if slices.Contains(but, shard) {
			continue
		}
		var want []api.MsgID
		for i := n.first + 1; i <= n.index; i++ {
			if b.wants(i) {
				want = append(want, api.NewMsgID(newsSet, i, 0))
			}
		}
		require.Equal(t, want, b.came, "outbox %d", shard)
	}
}

func everything(int, uint64) bool { return true }

func TestOneBodyForManyQueuesOfAnotherSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(100, everything)
		defer n.mover.Close()
		n.publish(5)
		<-time.After(time.Second)
		n.arrived(t)
		require.Equal(t, 5, len(n.bodies), "bodies written")
		require.Equal(t, 1, n.spreads)
	})
}

// TestOneBodyDuringPublishing uses outboxes that match many or few messages and are listed at different moments.
func TestOneBodyDuringPublishing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(60, func(outbox int, i uint64) bool { return i%uint64(1+outbox) == 0 })
		defer n.mover.Close()
		for i := range 60 {
			n.slow[shardOf(i)] = time.Duration(i*30) * time.Microsecond
		}
		for range 2000 {
			n.publish(1)
			<-time.After(300 * time.Microsecond)
		}
		<-time.After(time.Second)
		n.arrived(t)
		require.Equal(t, 2000, len(n.bodies), "bodies written")
	})
}

// TestABacklogIsCarriedOnce gives all outboxes a backlog of many batches that starts at the same message.
func TestABacklogIsCarriedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(10, func(outbox int, i uint64) bool { return i%uint64(1+outbox%3) == 0 })
		defer n.mover.Close()
		n.publish(1000)
		<-time.After(10 * time.Second)
		n.arrived(t)
		require.Equal(t, 1000, len(n.bodies), "bodies written")
	})
}

func TestAFullQueueDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(20, everything)
		defer n.mover.Close()
		full := shardOf(7)
		n.outboxes[full].room = 1
		for range 50 {
			n.publish(1)
			<-time.After(linger + 4*commits)
			n.arrived(t, full)
		}
		require.Len(t, n.outboxes[full].came, 1)
		n.mu.Lock()
		n.outboxes[full].room = 0
		n.mu.Unlock()
		<-time.After(2 * transfer.MaxBackoff)
		n.arrived(t)
	})
}

// TestWaitsForQueueBeingCreated covers a queue that is in the metadata but not yet on its set, which another node leads.
func TestWaitsForQueueBeingCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(2, everything)
		defer n.mover.Close()
		young := shardOf(1)
		n.outboxes[young].none = true
		n.publish(3)
		<-time.After(time.Second)
		n.arrived(t, young)
		n.mu.Lock()
		n.outboxes[young].none = false
		n.mu.Unlock()
		<-time.After(2 * transfer.MaxBackoff)
		n.arrived(t)
	})
}

// TestALateOutboxDelaysTheOthersOnce uses an outbox whose set cannot read a message for a while.
func TestALateOutboxDelaysTheOthersOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(20, everything)
		defer n.mover.Close()
		late := shardOf(7)
		n.slow[late] = 5 * time.Second
		n.publish(1)
		<-time.After(linger + 2*commits)
		n.arrived(t, late)
		for range 50 {
			n.publish(1)
			<-time.After(3 * commits)
			n.arrived(t, late)
		}
		<-time.After(20 * time.Second)
		n.arrived(t)
	})
}

// More queues wait than the Mover has slots. The first message matches only those, so their request is held for the longest time.
func TestQueueThatWaitsForItsMirrorDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiting = maxRequests + 8
		n := newFakeCluster(waiting+1, func(outbox int, i uint64) bool { return outbox < waiting || i > 1 })
		defer n.mover.Close()
		var held []api.ShardID
		for i := range waiting {
			held = append(held, shardOf(i))
			n.outboxes[shardOf(i)].held = true
		}
		for range 50 {
			n.publish(1)
			<-time.After(heldAfter + 2*linger)
			n.arrived(t, held...)
		}
		n.mu.Lock()
		for _, shard := range held {
			n.outboxes[shard].held = false
		}
		n.mu.Unlock()
		<-time.After(10 * time.Second)
		n.arrived(t)
	})
}

// The log stores every body of a request, even if the queue has no room for it.
func TestFullQueueGetsSmallBatchesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(1, everything)
		defer n.mover.Close()
		n.outboxes[shardOf(0)].room = 1500
		n.publish(3000)
		<-time.After(time.Second)
		n.mu.Lock()
		n.spreads, n.bodies = 0, nil
		n.mu.Unlock()
		<-time.After(2 * transfer.MaxBackoff)
		n.mu.Lock()
		defer n.mu.Unlock()
		require.NotZero(t, n.spreads)
		require.Len(t, n.bodies, 64*n.spreads)
	})
}

// newNineQueues has three queues on each of three sets. The outboxes of a set need 0, 1 and 2 times apart longer than a
// commit to forget their messages, as when their requests enter different entries of a busy log.
func newNineQueues(apart time.Duration) *fakeCluster {
	n := newFakeCluster(9, everything)
	for i := range 9 {
		b := n.outboxes[shardOf(i)]
		b.set = queuesSet + api.SetID(i%3)
		b.forgets = time.Duration(i/3) * apart
	}
	return n
}

func TestOutboxesThatForgetAtDifferentTimesShareOneBody(t *testing.T) {
	for _, apart := range []time.Duration{0, linger / 4, 2 * linger} {
		synctest.Test(t, func(t *testing.T) {
			n := newNineQueues(apart)
			defer n.mover.Close()
			for range 1000 {
				n.publish(1)
				<-time.After(1100 * time.Microsecond)
			}
			<-time.After(time.Second)
			n.arrived(t)
			require.Equal(t, 3*1000, len(n.bodies), "bodies written, %v apart", apart)
		})
	}
}

func TestTrickleWaitsForOneCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNineQueues(2 * linger)
		defer n.mover.Close()
		for range 20 {
			n.publish(1)
			synctest.Sleep(commits)
			n.arrived(t)
			<-time.After(5 * linger)
		}
	})
}

func TestOneTroubledOutboxDelaysNoneOfEightOthers(t *testing.T) {
	for name, trouble := range map[string]func(*box){
		"paused":         func(b *box) { b.paused = true },
		"full":           func(b *box) { b.room = 1 },
		"fenced":         func(b *box) { b.fenced = true },
		"on a lost set":  func(b *box) { b.set, b.held = 9, true },
		"slow to forget": func(b *box) { b.forgets = 5 * time.Second },
		"far behind": func(b *box) {
			for i := range 200 * api.MaxSlots {
				b.list = append(b.list, api.NewMsgID(newsSet, uint64(1+i), 0))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, troubled := newNineQueues(0), shardOf(4)
				defer n.mover.Close()
				trouble(n.outboxes[troubled])
				n.index = uint64(len(n.outboxes[troubled].list))
				n.first = n.index
				for range 2 { // the trouble may delay the others once
					n.publish(1)
					<-time.After(heldAfter + linger)
				}
				for range 10 {
					n.publish(1)
					<-time.After(5 * commits)
					n.arrived(t, troubled)
				}
				n.mu.Lock()
				defer n.mu.Unlock()
				require.NotEmpty(t, n.outboxes[troubled].list, "the trouble has ended too early")
			})
		})
	}
}
