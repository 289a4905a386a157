package set

import (
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Machine is the state machine that a set replicates, together with the leader's request handling. All methods except Live are
// called by the goroutine that drives the Replica. optional.go has the interfaces that a Machine may implement too.
type Machine interface {
	maintain.Machine

	// Apply applies the committed entry. Calls come in log order without gaps; data is nil for the empty entry
	// with which raft begins a term. The machine may keep data and must not change it.
	Apply(index, term uint64, data []byte)

	// Lead is called when this replica leads and has applied all entries of earlier terms. NextEntry may be called from then on.
	Lead(term uint64)
	// Follow is called when this replica stops leading. Requests that are not yet in an entry must be refused.
	Follow()
	// Abandon is called when this replica no longer leads and may not learn the fate of its proposed entries for a long time.
	// Callers that still wait for such an entry must be told that the outcome is unknown.
	Abandon()
	// Close is the last call. It does what Follow and Abandon do.
	Close()

	// Waiting returns the approximate number of bytes that NextEntry would return. 0 means that there is nothing to propose.
	Waiting() int
	// NextEntry returns the next entry to propose, of at most about limit bytes, or nil. now is cluster time. The entry only has to
	// stay valid until the next call, because Raft copies proposals.
	NextEntry(now int64, limit int) []byte
	// Wake returns the cluster time at which Waiting may change without any input, or 0 for never.
	Wake() int64
	// Due is called when the time that Wake returned has come.
	Due(now int64)
	// SetSpace is called on the leader when the set's disk-space level changes. That level is the one of the fullest disk in the
	// majority with the most space.
	SetSpace(level Space)

	// Time is the cluster time of the newest batch applied, 0 if there was none.
	Time() int64
	// Digest returns a checksum of everything applied so far. It is equal on all replicas that have applied the same entries.
	Digest() uint64

	// Restore replaces the state with a snapshot taken after the entry at index, and discards any snapshot in progress. Empty data
	// is the snapshot of an empty set.
	Restore(index uint64, snapshot []byte, files []msgindex.File) error
}
