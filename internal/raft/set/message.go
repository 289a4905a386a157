package set

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/fetch"
)

// Message is sent between replicas of one set. It carries a Raft message, a request, a response or a digest. It also always carries
// the sender's clock readings (see clusterTime) and disk status.
type Message struct {
	// Raft is nil when the message carries only one of the other parts.
	Raft *raftpb.Message

	// Time is the sender's estimate of cluster time in Unix milliseconds, 0 when it has none.
	Time int64
	// Warm is true if Time comes from a leader's running clock, and not from the log at startup.
	Warm bool
	// Wall is the sender's wall clock in Unix milliseconds.
	Wall int64

	// Space is how full the sender's disk is.
	Space Space
	// Memory is the pressure of the sender's node.
	Memory Pressure
	// Budget is the memory that the sender's node may use, in bytes. It is 0 unless Memory has MemoryFull or
	// DueTimesFull.
	Budget int64
	// Sync is the median duration of the sender's latest synced writes in microseconds, or 0 if unknown.
	// While a write hangs, it is the duration of that write.
	Sync uint32

	Request  *fetch.Request
	Response *fetch.Response
	Digest   *Digest
}

// IsBulk reports whether the message travels with bulk data. On a full link, its clock readings are seconds old.
func (m *Message) IsBulk() bool {
	kind := m.Raft.GetType()
	return kind == raftpb.MsgApp || kind == raftpb.MsgSnap || (m.Response != nil && !m.Response.MayOvertake())
}

// Space is how full a disk is.
type Space = disk.Space

// Levels of Space; see package disk.
const (
	SpaceOK      = disk.SpaceOK
	SpaceSoft    = disk.SpaceSoft
	SpaceHard    = disk.SpaceHard
	SpaceReserve = disk.SpaceReserve
)

// Digest is the checksum of a machine's state after the entry at Index.
type Digest struct {
	Index uint64
	Sum   uint64
}

// Envelope is a message with its destination.
type Envelope struct {
	To api.NodeID
	Message
}
