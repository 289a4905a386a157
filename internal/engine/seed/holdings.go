package seed

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Holdings are the messages that the receiver of a seed has, or will have once it gets everything sent so far.
type Holdings struct {
	reportedEnds [][]uint64              // pages of shard, lane and end from a relocation's copy; consumed by parse
	ends         map[msgindex.Key]uint64 // the receiver has all messages of the lane below this position
	prepared     map[api.MsgID]bool
	failed       *Unreadable // the message that the previous seed could not read

	holds  [][]uint64                  // pages from a mirror's acks; consumed by parse
	floors []uint64                    // likewise
	spans  map[msgindex.Key][]posRange // ranges that the mirror holds, ascending
	floor  map[uint64]uint64           // by shard: the mirror cannot accept positions below this, because references only ascend
}

// AddLaneEnds adds a page of the lane ends that a relocation's copy has reported. All pages must be added before the
// first part of a seed is read.
func (h *Holdings) AddLaneEnds(page []uint64) { h.reportedEnds = append(h.reportedEnds, page) }

// AddAck adds a mirror's ack for a seed request or for a further page. All pages must be added, in order, before the
// first part of a seed is read.
func (h *Holdings) AddAck(ack *command.Ack) {
	h.holds = append(h.holds, ack.StoredRanges)
	h.floors = append(h.floors, ack.Floors...)
}

// parse converts the lists that the receiver has reported into maps.
func (h *Holdings) parse() {
	h.ends, h.prepared = make(map[msgindex.Key]uint64), make(map[api.MsgID]bool)
	for _, page := range h.reportedEnds {
		for ; len(page) >= 3; page = page[3:] {
			h.ends[msgindex.Key{Shard: page[0], Lane: int64(page[1])}] = page[2]
		}
	}
	h.reportedEnds = nil
	h.spans, h.floor = make(map[msgindex.Key][]posRange), make(map[uint64]uint64)
	for _, page := range h.holds {
		for ; len(page) >= 4; page = page[4:] {
			if key := (msgindex.Key{Shard: page[0], Lane: int64(page[1])}); key.Lane == broker.PreparedLane {
				h.prepared[api.MsgID(page[2])] = true
			} else {
				h.spans[key] = append(h.spans[key], posRange{lo: page[2], hi: page[3]})
			}
		}
	}
	h.holds = nil
	for ; len(h.floors) >= 2; h.floors = h.floors[2:] {
		h.floor[h.floors[0]] = h.floors[1]
	}
}

// appendMissing appends the parts of s that the receiver does not hold. The ranges of one lane must be passed in ascending order.
func (h *Holdings) appendMissing(list []posRange, s posRange) []posRange {
	s.lo = max(s.lo, h.ends[s.key])
	for held := h.spans[s.key]; len(held) > 0 && held[0].lo < s.hi; held = held[1:] {
		if s.lo < held[0].lo {
			list = append(list, posRange{key: s.key, lo: s.lo, hi: held[0].lo})
		}
		s.lo, h.spans[s.key] = max(s.lo, held[0].hi), held
	}
	if s.lo < s.hi {
		list = append(list, s)
	}
	return list
}

// FailedAgain records a failure, and reports whether the same message also failed in the previous seed. A newer state still needs
// the message then, so it is damaged and not merely deleted.
func (h *Holdings) FailedAgain(u *Unreadable) bool {
	before := h.failed
	h.failed = u
	return u.Repeats(before)
}
