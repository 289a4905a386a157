// Package converge decides which calls make a shard agree with its record in the metadata. It compares states, and
// does not know which event has made them differ. The router, the controller and the simulator all execute the
// decisions of Next. DESIGN.md has the invariants.
package converge

import (
	"cmp"
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// Presence says whether a set has a shard.
type Presence uint8

// The values of Presence.
const (
	Unseen    Presence = iota // the set has not been asked
	Missing                   // the set does not have the shard, or the shard is new
	Tombstone                 // the set has dropped the shard, and refuses to open it
	Present
)

// Actual is what a set has said about a shard. The summary matters only if the shard is Present.
type Actual struct {
	Presence Presence
	api.SpecSummary
}

// Step is a decision of Next. At most one field is set. The zero value means that the shard agrees with its record.
type Step struct {
	Call    api.Call // send this call to the shard
	Advance uint64   // give the record a version above this one; see meta.AdvanceVersion
	Blocked error    // why nothing can be done safely now
}

// ErrNoRecord blocks the drop of a shard. The other site's version may remove the doubt; see KnowledgeOf.
var ErrNoRecord = errors.New("the metadata has no record of the shard, but its deletion is not certain")

var (
	errElsewhere = errors.New("the metadata does not list the shard on this replica set")
	errAhead     = errors.New("the shard has settings that this site's metadata does not have")
)

// Next returns the next step that brings a shard closer to its record.
func Next(r Record, a Actual) Step {
	switch {
	case r.Elsewhere:
		return Step{Blocked: errElsewhere}
	case r.Spec == nil:
		return withoutRecord(r, a)
	case a.Presence == Missing && r.Relocated:
		return Step{Blocked: api.ErrMoved}
	case a.Presence == Missing:
		return Step{Call: r.Spec}
	case a.Presence == Tombstone && r.MayReopen && r.Spec.Subscriber != nil:
		// A set drops a shard only after its deletion, so a forced failover has undone that deletion.
		call := *r.Spec
		call.Reopen = true
		return Step{Call: &call}
	case a.Presence == Tombstone:
		return Step{Blocked: api.ErrQueueNotExist}
	case a.Presence == Unseen, a.Version < r.Spec.Version:
		return Step{Call: (*api.SetShard)(r.Spec)}
	case a.Sum == command.SpecSum(r.Shard, *r.Spec):
		return Step{}
	case r.MayAdvance: // the shard has a change that the metadata has lost, and would ignore the record's version
		return Step{Advance: a.Version}
	}
	return Step{Blocked: errAhead}
}

// withoutRecord is the only place that decides to discard messages.
func withoutRecord(r Record, a Actual) Step {
	switch {
	case a.Presence == Tombstone, a.Presence == Missing && !r.DropRequested: // a tombstone must stop late calls
		return Step{}
	case r.DropRequested, r.Deleted && !r.MayBeUndone, a.Subscription && r.Complete:
		return Step{Call: new(api.DropShard)}
	}
	return Step{Blocked: ErrNoRecord}
}

// After returns what the outcome of a call says about the shard. It returns err if the outcome says nothing.
func After(req api.Request, err error) (Actual, error) {
	if err != nil && !errors.Is(err, api.ErrQueueNotExist) {
		return Actual{}, err
	}
	switch call := req.Call.(type) {
	case *api.SetShard:
		if err != nil {
			return Actual{Presence: Missing}, nil
		}
		return having(req.Shard, api.OpenShard(*call)), nil
	case *api.OpenShard:
		if err == nil {
			oldest := *call
			oldest.Version = min(call.Version, 1) // the shard may have existed, with any version
			return having(req.Shard, oldest), nil
		}
		if call.Reopen {
			return Actual{}, err
		}
	}
	return Actual{Presence: Tombstone}, nil
}

func having(shard api.ShardID, spec api.OpenShard) Actual {
	return Actual{Present, api.SpecSummary{Shard: shard, Version: spec.Version, Sum: command.SpecSum(shard, spec)}}
}

// maxCalls ends a Run whose record or shard keeps changing. Without such changes, it needs at most four calls.
const maxCalls = 8

// Run sends the calls of Next until there is none, and returns the Advance or the error of the last step. It reads
// the record again after each call. If current is set, read must first synchronize its table, because the next call may
// override a tombstone. With an outdated record, that call would bring back a deleted subscription.
func Run(a Actual, read func(current bool) (Record, error), send func(api.Request) error) (advance uint64, _ error) {
	current := false
	for range maxCalls {
		r, err := read(current)
		step := Next(r, a)
		if err != nil || step.Call == nil {
			return step.Advance, cmp.Or(err, step.Blocked)
		}
		req := r.Request(step.Call)
		a, err = After(req, send(req))
		if err != nil {
			return 0, err
		}
		current = current || (a.Presence == Tombstone && r.Spec != nil)
	}
	return 0, api.ErrBusy
}
