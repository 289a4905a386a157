package api

import "cmp"

// firstArrivalLane begins the lane numbers that hold a time of arrival. No group reaches them.
const firstArrivalLane = FirstGroupLane + 1<<61

// LastArrival is the highest time of an ArrivalPosition.
const LastArrival = PreparedLane - firstArrivalLane - 1

// ArrivalPosition returns a position at which a backward peek continues in order of time. It stays valid when its message is
// deleted. rank orders the messages that a shard has got in the same millisecond.
func ArrivalPosition(ordinal uint8, time int64, rank uint64) Position {
	return Position{Ordinal: ordinal, Lane: firstArrivalLane + time, Seq: rank}
}

// IsArrival reports whether p is a result of ArrivalPosition. p may be nil.
func (p *Position) IsArrival() bool {
	return p != nil && p.Lane >= firstArrivalLane && p.Lane != PreparedLane
}

// ArrivalTime returns the time in a result of ArrivalPosition.
func (p Position) ArrivalTime() int64 { return p.Lane - firstArrivalLane }

// CompareArrivals orders the results of ArrivalPosition for all shards of a queue.
func CompareArrivals(a, b Position) int {
	return cmp.Or(cmp.Compare(a.Lane, b.Lane), cmp.Compare(a.Ordinal, b.Ordinal), cmp.Compare(a.Seq, b.Seq))
}
