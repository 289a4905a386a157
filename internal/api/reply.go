package api

// Reply is the response to a Request. Err has a rejection that the API's user caused. All other failures are returned as an error
// value beside the reply.
//
// Each field has one meaning, and names the calls that fill it in. Between nodes, fields of different calls share their bytes; only
// package route knows that.
type Reply struct {
	Err      *Error
	IDs      []MsgID // of the messages that the call has stored
	Messages []Message
	Errors   []*Error // the rejection of each item of the call; nil for an item that succeeded
	Status   ShardStatus

	Destination  QueueID // TransferList: the dead-letter queue; 0: there is none
	ChangedQueue QueueID // Meta: the queue that the command has created or changed

	CompleteBelow   uint64 // TransferList: all transfers with lower numbers are complete
	Floor           uint64 // StepRetire: a number above all of the shard's counters
	Copy            uint64 // StepPrepareCopy: identifies the copy
	MembersComplete bool   // AgentHeartbeat: the leader has led long enough to know all Members

	Duplicates      uint64   // Send, Publish: how many messages were dropped as duplicates
	FirstTransfer   uint64   // TransferList, ReadMeters: the transfer number of the first item
	NextTransfer    uint64   // Transfer, Move: the first transfer number that has not arrived
	SessionEpoch    uint64   // OpenSession
	MetadataVersion uint64   // Meta: the version after the command, or at the query
	Progress        Progress // Handover, Follow
	NextUnit        ShardID  // MirrorList: the unit at which to continue; 0: the list is complete
	StateSize       uint64   // other steps of MirrorControl: the size of the state that Payload is a part of
	NextIndex       uint64   // ReadForReport: the log index at which to continue; 0: the list is complete
	Ready           uint64   // Watch: messages that no receive is waiting for; 0 after a timeout
	Members         uint32   // AgentHeartbeat: connected members of the group
	MissingSets     uint32   // ListLoads for another site: sets that did not answer
	Level           SetLevel // RaiseLevel: the level in force
	CaughtUp        bool     // Export: these changes bring the copy close enough for StepHandOver

	Positions     []uint64 // Send: the position of each message in its lane
	Sequences     []uint64 // Publish to a FIFO topic: the sequence number of each message
	NextTransfers []uint64 // Spread: the NextTransfer of each Share
	Loads         []uint64 // ListLoads: see ReadLoads
	Meters        []uint64 // ReadMeters: see ReadMetered
	LaneEnds      []uint64 // StepPrepareCopy: what the destination has already
	BodySizes     []uint64 // ReadForReport without bodies: the size of each body
	Removed       []uint64 // Discard: the number of removed messages of each span
	Restored      []uint64 // Rewind: one item, the number of restored messages; empty if a leader is older than 0.7
	Feed          Feed     // Export: the stream that the changes belong to

	Orders   []uint64 // Send to a FIFO queue: the Message.Order of each message
	Upto     MsgID    // TransferList: the list has no other message with an id up to this one; 0 if it continues after Messages
	Overdue  int      // TransferList of an outbox: this many of the first messages are too old for delivery, and go to Destination
	Payload  []byte   // the encoded result, in the format that the call names; routers do not look into it
	Queries  []Query
	Prepared []Prepared

	ReadyPriorities PrioritySet // Receive: the priorities of which the shard has more messages; empty if it is not known

	// Discarded is set if a Publish has new messages, and no subscription or rewind window has stored any of them.
	Discarded bool
}

// RefusalToError turns the refusal in a reply into an error.
func RefusalToError(reply *Reply, err error) (*Reply, error) {
	if err == nil && reply.Err != nil {
		return nil, reply.Err
	}
	return reply, err
}
