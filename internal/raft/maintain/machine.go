package maintain

import (
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Machine is the part of a set's state machine that maintenance uses. All methods except Live are called on the loop.
// The other interfaces in this file, except SnapshotJob, are optional and found by type assertion.
type Machine interface {
	// StartSnapshot starts a snapshot of the state after the last applied entry. Entries that are applied while it is
	// encoded are not part of it. Only one snapshot is in progress at a time.
	StartSnapshot()
	// StepSnapshot encodes about limit bytes of the snapshot and reports whether encoding is complete.
	StepSnapshot(limit int) (done bool)
	// TakeSnapshot returns the job that does the disk work for the encoded snapshot.
	TakeSnapshot() SnapshotJob
	// Live returns the messages that a snapshot needs, without restoring it, or nil for a machine without messages.
	// files are the snapshot's reference files with their local names. Any goroutine may call Live.
	Live(snapshot []byte, files []msgindex.File) (store.Live, error)
}

// SnapshotJob is the part of taking a snapshot that runs in the background.
type SnapshotJob interface {
	// Run writes the snapshot's reference files and returns the parts of the snapshot itself, which the caller saves.
	// live is valid until Done, and nil for a machine without messages. Run reports the bytes that it reads and writes
	// to throttle, and ends if throttle returns an error.
	Run(throttle func(bytes int) error) (parts [][]byte, files []msgindex.File, live store.Live, err error)
	// Done is called on the goroutine that drives the Replica, with the error from Run or from saving the snapshot.
	// After an error the machine must behave as if the snapshot had never been started.
	Done(err error)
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
// (scrub.go, refs.go).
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

// Erasable is a Machine with data that must leave the disk after it was deleted.
//
// Without it, Settings.EraseDeadline has no effect (erase.go).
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
