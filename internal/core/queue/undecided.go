package queue

import (
	"math"
	"sort"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// A prepared message is undecided when its last query has timed out, or would have timed out if a producer had been
// connected. In the second case it keeps its queries. That case is derived from the time when the state is read, so
// applying an entry does not depend on it.

// queryInterval returns the time to wait before the message's next query.
func (h *preparedEntry) queryInterval(policy api.TransactionPolicy) int64 {
	if h.interval > 0 {
		return h.interval
	}
	return max(policy.FirstQueryInterval.Milliseconds(), 1)
}

// undecidedAt returns the time from which the message is undecided, unless a further query is counted.
func (h *preparedEntry) undecidedAt(policy api.TransactionPolicy) int64 {
	if h.phase != toAsk {
		return h.next
	}
	left := max(int64(policy.MaxQueryCount)-int64(h.count), 1)
	interval := h.queryInterval(policy)
	if interval > math.MaxInt64/left {
		return math.MaxInt64
	}
	return until(h.next, left*interval)
}

// end returns the message's entry in p.ends.
func (p *prepared) end(h *preparedEntry) dueEntry { return dueEntry{h.undecidedAt(p.policy), h.id} }

// setPolicy rebuilds p.ends if the settings of the queries have changed. p may be nil.
func (p *prepared) setPolicy(policy api.TransactionPolicy) {
	if p == nil || p.policy == policy {
		return
	}
	p.policy = policy
	p.ends = sorted.NewTree(dueEntry.before)
	sorted.AsTree(p.all).Scan(func(h preparedEntry) bool {
		sorted.AsTree(p.ends).Set(p.end(&h))
		return true
	})
}

// countUndecided counts the messages that are undecided at now. They are the first entries of p.ends.
func (p *prepared) countUndecided(now int64) int {
	ends := sorted.AsTree(p.ends)
	if first, _ := ends.Min(); first.at > now {
		return 0
	}
	return sort.Search(ends.Len(), func(i int) bool {
		e, _ := ends.GetAt(i)
		return e.at > now
	})
}

// Prepared counts the prepared messages, and those among them that are undecided at now.
func (s *Shard) Prepared(now int64) (all, undecided int64) {
	if s.prepared == nil {
		return 0, 0
	}
	return s.PreparedCount(), int64(s.prepared.countUndecided(now))
}

// NextUndecided returns the first time after now at which a prepared message becomes undecided unless its producer
// answers, or 0 if there is none.
func (s *Shard) NextUndecided(now int64) int64 {
	if s.prepared == nil {
		return 0
	}
	next, _ := sorted.AsTree(s.prepared.ends).GetAt(s.prepared.countUndecided(now))
	return next.at
}
