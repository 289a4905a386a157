package incoming

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// rangeWords is the number of elements that one range has in command.Ack.StoredRanges.
const rangeWords = 4

// Listing is the ranges of the messages that a mirror had when a seed began. All pages come from that one state, so
// together they say exactly what a single ack would say. Whatever removes one of these messages also ends the seed, and
// the mirror then refuses the seed's parts.
type Listing struct {
	unit   api.ShardID
	seed   uint64
	ack    int                    // index of the ack that has the first page
	frozen *broker.StoredMessages // until Read
	ranges []uint64               // from Read on
	used   bool                   // a page was listed since the last DropIdle
}

// BeginListings freezes the mirrors whose seeds the request has begun, and adds their floors to the acks. It must be
// called together with Acks, on the same state.
func (req *MirrorRequest) BeginListings(b *broker.Broker, acks command.Acks) (begun []*Listing) {
	for i := range acks {
		p := &req.changeBatches[i]
		if !p.Purpose.BeginsSeed() || acks[i].Seed == 0 {
			continue
		}
		l := &Listing{unit: p.Unit, seed: acks[i].Seed, ack: i, frozen: b.FreezeStored(p.Unit)}
		acks[i].Floors = l.frozen.Floors
		begun = append(begun, l)
	}
	return begun
}

// Read computes the ranges. It takes time in proportion to the mirror, and runs off the loop.
func (l *Listing) Read() {
	l.ranges = l.frozen.Ranges()
	l.frozen = nil
}

// page returns at most n ranges from the given one on, and the number of ranges that follow them.
func (l *Listing) page(first uint64, n int) (page []uint64, unlisted uint64) {
	total := uint64(len(l.ranges) / rangeWords)
	first = min(first, total)
	end := min(first+uint64(n), total)
	return l.ranges[first*rangeWords : end*rangeWords], total - end
}

// Listings holds, by unit, the listings whose last page has not been sent. They exist only in the leader's memory. A
// request for a page of an unknown listing is answered with the seed id 0, and the other site begins a new seed.
type Listings map[api.ShardID]*Listing

// ListPages adds the first pages of the listings that the request has begun, and the pages that it asks for, to its
// acks. These pages share pageSize ranges.
func (all Listings) ListPages(req *MirrorRequest, begun []*Listing, acks command.Acks, pageSize int) {
	var asked []int
	for i := range req.changeBatches {
		if req.changeBatches[i].Purpose == command.PurposeListRanges {
			asked = append(asked, i)
		}
	}
	share := max(pageSize/max(len(begun)+len(asked), 1), 1)
	for _, l := range begun {
		all.listPage(l, 0, share, &acks[l.ack])
	}
	for _, i := range asked {
		p, r := &req.changeBatches[i], &acks[i]
		l := all[p.Unit]
		if l == nil || l.seed != p.Seed || r.Seed != p.Seed {
			r.Seed = 0
			continue
		}
		all.listPage(l, p.First, share, r)
	}
}

func (all Listings) listPage(l *Listing, first uint64, n int, r *command.Ack) {
	r.StoredRanges, r.Unlisted = l.page(first, n)
	l.used = true
	switch held := all[l.unit]; {
	case held != nil && held.seed > l.seed: // a later seed's listing was read first
	case r.Unlisted == 0:
		delete(all, l.unit)
	default:
		all[l.unit] = l
	}
}

// DropIdle drops the listings of which no page was listed since the last call.
func (all Listings) DropIdle() {
	for unit, l := range all {
		if !l.used {
			delete(all, unit)
		}
		l.used = false
	}
}
