package api

import (
	"fmt"
)

// NotLeaderError answers a request that reached a replica which does not lead its set. The request was not carried out. It may be
// retried, preferably at Leader.
type NotLeaderError struct {
	Set    SetID
	Leader NodeID // 0: not known
}

// Error names the set and, if it is known, its leader.
func (e *NotLeaderError) Error() string {
	if e.Leader == 0 {
		return fmt.Sprintf("set %d: this node is not the leader, and knows no leader", e.Set)
	}
	return fmt.Sprintf("set %d: the leader is node %d", e.Set, e.Leader)
}

// RequestEffect implements EffectReporter.
func (*NotLeaderError) RequestEffect() Effect { return EffectNone }

// outcomeError is the outcome of a request that has no entry in the catalogue.
type outcomeError struct {
	effect Effect
	text   string
}

func newOutcome(effect Effect, text string) error { return &outcomeError{effect, text} }

func (e *outcomeError) Error() string         { return e.text }
func (e *outcomeError) RequestEffect() Effect { return e.effect }
func (e *outcomeError) Is(target error) bool {
	return e.effect != EffectNone && target == ErrUnknownOutcome
}

// ErrPartial answers a request that has failed after it had made a change. It also matches ErrUnknownOutcome.
var ErrPartial = newOutcome(EffectPartial, "only a part of the request was carried out")

// ErrDropped answers a request that certainly was not and will not be carried out: leadership changed
// before it was stored. It may be sent again.
var ErrDropped = newOutcome(EffectNone, "dropped by a change of leader; nothing was stored")

// ErrUnknownOutcome answers a request that may or may not have been carried out.
var ErrUnknownOutcome = newOutcome(EffectUnknown, "the connection or the leader was lost; the request may or may not have been carried out")

// ErrBusy rejects a request because too many requests are already queued. It may be retried.
var ErrBusy = newOutcome(EffectNone, "the replica set has too many pending requests")

// ErrNoContact answers a request for which this node could not reach a leader. The request was not carried out. Other nodes may be
// able to reach the leader.
var ErrNoContact = newOutcome(EffectNone, "this node has no contact with a leader")

// ErrStopping answers a request that reached a node that is shutting down. It was not carried out.
var ErrStopping = newOutcome(EffectNone, "the node is stopping")
