package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/core/sorted"
)

// Weight returns the approximate number of entries in the shard's snapshot. The cost of AppendSnapshot grows with it.
func (s *Shard) Weight() int {
	n := s.flights.len() + len(s.transfers.list()) + s.prepared.len() + s.sessions.weight() + s.groups.len() + s.dedupIDs.len() + s.attempts.len()
	n += s.main.skip().weight() + s.main.purged().weight() + s.timed.weight()
	if s.delayed != nil {
		n += sorted.AsMap(&s.delayed.lanes).Len() + s.delayed.spent.n + s.delayed.Len()
	}
	if s.kept != nil {
		n += sorted.AsMap(&s.kept.lanes).Len() + sorted.AsMap(&s.kept.prepared).Len()
	}
	if s.returned.tree != nil {
		n += sorted.AsTree(s.returned.tree).Len()
	}
	return n + s.failed.weight() + s.ages.weight() + len(s.transfers.listWaiting()) + s.decisions.len()
}

// Freeze returns a read-only copy of the shard for a snapshot: another goroutine may call AppendSnapshot on it while the shard keeps
// changing. Freezing is much cheaper than encoding, because the trees and the pages of the in-flight table are shared copy-on-write
// and nothing is sorted.
func (s *Shard) Freeze() Shard {
	c := Shard{
		ordinal: s.ordinal, attributes: s.attributes, counter: s.counter, sent: s.sent, now: s.now, main: s.main,
		delayed: s.delayed.copy(), flights: s.flights.copy(), returned: s.returned, prepared: s.prepared.freeze(),
		sessions: s.sessions.freeze(), kept: s.kept.copy(), epochBase: s.epochBase, replay: s.replay,
		groups: s.groups.copy(), dedupIDs: s.dedupIDs.copy(), attempts: s.attempts.copy(), failed: s.failed.copy(),
		ages: s.ages.copy(), decisions: s.decisions.copy(),
	}
	c.timed = s.timed.freeze()
	if s.job != nil {
		job := *s.job
		c.job = &job
	}
	if s.transfers != nil {
		dead := *s.transfers
		dead.runs, dead.waiting = slices.Clone(dead.runs), slices.Clone(dead.waiting)
		c.transfers = &dead
	}
	if s.returned.tree != nil {
		c.returned.tree = sorted.CopyTree(s.returned.tree)
	}
	return c
}
