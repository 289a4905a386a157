package api

import "time"

// ReadForReport reads current or past messages of a shard for the reconciliation report (a linearizable read). It is served in every
// MirrorRole and also while the site is fenced, and is never forwarded to the other site. The field that is set selects the query.
type ReadForReport struct {
	// Shard selects a shard within the request's placement unit, for a subscription that may be missing from the metadata. 0 means
	// Request.Shard.
	Shard ShardID `json:"of,omitempty"`

	// Spans requests the messages at these positions, if the set still stores them. From requests the undeleted messages from that
	// position on. Reply: Messages has as many of the first messages as fit; Payload is a PeekResult.
	Spans         []Span    `json:"spans,omitempty"`
	From          *Position `json:"from,omitempty"`
	WithoutBodies bool      `json:"brief,omitempty"` // omit bodies and headers; Reply: BodySizes

	// States requests the states of the messages at these positions. Reply: Payload has a State for each, which is empty if the
	// message is deleted or gone.
	States []Position `json:"states,omitempty"`
	// IDs requests the latest position of each of these messages. Reply: Payload has a *Position for each, which is nil if the
	// traces have none.
	IDs []MsgID `json:"ids,omitempty"`
	// After requests the arrivals and removals in the log entries after this index. Reply: Payload is a list of event.Timed; NextIndex
	// is the index at which to continue, or 0 at the end.
	After *uint64 `json:"after,omitempty"`
	// EarlierIDs are messages that arrived before every event that After is meant to find. If one of them was first stored on this
	// set, the entries before it need not be read.
	EarlierIDs []MsgID `json:"known,omitempty"`
	// Keys asks which of these deduplication ids the shard remembers. Reply: Payload is a RememberedIDs.
	Keys []KeyHashes `json:"keys,omitempty"`
}

// RememberedIDs is the reply to ReadForReport.Keys.
type RememberedIDs struct {
	Ages []*time.Duration `json:"ages"` // for each id, how long ago its message was stored; nil if the id is not remembered
}

// Discard removes the messages at the given positions from a shard if they are ready, delayed or failed. Messages in other states are
// unchanged.
//
// Reply: Removed.
type Discard struct {
	Spans []Span
	To    QueueID // only for a ledger: put the messages on its transfer list with this destination, instead of deleting them
}

// Span is N consecutive positions of a lane.
type Span struct {
	Lane int64  `json:"lane,omitempty"`
	Seq  uint64 `json:"seq"`
	N    uint64 `json:"n"`
}

// End returns the first sequence number after the span.
func (s Span) End() uint64 { return s.Seq + s.N }

// Kind implements Call.
func (*ReadForReport) Kind() Kind { return KindReadForReport }
func (*Discard) Kind() Kind       { return KindDiscard }
