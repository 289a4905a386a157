package client

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/client/internal/wire"
)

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
// does not know these fields. Release 0.2.0, older releases and other services ignore them. OutcomeOf returns Stored for this error.
var ErrKeysIgnored = errors.New("the messages are stored, but the server has ignored their group ids, deduplication ids and priorities, " +
	"because it does not support them; upgrade the server")

// keysOf returns the keys of a request, from options that have keys for all messages and a list with keys for each message. The
// list takes precedence for each key that it has.
func keysOf(all MessageKeys, each []MessageKeys) wire.Keys {
	if len(each) == 0 && all == (MessageKeys{}) {
		return wire.Keys{}
	}
	if len(each) == 0 {
		each = []MessageKeys{all}
	}
	list := func(key func(MessageKeys) string) []string {
		values := make([]string, len(each))
		for i, keys := range each {
			values[i] = key(keys.or(all))
		}
		if !slices.ContainsFunc(values, func(v string) bool { return v != "" }) {
			return nil
		}
		return values
	}
	return wire.Keys{
		GroupIDs:   list(func(k MessageKeys) string { return k.GroupID }),
		DedupIDs:   list(func(k MessageKeys) string { return k.DedupID }),
		Priorities: list(func(k MessageKeys) string { return string(k.Priority) }),
	}
}

// or returns k, with the keys of defaults in place of those that k lacks.
func (k MessageKeys) or(defaults MessageKeys) MessageKeys {
	return MessageKeys{cmp.Or(k.GroupID, defaults.GroupID), cmp.Or(k.DedupID, defaults.DedupID), cmp.Or(k.Priority, defaults.Priority)}
}

// checkKeysAccepted returns err, or ErrKeysIgnored if a request with keys has succeeded and its response does not confirm the keys.
func checkKeysAccepted(action string, keys *wire.Keys, accepted bool, err error) error {
	if err == nil && !accepted && len(keys.GroupIDs)+len(keys.DedupIDs)+len(keys.Priorities) > 0 {
		return fmt.Errorf("%s: %w", action, ErrKeysIgnored)
	}
	return err
}
