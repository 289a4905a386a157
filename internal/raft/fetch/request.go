package fetch

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Kind is the type of a request.
type Kind uint8

// Kinds of requests. A request identifies data by its logical identity, never by its location on disk, so each replica can lay out
// its files independently.
const (
	// Entries requests the log entries [Lo, Hi). If there is an Anchor, a peer supplies them only if its log has AnchorTerm at index
	// Anchor. By Raft's log matching property, that peer has exactly the entries that the requester lost. Without an anchor, only
	// committed entries are supplied.
	Entries Kind = iota + 1
	// LogEnd requests the leader's last log index, its term and the set's membership. The leader responds after a quorum has
	// confirmed its leadership. Any other replica responds with Retry and the end of its own log.
	LogEnd
	// Messages requests the messages listed in Refs.
	Messages
	// References requests the references of positions [Lo, Hi) in the lane (Shard, Lane). The peer must have applied the entry at
	// index Anchor.
	References
	// Manifest requests the description of the peer's snapshot, whose index must be at least Lo. The peer pins that snapshot for the
	// requester.
	Manifest
	// Snapshot requests the bytes of the snapshot at Index, starting at Offset. It is not Raft's MsgSnap, which carries only
	// metadata.
	Snapshot
	// File requests the bytes of the reference file Name, starting at Offset.
	File
	// Status requests the fields that every response has, and Response.Incomplete.
	Status
	_ // reserved: release 0.1.0 asked the leader to transfer its leadership
)

// Request asks another replica for data. Kind determines which fields are used.
type Request struct {
	ID   uint64 // repeated in the response
	Kind Kind

	Lo, Hi     uint64
	Anchor     uint64
	AnchorTerm uint64 // 0: no anchor
	Index      uint64
	Offset     uint64
	Name       string
	Shard      uint64
	Lane       int64
	Refs       []store.Ref
}

// Verdict is the status of a response.
type Verdict uint8

// Verdicts.
const (
	Found  Verdict = iota + 1 // the response has all or part of the data
	Absent                    // the responder is intact and does not have the data
	Retry                     // the responder cannot tell now; ask again later
)

// Response is the answer to a Request. It holds at most about PartBytes.
type Response struct {
	ID      uint64
	Kind    Kind
	Verdict Verdict

	// The state of the responder. Intact is true unless it is in repair or downloads a snapshot. First, Last and Commit describe its
	// log. CurrentTerm is its Raft term, or 0 if it has lost its term and vote.
	Intact                           bool
	First, Last, Commit, CurrentTerm uint64

	Index, Term uint64 // Manifest: of the snapshot; LogEnd: of the last log entry; Status: see probeIndex
	Conf        []byte // Manifest, LogEnd: encoded Raft membership
	Size        uint64 // Manifest, Snapshot: total size in bytes; Status: see Incomplete
	Sum         uint32 // Manifest: store.SnapshotSum of the snapshot
	Files       []msgindex.File
	Entries     []*raftpb.Entry
	Checked     uint32 // Messages: how many Refs were looked up; those not in Messages are absent
	Messages    []store.Message
	Runs        []msgindex.Run
	Data        []byte // Snapshot, File: the bytes; References: damaged bytes, beside the readable Runs
}

// Incomplete reports whether the sender of a Status response may lack messages. The flag travels in Size.
func (a *Response) Incomplete() bool { return a.Size != 0 }

// SetIncomplete sets that flag.
func (a *Response) SetIncomplete() { a.Size = 1 }

// bytes returns the approximate size of the response.
func (a *Response) bytes() int {
	n := len(a.Data) + 32*len(a.Runs)
	for _, e := range a.Entries {
		n += len(e.Data)
	}
	for i := range a.Messages {
		n += len(a.Messages[i].Body)
	}
	return n
}
