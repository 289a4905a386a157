package set

import (
	"time"

	"github.com/opencmq/cmq/internal/raft/serve"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// This file has all optional interfaces of a Machine. The driver finds them by type assertion, so a renamed method
// would switch a rule off without an error. Each implementation must therefore assert its interfaces at compile time.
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

// BufferReporter is a Machine that keeps data in memory until the next snapshot writes it to disk.
//
// Without it, that memory neither starts a snapshot early nor shortens a running one (snapshotter.go).
type BufferReporter interface {
	// BuffersFull reports whether that data needs so much memory that a snapshot should be taken early. After a failed
	// snapshot, the replica first applies a sixteenth of SnapshotBytes, so that it does not repeat the failure
	// continuously.
	BuffersFull() bool
	// BuffersOverflow reports whether there is so much data that sends are slowed until the snapshot's job ends.
	BuffersOverflow() bool
}

// ReleaseCounter is a Machine in which a small entry can free much disk space.
//
// Without it, only the entry's size counts towards the next snapshot, so a large state frees the space later
// (snapshotter.go).
type ReleaseCounter interface {
	// Released counts the stored messages that the state has stopped needing. It never decreases.
	Released() uint64
}

// CostlyChangeCounter is a Machine in which a small entry takes long to apply, so that a short log can slow down a
// restart.
//
// Without it, only the entry's size counts towards the next snapshot (snapshotter.go).
type CostlyChangeCounter interface {
	// CostlyChanges counts such changes since the machine was created.
	CostlyChanges() uint64
}

// References is a Machine that keeps references to messages on disk. It lets replicas repair each other's references.
//
// Without it, the scrubber checks no references, peers get none from this replica, and FetchRefs ends with ErrUnsure
// (scrub.go, peer_responses.go, refs.go).
type References interface {
	// Runs reads at most limit runs of the positions [lo, hi). If some are unreadable, it returns the readable ones and
	// a *msgindex.DamageError. Any goroutine may call it.
	Runs(key msgindex.Key, lo, hi uint64, limit int) ([]msgindex.Run, error)
	// WreckRefs returns at most about limit raw bytes of the unreadable parts of [lo, hi), as input for SalvageRefs on
	// another replica. Any goroutine may call it.
	WreckRefs(key msgindex.Key, lo, hi uint64, limit int) []byte
	// VerifyRefs reads all references on disk and reports the unreadable positions. A report with lo == hi means that a
	// file is damaged in an unused place; the next snapshot replaces that file. Any goroutine may call it.
	VerifyRefs(throttle func(bytes int) error, report func(key msgindex.Key, lo, hi uint64)) error
	// RepairRefs replaces the references of positions [lo, hi) with runs. The next snapshot makes the repair durable.
	RepairRefs(key msgindex.Key, lo, hi uint64, runs []msgindex.Run)
	// SalvageRefs reconstructs positions [lo, hi) from the runs that other replicas could read, the damaged bytes that
	// they could not read, and the local remains. The result is used at once, and the next snapshot makes it durable. A
	// *msgindex.DamageError describes the positions that are still missing. Any goroutine may call it.
	SalvageRefs(key msgindex.Key, lo, hi uint64, runs []msgindex.Run, wrecks [][]byte) error
}

// Replica.read looks for serve.References. This checks that References includes its methods.
var _ serve.References = References(nil)

// Erasable is a Machine with data that must leave the disk after it was deleted.
//
// Without it, Config.EraseDeadline has no effect (erase.go).
type Erasable interface {
	// TakeDeletions describes the data that may have become unnecessary since the last call, or since the machine was
	// created.
	TakeDeletions() Deletions
	// ErasureHold says why the state itself may still need deleted messages, or returns "".
	ErasureHold() string
	// EraseTraces erases users' data from the machine's own files, up to a log index that a snapshot includes. Any
	// goroutine may call it.
	EraseTraces(index uint64, throttle func(bytes int) error) error
}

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
