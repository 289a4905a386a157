package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// The gates up to api.FloorLevel. No set serves below that level, but its log and its snapshots may have been written
// there, and a new set begins at the first level. Every entry must give the state that it gave when it was written, and
// every state the same snapshot. So no value in this file ever changes.
//
// The data of test/golden never falls below the gate in the following comparisons, so it would not show their loss:
//   - checkOldLevel, featureWallClockTimes, featureImmediateDeadLetter, and featureRelocation in ownershipForStep. The
//     leader did not propose those operations below the level, so they are only a second defence.
//   - featureSpareRetirement, because no spare shard exists below it.
//   - featureRelocation in the snapshot of a unit. It validates input, and the first level writes no unit.
//   - featureDiscardCounts and featureFilteredCounts in setDiscards. A seed can reach a set that is not raised yet, but
//     no stored log has this case.
const (
	featureDowntimeExclusion   = api.SetLevel(api.Level2) // time in which a set was down does not count as retention
	featureImmediateDeadLetter = api.SetLevel(api.Level2) // api.ChangeVisibility.DeadLetter
	featureTombstoneCleanup    = api.SetLevel(api.Level2) // the ids of deleted queues are eventually forgotten
	featureDeadLetterReason    = api.SetLevel(api.Level2) // api.DeadLetterNow
	featureWallClockTimes      = api.SetLevel(api.Level2) // the display clock
	featureJobs                = api.SetLevel(api.Level2) // jobs move messages to other queues, or delete them
	featureUsageMetering       = api.SetLevel(api.Level2) // traffic and storage are counted by the hour
	featureTracing             = api.SetLevel(api.Level2) // the effects of operations are traced
	featureRelocation          = api.SetLevel(api.Level2) // shards move between sets
	featureSites               = api.SetLevel(api.Level2) // mirrors, and api.Discard

	featureRenumberOnFailover = api.SetLevel(api.Level3) // a forced failover renumbers the dead letters in transit

	featureWallOffset            = api.SetLevel(api.Level4) // the offset of the wall clocks from cluster time is stored
	featureDiscardCounts         = api.SetLevel(api.Level4) // shards count their discards, but mirrors do not
	featureReopenedSubscriptions = api.SetLevel(api.Level4) // a mirror keeps no tombstone of a subscription

	featureSpareRetirement = api.SetLevel(api.Level5) // a spare shard is retired without being sealed

	featureArrivalSlots   = api.SetLevel(api.Level6) // the trace event of a delayed arrival has its slot
	featureFilteredCounts = api.SetLevel(api.Level6) // subscriptions count and trace the messages that they filter out
	featureLastingCounts  = api.SetLevel(api.Level6) // mirrors count too, and a retired shard leaves its discards

	featureMirrorAbortsMove = api.SetLevel(api.Level7) // an empty topic that is being moved may become a mirror

	featureForkRelease = api.SetLevel(api.Level9) // api.MirrorReleaseForkMessages
)

// checkOldLevel refuses an operation on a shard that the set's level lacks. It runs after the shard is looked up,
// because the error of a missing shard comes first.
func (b *Broker) checkOldLevel(call api.Call) *api.Error {
	var needed api.SetLevel
	switch call.(type) {
	case *api.DeadLetterNow:
		needed = featureDeadLetterReason
	case *command.StartJob, *command.SetJobState, *command.Pick, *command.Reclaim:
		needed = featureJobs
	case *api.Discard:
		needed = featureSites
	}
	if b.level < needed {
		return api.ErrUpgradePending
	}
	return nil
}

// levelOfMirrorStep returns the first level that has the step.
func levelOfMirrorStep(step api.MirrorStep) api.SetLevel {
	if step == api.MirrorReleaseForkMessages {
		return featureForkRelease
	}
	return featureSites
}
