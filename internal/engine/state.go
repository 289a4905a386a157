package engine

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// replicaState is the data that a Machine shares with its parts. Only the Machine assigns its fields. The parts read them, count in
// stats, and change the broker only by queueing calls for the log. Its methods change nothing.
type replicaState struct {
	cfg     Config
	b       *broker.Broker // replaced by Restore only
	refs    references
	stats   Stats
	pushes  pushStatuses
	space   set.Space
	memory  memoryUse
	leading bool
	term    uint64 // of this replica's latest leadership
	now     int64  // cluster time of the newest input on the leader
}

// displayClock returns the mapping between the set's cluster time and the wall-clock times that clients see and pass in.
func (rs *replicaState) displayClock() broker.DisplayClock {
	if rs.cfg.ClusterTime {
		return nil
	}
	return rs.b.DisplayClock()
}

// displayClockOf returns the mapping between a shard's time, which may differ from the set's, and the times that clients see.
func (rs *replicaState) displayClockOf(id api.ShardID) broker.DisplayClock {
	if rs.cfg.ClusterTime {
		return nil
	}
	return rs.b.DisplayClockOf(id)
}

// timeOf returns the shard's current time. Lanes and send times use the shard's time, whereas alarms use the set's time.
func (rs *replicaState) timeOf(id api.ShardID) int64 { return rs.b.TimeOf(id, rs.now) }

// maxLanesTimed limits the lanes that minMsgTime examines. With more delayed lanes it may miss the oldest message, although lanes
// that are due later were mostly also sent later. Examining a million lanes would mean reading all their references.
const maxLanesTimed = 1024

// minMsgTime returns the send time of the oldest message that is due and not deleted, or the current time if there is none. A
// delayed message counts from its due time. Otherwise a message delayed by a month would make checkRewindTime refuse
// all rewinds.
func (rs *replicaState) minMsgTime(id api.ShardID, l *lookup) int64 {
	oldest, n, now := int64(math.MaxInt64), 0, rs.timeOf(id)
	rs.b.Undeleted(id, func(i broker.LaneInfo) bool {
		if i.Lane > now {
			return false
		}
		n++
		if i.Oldest < i.Tail {
			if i.Lane != 0 {
				oldest = min(oldest, i.Lane)
			} else if sent, ok := l.timeAt(msgindex.Key{Shard: uint64(id), Lane: i.Lane}, i.Oldest); ok {
				oldest = min(oldest, sent)
			}
		}
		return n < maxLanesTimed
	})
	oldest = rs.oldestInGroups(id, l, oldest)
	if oldest == math.MaxInt64 {
		return now
	}
	return oldest
}

// maxGroupsTimed is like maxLanesTimed for groups. Each group costs a lookup in the references.
const maxGroupsTimed = 256

// oldestInGroups returns the send time of the oldest message that is in a group and not deleted, if that is before oldest.
// Otherwise it returns oldest.
func (rs *replicaState) oldestInGroups(id api.ShardID, l *lookup, oldest int64) int64 {
	n := 0
	rs.b.UndeletedGroups(id, func(i broker.LaneInfo) bool {
		if i.Since >= oldest { // the later lanes were created later
			return false
		}
		if sent, ok := l.timeAt(msgindex.Key{Shard: uint64(id), Lane: i.Lane}, i.Oldest); ok {
			oldest = min(oldest, max(sent, i.Since))
		}
		n++
		return n < maxGroupsTimed
	})
	return oldest
}

// diskTooFullFor reports whether the disks are too full for requests of this kind. Consumers free space, so receives go on
// until only the reserve for deletes and purges is left. A Move stores only references, for such consumers. For the calls that
// depend on more than their kind, see diskRefuses.
func (rs *replicaState) diskTooFullFor(kind api.Kind) bool {
	switch kind {
	case api.KindSend, api.KindPrepare, api.KindPublish, api.KindReplayPage:
		return rs.space >= set.SpaceSoft
	case api.KindRewind:
		return rs.space >= set.SpaceHard
	case api.KindReceive, api.KindMove, api.KindTransfer, api.KindSpread, api.KindChangeDelay:
		return rs.space >= set.SpaceReserve
	}
	return false
}
