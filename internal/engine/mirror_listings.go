package engine

import (
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/engine/incoming"
)

const (
	// pageRanges makes a page about 256 KiB. More would delay the acks of synchronous units on a narrow link.
	pageRanges = 1 << 14
	// listingIdleMillis is how long a listing is kept at least after its latest page. The other site asks for the next
	// page at once, unless it has failed.
	listingIdleMillis = 60_000
)

// mirrorListings tells the other site which messages the mirrors on this set have, so that their seeds can omit them.
type mirrorListings struct {
	*replicaState
	alarms *alarms
	open   incoming.Listings // empty unless the replica leads
	sweep  alarm             // set while open is not empty
}

// addRanges adds ranges to the acks of a request's seed requests and page requests, and then calls done on the loop.
func (ml *mirrorListings) addRanges(req *incoming.MirrorRequest, acks command.Acks, done func()) {
	begun := req.BeginListings(ml.b, acks)
	list := func() {
		ml.open.ListPages(req, begun, acks, ml.cfg.pageRanges())
		ml.scheduleSweep()
		done()
	}
	if len(begun) == 0 {
		list()
		return
	}
	ml.cfg.Go(func() {
		for _, l := range begun {
			l.Read()
		}
	}, list)
}

// scheduleSweep makes sure that the memory of abandoned listings is freed.
func (ml *mirrorListings) scheduleSweep() {
	if !ml.leading {
		clear(ml.open)
	}
	at := ml.now + listingIdleMillis
	if len(ml.open) == 0 || ml.sweep.dueBy(at) {
		return
	}
	ml.alarms.move(&ml.sweep, at, func(int64) {
		ml.open.DropIdle()
		ml.scheduleSweep()
	})
}
