package hosting

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/observe/trace"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
)

// Replica is this node's replica of one set. Its exported fields do not change after it has been added to the Registry.
type Replica struct {
	ID      api.SetID
	Host    *set.Host
	Raft    *set.Replica // owned by the loop of Host
	Store   *store.Store
	Service *engine.Service // only for data sets
	Traces  *trace.Index    // only for data sets

	node api.NodeID // this node
	// replicas are the nodes that had a replica when this replica was created. The current voters are in the set's Raft state, and
	// the wanted replicas are in the metadata.
	replicas []api.NodeID
	metadata *controller.MetadataCache
	clock    clock.Clock
	fs       vfs.FS        // counts the bytes written in the field written
	written  atomic.Uint64 // bytes since the process started
	load     loadMeter
	ctx      context.Context // ends when the node removes the replica, or stops
	cancel   context.CancelFunc
	meta     *controller.Machine // only for set 0
	work     sync.WaitGroup      // goroutines that do reads for the state machine
}

// WrittenBytes returns the bytes that the replica has written to its files since the process started.
func (h *Replica) WrittenBytes() uint64 { return h.written.Load() }

// Exec implements engine.Loop.
func (h *Replica) Exec(call set.Timed) bool { return h.Host.ExecTimed(call) }

// ExecForNextEntry implements engine.Loop.
func (h *Replica) ExecForNextEntry(call set.Timed) bool { return h.Host.ExecForNextEntry(call) }

// execAndWait runs call on the loop and waits for it. It returns false if the loop has stopped.
func (h *Replica) execAndWait(call func()) bool {
	return h.onLoop(context.Background(), func(set.Now) { call() }) == nil
}

// onLoop runs call on the loop and waits for it. It fails with api.ErrStopping if the loop has stopped. If ctx ends
// first, call may still run later, so the caller must not read what call writes.
func (h *Replica) onLoop(ctx context.Context, call func(set.Now)) error {
	done := make(chan struct{})
	if !h.Host.Exec(func(now set.Now) {
		defer close(done)
		call(now)
	}) {
		return api.ErrStopping
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// RunTimedWork calls engine.Machine.RunTimedWork on the loop of a data replica.
func (h *Replica) RunTimedWork(ctx context.Context, pushed []api.ShardID) (engine.TimedWork, error) {
	result := make(chan engine.TimedWork, 1)
	if !h.Exec(set.TimedFunc(func(now int64) { result <- h.Service.Machine.RunTimedWork(now, pushed) })) {
		return engine.TimedWork{}, api.ErrStopping
	}
	select {
	case work := <-result:
		return work, nil
	case <-ctx.Done():
		return engine.TimedWork{}, ctx.Err()
	}
}

// runThen runs work on another goroutine, and afterwards runs then on the loop.
func (h *Replica) runThen(work, then func()) {
	h.work.Go(func() {
		work()
		h.Host.Exec(func(set.Now) { then() })
	})
}

// after calls f on the replica's loop after the duration d.
func (h *Replica) after(d time.Duration, f func()) {
	h.clock.AfterFunc(d, func() { h.Host.Exec(func(set.Now) { f() }) })
}

func (h *Replica) campaign() {
	h.Host.Exec(func(set.Now) { h.Raft.Campaign() })
}

// holdsNoShards reports whether this is a data replica that is not under repair and holds no shard.
func (h *Replica) holdsNoShards() (unused bool) {
	h.execAndWait(func() {
		unused = h.Service != nil && !h.Host.Status().Repairing
		if unused {
			h.Service.Machine.Broker().Shards(func(api.ShardID) bool {
				unused = false
				return false
			})
		}
	})
	return unused
}
