package api

// ReplayRoom says how much a replay into a queue may copy now without entering a margin, which is the part of a disk or
// of the account's quota that replays leave to other sends.
type ReplayRoom struct {
	Copies uint64

	// WaitsFor is ReplayAwaitsDiskSpace or ReplayAwaitsQuota if Copies is 0, unless the room is not known yet.
	WaitsFor string
	// MaxWindow is how many copies the queue may hold inside the margin, to keep its consumers busy. It is at least 1.
	MaxWindow int64
	// Spare is how many copies fit outside the last part of the margin, if Copies is 0. The replay uses them to get
	// past messages that the consumers do not delete.
	Spare uint64
}

// QueueBacklog is what a replay needs to know to follow the consumers of its queue.
type QueueBacklog struct {
	Fresh      int64 // no consumer has had them, and one could receive them now
	Delayed    int64 // in the way that the replay's copies are
	Undeleted  int64 // those two, and the messages that are in flight or stuck; see QueueShardDetails.Stuck
	Rewindable int64
}
