package api

// ReplayRoom says how much a replay into a queue may copy now without entering a margin, which is the part of a disk or
// of the account's quota that replays leave to other sends.
type ReplayRoom struct {
	Copies uint64

	// WaitsFor is ReplayAwaitsDiskSpace or ReplayAwaitsQuota if Copies is 0, unless the room is not known yet.
	WaitsFor string
	// MaxWindow is how many copies the queue may hold inside the margin, to keep its consumers busy. It is at least 1.
	MaxWindow int64
}

// QueueBacklog is what a replay needs to know to follow the consumers of its queue.
type QueueBacklog struct {
	Ready      int64
	Undeleted  int64 // ready, in flight, or delayed in the way that the replay's copies are
	Rewindable int64
}
