package jobplan

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// count is the last pass of a job over its shard. It counts the messages that match the job's filters and are still there. The pass
// changes nothing until its end, so another leader simply repeats it.
type count struct {
	from    api.Position // of the next page
	skipped api.Skipped
	newer   int // messages examined on pages that ended among the newer messages of groups; see nextToCount
}

// maxNewer limits count.newer, so that the pass ends however fast messages arrive.
const maxNewer = 64 * api.MaxRemaining

// countFrom asks for the next page of remaining messages.
func (r *Run) countFrom(from api.Position) Step {
	r.phase, r.count.from = counting, from
	ask := r.status.Spec.Filter
	ask.Max, ask.State, ask.Remaining, ask.Back, ask.From = api.MaxRemaining, api.StateAll, true, false, &r.count.from
	return r.ask(&ask)
}

// countPage counts the messages of the page. After the last page it records the counts.
func (r *Run) countPage() Step {
	s, k := &r.status, &r.count.skipped
	for i := range r.page.Messages {
		source := r.sourceToCheck(i)
		switch msg := &r.page.Messages[i]; {
		case !r.remains(i):
		case source != 0 && r.targets[source].id == 0:
			k.SourceGone++
		case !s.Spec.MatchesSource(msg):
		case s.Spec.Redrives() && msg.Source == nil:
			k.NotDead++
		case r.wasDelayed(&r.seen.Messages[i]) || r.seen.Messages[i].State == api.StateDelayed:
			k.Delayed++
		default:
			k.Locked++
		}
	}
	if next, more := r.nextToCount(); more {
		return r.countFrom(next)
	}
	return r.advance(&api.JobBatch{Next: s.CountedPosition(*k)})
}

// nextToCount returns the position of the next page, if the pass needs one. Unlike the scan, it also reads the newer messages of groups,
// because a delayed message joins its group among them when it is due. In a FIFO queue, a delayed message keeps its position.
func (r *Run) nextToCount() (_ api.Position, more bool) {
	next := r.seen.Next
	if next == nil || next.Ordinal != r.Shard.Ordinal() {
		return api.Position{}, false
	}
	older, past := skipNewer(&r.status, r.seen.Messages, *next), r.pastGroups(*next)
	if (past || older != *next) && api.IsGroupLane(next.Lane) && !r.status.FIFO && r.count.newer < maxNewer {
		r.count.newer += max(r.seen.Searched, 1)
		return *next, true
	}
	return older, !past
}

// wasDelayed reports whether a message that was sent before the job started was not due then. It may have joined its group since.
func (r *Run) wasDelayed(sight *api.PeekedMessage) bool {
	return api.DueTimeOf(sight.At.Lane) > r.status.Created || sight.Cause == api.CauseRequeued && !r.status.Covers(sight)
}

// remains reports whether the i-th message of the page was in the shard when the job started, and is not deleted or leaving.
func (r *Run) remains(i int) bool {
	sight := &r.seen.Messages[i]
	switch {
	case !sight.State.Remains():
		return false
	case r.wasDelayed(sight):
		return r.page.Messages[i].Enqueued.UnixMilli() <= r.status.Began
	}
	return r.status.Covers(sight)
}

// sourceToCheck is the queue in which the i-th message of the page died, if the message counts as skipped when that queue is gone; otherwise 0.
func (r *Run) sourceToCheck(i int) api.QueueID {
	source, o := r.page.Messages[i].Source, &r.status.Spec
	switch {
	case source == nil || !r.remains(i):
		return 0
	case o.From == 0 || source.Queue == o.From:
		if o.Redrives() {
			return source.Queue
		}
	case source.Queue < o.From && !slices.Contains(o.Subscriptions, source.Queue):
		// The user named a source queue. If that queue was deleted and created again, its older dead letters have a lower queue id.
		// The name of a deleted queue is not known, so each deleted queue with a lower id may be the queue that the user means.
		return source.Queue
	}
	return 0
}
