package engine

import (
	"cmp"
	"slices"
	"sort"

	"github.com/opencmq/cmq/internal/api"
)

// Limits on the calls that wait for an entry. A request beyond them is refused as busy before any work is done for it.
const (
	// Between minQueued and maxQueued bytes may wait; see Machine.queueLimit.
	minQueued = 4 << 20
	maxQueued = 64 << 20
	// spareQueued is how many more bytes may wait for requests without bodies. These are small, and receives and deletes free the
	// capacity that the senders are waiting for.
	spareQueued = 8 << 20
	// maxQueuedFor is how many milliseconds the oldest call may have waited before new calls with bodies are refused; they would
	// wait just as long. Front ends give up on a request after eight seconds. Storing it later wastes the work, and the sender, who
	// gets no acknowledgement, sends it again.
	maxQueuedFor = 4000
)

// callQueue holds the calls that wait for an entry. Consumers' calls that depend on no queued send go into priority, and all others
// into regular: see turn.go.
type callQueue struct {
	priority, regular callList
}

// add queues a call for an entry. Operations on receipt handles have priority.
func (q *callQueue) add(c *Call, now int64) {
	switch c.req.Call.(type) {
	case *api.Delete, *api.Release, *api.ChangeVisibility, *api.DeadLetterNow:
		q.priority.add(c, now)
	default:
		q.regular.add(c, now)
	}
}

func (q *callQueue) bytes() int { return q.priority.bytes + q.regular.bytes }

// isFullFor reports whether the queue has no room for the call. The calls of one shard do not close the queue for other shards.
func (q *callQueue) isFullFor(c *Call, limit int, now int64) bool {
	if len(api.BodiesIn(c.req.Call)) == 0 {
		return q.bytes() > maxQueued+spareQueued
	}
	full := q.bytes() > limit || q.regular.waited(now) > maxQueuedFor || q.priority.waited(now) > maxQueuedFor
	return full && (q.bytes()+c.size > limit+spareQueued/2 || !q.regular.wouldOvertake(c))
}

// callList is a list of waiting calls, in the order in which they get into entries. The calls of one shard keep their order.
//
// While the list has less work than one entry, it is a FIFO list. Beyond that, the shards share the log by fair queuing: a call's turn
// is its cost, added to the turn of its shard's previous call or to the list's progress, whichever is later. So the call of a shard that
// asks for little overtakes the backlog of other shards, and a costly call is overtaken only until the others have had as much.
type callList struct {
	calls      []*Call // Invariant: sorted by turn
	bytes      int
	cost       int // the sum of Call.cost
	unmeasured int // the number of calls whose cost may be far above their estimate
	taken      int // while an entry is filled, the number of calls that have been looked at; no call is inserted before them

	progress int64                 // where the turn of the latest call that got into an entry began
	lastTurn map[api.ShardID]int64 // of each shard's newest call; a missing shard has no turn after progress
}

const (
	// fifoCost is the cost of a full entry.
	fifoCost = 512 << 10
	// maxCallsAhead is how many calls may be before a call that a full queue still accepts.
	maxCallsAhead = 64
)

func (l *callList) add(c *Call, now int64) {
	c.queued = now
	at := len(l.calls)
	if l.isShared() {
		c.turn, at = l.placeOf(c)
		l.setLastTurn(c, c.turn)
	} else {
		if at > 0 {
			l.progress = max(l.progress, l.calls[at-1].turn)
		}
		c.turn, l.lastTurn = l.progress, nil
	}
	l.calls = slices.Insert(l.calls, at, c)
	l.count(c, 1)
}

func (l *callList) isShared() bool { return l.cost > fifoCost || l.unmeasured > 0 }

// flowOf returns the key of the calls that must keep their order with c.
func flowOf(c *Call) api.ShardID {
	if c.replicate != nil { // a request has changes of many units
		return 0
	}
	return c.req.Shard
}

// placeOf returns the turn and the index that a new call gets by fair queuing.
func (l *callList) placeOf(c *Call) (turn int64, at int) {
	turn = max(l.progress, l.lastTurn[flowOf(c)]) + int64(c.cost())
	if l.taken > 0 {
		turn = max(turn, l.calls[l.taken-1].turn)
	}
	return turn, sort.Search(len(l.calls), func(i int) bool { return l.calls[i].turn > turn })
}

