package api

// ChangeMessage releases, deletes, dead-letters or moves the message at a position of a queue or a push subscription, without its receipt
// handle. The message may be ready, delayed, waiting for a retry or, with Force, in flight. The errors are ErrNoSuchMessage, ErrInFlight,
// ErrInTransit and ErrNoDeadLetters.
type ChangeMessage struct {
	At     ShardPosition
	Change Change
	Force  bool    // also take the message from a consumer; all its receipt handles become invalid
	To     QueueID // for ChangeMove
	Reason string  // for ChangeDeadLetter

	FreeGroup bool // as in ChangeDelay
	InOrder   bool // for ChangeDeadLetter, as in DeadLetterNow; only leaders of release 0.5.0 set it
	NoExpiry  bool // for ChangeDeadLetter: retention spares the dead letter, as with InOrder; only the leader sets it
}

// Change is what a ChangeMessage does. Its value is the parameter state of the API, and is stored in the log.
type Change string

// The changes.
const (
	// ChangeRelease ends the message's lock and the pause before its retry. The delivery counts, so the message may become a dead letter.
	// It does not end a delay; ChangeDelay does that.
	ChangeRelease    Change = "ready"
	ChangeDelete     Change = "deleted"
	ChangeDeadLetter Change = "deadLettered"
	ChangeMove       Change = "moved"
)

// Valid reports whether c is one of the defined changes.
func (c Change) Valid() bool {
	return c == ChangeRelease || c == ChangeDelete || c == ChangeDeadLetter || c == ChangeMove
}

// Kind implements Call.
func (*ChangeMessage) Kind() Kind { return KindChangeMessage }

// wellFormed reports whether the fields of the call fit together.
func (c *ChangeMessage) wellFormed() bool {
	return c.Change.Valid() && (c.To != 0) == (c.Change == ChangeMove) && len(c.Reason) <= MaxReason
}
