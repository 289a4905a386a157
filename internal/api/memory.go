package api

// MemoryKind is a kind of record that messages keep in the memory of every replica.
type MemoryKind uint8

// The kinds.
const (
	MemoryOfGroups       MemoryKind = iota
	MemoryOfDedupIDs                // and of the ids of receive attempts
	MemoryOfDueTimes                // of delayed messages
	MemoryOfTransactions            // prepared messages
	MemoryOfReceived                // locked, returned, dead and failed messages

	MemoryKinds // the number of kinds
)

func (k MemoryKind) String() string {
	return [MemoryKinds]string{"groups", "deduplication ids", "due times", "transactions", "received messages"}[k]
}

// MemoryWarningPercent is the value of MetricMemoryPercent above which operators are warned. Just above it, a node begins
// to combine groups.
const MemoryWarningPercent = 70

// ErrMemoryFullOf is ErrMemoryFull for a queue or topic whose own records take much memory, mostly those of this kind.
func ErrMemoryFullOf(kind MemoryKind, topic bool) *Error {
	switch {
	case kind == MemoryOfDedupIDs && topic:
		return errMemoryFull(Phrasef(
			"wait until this topic's deduplication ids expire, shorten its deduplication window"))
	case kind == MemoryOfDedupIDs:
		return errMemoryFull(Phrasef("wait until this queue's deduplication ids expire, shorten its deduplication window"))
	case topic:
		return errMemoryFull(Phrasef("let this topic's subscriptions deliver their backlog, redrive their failed messages"))
	case kind == MemoryOfDueTimes:
		return errMemoryFull(Phrasef("cancel delayed messages of this queue, consume them when they are due"))
	case kind == MemoryOfTransactions:
		return errMemoryFull(Phrasef("commit or roll back this queue's transactions"))
	case kind == MemoryOfReceived:
		return errMemoryFull(Phrasef("delete the messages that this queue's consumers have received"))
	}
	return errMemoryFull(Phrasef("consume this queue's backlog"))
}

// ErrMemoryFullOfOthers is ErrMemoryFull for a queue or topic that takes little memory. It names no other queue, which
// may belong to another account.
func ErrMemoryFullOfOthers() *Error {
	return errMemoryFull(Phrasef("ask an operator to free the memory that other queues and topics use"))
}

// ErrMemoryFullOfHoles is ErrMemoryFull for a step of a job that would add holes. Users see it as the job's WaitReason.
func ErrMemoryFullOfHoles() *Error {
	return ErrMemoryFull.Variant(ErrMemoryFull.Reason, Phrasef("holes, the gaps that jobs leave between waiting "+
		"messages, take a fifth of a node's memory budget, and this job would add more; consume the queues that have "+
		"holes (see: cmq cluster status), or give the nodes more memory, or cancel the job and move all messages to "+
		"another queue"))
}

func errMemoryFull(remedy Phrase) *Error {
	return ErrMemoryFull.Variant(ErrMemoryFull.Reason, Phrasef("the server has no memory left for messages with a group, "+
		"a deduplication id, a delay or a transaction; %s, or give the nodes more memory", remedy))
}
