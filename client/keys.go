package client

import "errors"

// Priority is the priority of a message. While a queue has messages of all priorities, urgent, high, normal and low get 8, 4, 2 and 1
// of every 15 deliveries.
type Priority string

// The priorities.
const (
	PriorityNormal Priority = ""
	PriorityLow    Priority = "low"
	PriorityHigh   Priority = "high"
	PriorityUrgent Priority = "urgent"
)

// MessageKeys holds the group id, the deduplication id and the priority of one message of a batch. SendOptions explains them.
type MessageKeys struct {
	GroupID  string
	DedupID  string
	Priority Priority
}

// ErrKeysIgnored means that the service has stored the messages without their group ids, deduplication ids and priorities, because it
// does not know these fields. Services other than cmq ignore them. OutcomeOf returns Stored for this error.
var ErrKeysIgnored = errors.New("the messages are stored, but the server has ignored their group ids, deduplication ids and priorities, " +
	"because it does not support them")
