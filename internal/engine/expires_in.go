package engine

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// keepsStops reports whether a shard's pause will still be left out of its messages' ages after the resume.
func (rs *replicaState) keepsStops(id api.ShardID) bool {
	return rs.b.RecordsAges(id) || rs.sharedLevel() >= api.FeatureRecordedAges
}

// expiresIn returns Load.ExpiresIn and Load.Retention, by the rules of ages.go. oldest is the shard's minMsgTime.
func (rs *replicaState) expiresIn(id api.ShardID, oldest int64, l *lookup) (left, retention int64) {
	a, _, _ := rs.b.Attributes(id)
	if a.DeadLetter.LimitsAge() || (a.Paused && rs.keepsStops(id)) {
		return 0, 0
	}
	retention = a.MsgRetention.Milliseconds()
	var ofCopies, ofOthers queue.Stops
	if rs.b.RecordsAges(id) {
		ofCopies, ofOthers = rs.b.Stops(id, rs.now)
	}
	if !rs.cfg.NoDowntime {
		downtimes := rs.b.DowntimesOf(id, rs.now)
		ofCopies = queue.Stops(downtimes.And(ofCopies))
		ofOthers = queue.Stops(downtimes.And(ofOthers))
	}
	if rs.b.Subscriber(id) == nil || !rs.b.RecordsAges(id) { // all its messages age alike
		return max(retention-ofOthers.Age(oldest, rs.timeOf(id)), 1), retention
	}
	age, found := rs.greatestAge(id, ofCopies, ofOthers, l)
	if !found {
		return 0, 0
	}
	return max(retention-age, 1), retention
}

// greatestAge returns the greatest age among the messages of a subscription that are ageing now, without the failed
// ones. It is negative for a message that has more than one retention left. Like minMsgTime, it limits its search.
func (rs *replicaState) greatestAge(id api.ShardID, ofCopies, ofOthers queue.Stops, l *lookup) (age int64, found bool) {
	now := rs.timeOf(id)
	replay := rs.b.ReplayStatus(id)
	onlyCopiesAge := replay != nil && replay.State == api.ReplayRunning
	age = math.MinInt64
	see := func(lane *broker.LaneInfo) {
		stops := ofOthers
		if lane.Copies {
			stops = ofCopies
		} else if onlyCopiesAge {
			return
		}
		// The first message may have been redriven, and then a later one is older.
		for _, seq := range [...]uint64{lane.Oldest, rs.b.PendingAfterRestart(id, lane)} {
			if seq >= lane.Tail {
				continue
			}
			sent, ok := l.timeAt(msgindex.Key{Shard: uint64(id), Lane: lane.Lane}, seq)
			if !ok {
				continue
			}
			restarted := rs.b.RestartedAt(id, command.LaneSeq{Lane: lane.Lane, Seq: seq})
			from := max(sent, lane.Since, api.DueTimeOf(lane.Lane), restarted)
			age = max(age, stops.Age(from, now)-rs.extraLifetime(id, *lane))
		}
	}
	lanes, groups := 0, 0
	rs.b.Undeleted(id, func(lane broker.LaneInfo) bool {
		see(&lane)
		lanes++
		return lanes < maxLanesTimed
	})
	rs.b.UndeletedGroups(id, func(lane broker.LaneInfo) bool {
		if ofCopies.Age(lane.Since, now) <= age { // the later lanes were created later
			return false
		}
		see(&lane)
		groups++
		return groups < maxGroupsTimed
	})
	return age, age != math.MinInt64
}