// wouldOvertake reports whether a new call would get into one of the next entries, ahead of the backlog.
func (l *callList) wouldOvertake(c *Call) bool {
	turn, at := l.placeOf(c)
	return l.isShared() && at < min(len(l.calls), maxCallsAhead) && turn-l.progress <= fifoCost
}

// charge delays the later calls of c's shard, because c, which is being added to an entry, has cost more than its estimate. Calls that
// already wait are moved only for a cost that outweighs sorting the list.
func (l *callList) charge(c *Call, cost int) {
	l.setLastTurn(c, max(l.lastTurn[flowOf(c)], c.turn)+int64(cost))
	if cost < fifoCost/4 {
		return
	}
	waiting := l.calls[l.taken:]
	for _, later := range waiting {
		if flowOf(later) == flowOf(c) {
			later.turn += int64(cost)
		}
	}
	slices.SortStableFunc(waiting, func(a, b *Call) int { return cmp.Compare(a.turn, b.turn) })
}

// advanceOthers moves the waiting calls forward by cost, except in the shards that have a call for which mayBeCostly is true. Those shards
// thus pay for that cost together. With charge alone, each of a thousand topics could run one costly publish before a larger, but cheap, send.
func (l *callList) advanceOthers(cost int, mayBeCostly func(*Call) bool) {
	costly := make(map[api.ShardID]bool)
	for _, c := range l.calls {
		costly[flowOf(c)] = costly[flowOf(c)] || mayBeCostly(c)
	}
	for _, c := range l.calls {
		if !costly[flowOf(c)] {
			c.turn -= int64(cost)
		}
	}
	for flow, turn := range l.lastTurn {
		if isCostly, waits := costly[flow]; waits && !isCostly {
			l.lastTurn[flow] = turn - int64(cost)
		}
	}
	slices.SortStableFunc(l.calls, func(a, b *Call) int { return cmp.Compare(a.turn, b.turn) })
}

func (l *callList) setLastTurn(c *Call, turn int64) {
	if l.lastTurn == nil {
		l.lastTurn = make(map[api.ShardID]int64)
	}
	l.lastTurn[flowOf(c)] = turn
}

// count adds a call to the sums (sign 1), or removes it (sign -1).
func (l *callList) count(c *Call, sign int) {
	l.bytes += sign * c.size
	l.cost += sign * c.cost()
	if c.isUnmeasured() {
		l.unmeasured += sign
	}
}

// waited returns how many milliseconds the first call has waited.
func (l *callList) waited(now int64) int64 {
	if len(l.calls) == 0 {
		return 0
	}
	return now - l.calls[0].queued
}

// fitting returns how many of the first calls make up about the given number of bytes.
func (l *callList) fitting(bytes int) int {
	for i, c := range l.calls {
		bytes -= c.size
		if bytes < 0 {
			return i + 1
		}
	}
	return len(l.calls)
}

// take returns the i-th call for the entry that is being filled. remove must follow.
func (l *callList) take(i int) *Call {
	l.taken = i + 1
	return l.calls[i]
}

// remove removes the first n calls, except for those in stay, which remain at the head. It clears the freed slots for the garbage
// collector. The remaining calls move to the front of the array only if they are not more than the removed ones; otherwise tens of
// thousands of waiting calls would be copied for every entry.
func (l *callList) remove(n int, stay []*Call) {
	l.taken = 0
	for _, c := range l.calls[:n] {
		l.count(c, -1)
		l.progress = max(l.progress, c.turn-int64(c.cost()))
	}
	for _, c := range stay {
		l.count(c, 1)
	}
	n -= len(stay)
	copy(l.calls[n:], stay)
	if left := len(l.calls) - n; left > n {
		clear(l.calls[:n])
		l.calls = l.calls[n:]
	} else {
		copy(l.calls, l.calls[n:])
		clear(l.calls[left:])
		l.calls = l.calls[:left]
	}
}
