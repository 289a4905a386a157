package queue

import (
	"math/bits"

	"github.com/opencmq/cmq/internal/api"
)

// Failed attempts lower a subscription's concurrency for all groups. So the messages without a group id lose their
// quarter of the deliveries while three of their last eight results are failures. They then compete as one group, and
// their successes in those turns bring the quarter back.
//
// A result is a delete or a failed first attempt. A failed retry is none, so that a bad message counts only once.
//
// The messages in flight cannot show whether the messages fail. A retry that is due is not in flight, and at a low
// concurrency most retries are due. And old bad messages say nothing about the next message.
//
// Shard.ungroupedResults has a bit for each of the last eight results, which is set for a failure.
//
// Invariant: no operation depends on ungroupedResults, because replicas can differ in it. The leader reads it to choose
// the api.Fairness of a receive. A leader that has just read a snapshot needs three new failures.

// maxUngroupedFailures is how many bad messages in a row do not cost the others their quarter.
const maxUngroupedFailures = 2

// UngroupedMessagesFail reports whether the pushes of the messages without a group id are failing.
func (s *Shard) UngroupedMessagesFail() bool {
	return bits.OnesCount8(s.ungroupedResults) > maxUngroupedFailures
}

// recordUngroupedResult records a result of a message, unless it has a group id. A group's lane must be open.
func (s *Shard) recordUngroupedResult(lane int64, failed bool) {
	if !failed && s.ungroupedResults == 0 {
		return
	}
	if api.IsGroupLane(lane) && !s.openedGroup(lane).ungrouped() {
		return
	}
	s.ungroupedResults <<= 1
	if failed {
		s.ungroupedResults |= 1
	}
}
