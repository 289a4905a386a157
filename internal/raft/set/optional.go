package set

import (
	"time"

	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/serve"
)

// This file and maintain/machine.go have all optional interfaces of a Machine. They are found by type assertion,
// so a renamed method would switch a rule off without an error. Each implementation must therefore assert its
// interfaces at compile time.
//
// The controller's machine implements ClockOffsetKeeper and CostlyChangeCounter. The engine's machine implements all
// but CostlyChangeCounter.

// ClockOffsetKeeper is a Machine that shows times to users. Cluster time does not follow jumps of the wall clocks, so
// the machine stores the offset to add.
//
// Without it, the offset is 0, and a jump of the wall clocks is recorded nowhere (leadership.go).
type ClockOffsetKeeper interface {
	// Ahead returns how many milliseconds the wall clocks are ahead of cluster time, according to the replicated state.
	Ahead() int64
	// SetAhead makes the leader replicate a new offset. It may be called again before that offset is applied.
	SetAhead(ms int64)
}

// WallOffsetKeeper is a Machine whose timers must not end early when all replicas restart. Cluster time falls behind
// the wall clocks, for example at a change of leader, so the machine replicates the difference with its entries.
//
// Without it, a new leader uses ClockOffsetKeeper.Ahead instead (leadership.go).
type WallOffsetKeeper interface {
	// WallOffset returns the wall clock minus cluster time, in milliseconds, as of the last applied entry.
	WallOffset() int64
	// ObserveWallOffset gives the leader the current offset. It is called before every NextEntry, unless
	// Config.ClockJumps is set.
	ObserveWallOffset(ms int64)
}

// MemoryUser is a Machine whose leader limits the growth of its state.
//
// Without it, the replica reports MemoryOK and no budget, and as leader it ignores its peers' memory (memory.go).
type MemoryUser interface {
	// ReportedPressure returns the pressure of this node, for the other replicas. See Message.Budget.
	ReportedPressure() (p Pressure, budget int64)
	// SetPeerPressure is called on the leader at each tick, with the combined pressure of the other replicas and the
	// smallest budget that they report.
	SetPeerPressure(p Pressure, budget int64)
}

// Replica.read looks for serve.References. This checks that References includes its methods.
var _ serve.References = maintain.References(nil)

// RequestCounter is a Machine that counts its requests, so that the leader can adapt to the load.
//
// Without it, the leader does not linger, holds no entries for thrifty replication, and sends each new commit index to
// the followers at once (linger.go, thrifty.go).
type RequestCounter interface {
	// Requests returns the total number of requests submitted, and how many of them have been answered.
	Requests() (given, answered uint64)
	// ServesIdleConsumers reports whether a recent entry has delivered a message to a consumer that was idle.
	ServesIdleConsumers() bool
}

// ArrivalReporter is a Machine that reports when its answered requests arrived.
//
// Without it, the Host keeps no timeline, and records no slow requests (timeline.go).
type ArrivalReporter interface {
	// TakeArrivals returns Link.Arrival of the requests that were answered since the previous call, or were pending
	// when the replica lost leadership. The slice is valid until the next entry is applied.
	TakeArrivals() []time.Duration
}

// ReplyHolder is a Machine whose replies may wait beyond the leadership in which their requests were proposed, or for
// more than their entries.
//
// Without it, a stopping replica waits only for the entries that it has proposed as the current leader (stopping.go).
type ReplyHolder interface {
	// OwesReplies reports whether a request that may have taken effect has no reply yet.
	OwesReplies() bool
}
