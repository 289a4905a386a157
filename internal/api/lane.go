package api

import "math"

// A lane is a sequence of message positions in a shard. Its number says what it holds:
//
//	0                    the main lane: messages without a delay and without a group
//	below FirstGroupLane delayed messages; the number is their due time in Unix milliseconds
//	from FirstGroupLane  the messages of one group; the number is FirstGroupLane plus the lane's first position
//	PreparedLane         prepared messages, which have their ids in place of positions
const (
	FirstGroupLane = 1 << 62
	PreparedLane   = math.MaxInt64
)

// IsGroupLane reports whether a lane holds the messages of a group.
func IsGroupLane(lane int64) bool { return lane >= FirstGroupLane && lane != PreparedLane }

// DueTimeOf returns the due time of a lane of delayed messages, and 0 for any other lane.
func DueTimeOf(lane int64) int64 {
	if lane >= FirstGroupLane {
		return 0
	}
	return lane
}
