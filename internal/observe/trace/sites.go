package trace

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// Interleave prepares the findings of two sites for one Build, and returns the last event of each shard. ahead is the
// number of milliseconds by which the other site's clock is ahead.
//
// Only the site at which a shard is active records its events, and each site counts its own epochs. So Interleave
// replaces the epochs by one order. That order follows the times, with two exceptions: the events of one site keep
// their order, and nothing happens at a position before the message has got that position.
func Interleave(here, there []Findings, ahead int64) map[api.ShardID]*MessageEvent {
	ours, theirs := sortedEvents(here), sortedEvents(there)
	for _, f := range theirs {
		f.OtherSite = true
	}
	placed := make(map[position]bool)
	isEarly := func(f *MessageEvent) bool { return !f.Kind.Places() && !placed[f.position()] }
	precedes := func(our, their *MessageEvent) bool {
		switch {
		case our.Shard != their.Shard:
			return our.Shard < their.Shard
		case our.position() == their.position() && isEarly(our) != isEarly(their):
			return isEarly(their)
		}
		return our.Time <= their.Time-ahead
	}
	last := make(map[api.ShardID]*MessageEvent)
	for epoch := range uint64(len(ours) + len(theirs)) {
		var next *MessageEvent
		if len(theirs) == 0 || (len(ours) > 0 && precedes(ours[0], theirs[0])) {
			next, ours = ours[0], ours[1:]
		} else {
			next, theirs = theirs[0], theirs[1:]
		}
		next.Epoch = epoch
		placed[next.position()] = true
		last[next.Shard] = next
	}
	return last
}

// sortedEvents returns the events of one site in the order of Build.
func sortedEvents(sets []Findings) (all []*MessageEvent) {
	for _, set := range sets {
		for i := range set.Events {
			all = append(all, &set.Events[i])
		}
	}
	slices.SortStableFunc(all, compareEvents)
	return all
}

// compareEvents orders events by shard. Each set has its own clock, so only the epochs show which set had a shard first.
func compareEvents(a, b *MessageEvent) int {
	return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Epoch, b.Epoch))
}
