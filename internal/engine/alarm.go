package engine

import "container/heap"

// alarm is a callback that the leader runs at a given cluster time. The zero value is not set. An alarm must not be
// copied while it is set.
type alarm struct {
	at    int64  // 0: it is not set
	order uint64 // alarms with the same time fire in the order in which they were set
	fire  func(now int64)
	heap  *alarmHeap // nil: it is not set
	index int        // in heap
}

// dueBy reports whether the alarm is set for this time or an earlier one.
func (a *alarm) dueBy(at int64) bool { return a.heap != nil && a.at <= at }

// cancel unsets the alarm. a may be nil.
func (a *alarm) cancel() {
	if a != nil && a.heap != nil {
		heap.Remove(a.heap, a.index)
	}
}

// alarms is a heap of alarms. Shards and calls own their alarms, move them, and cancel them when they end. So the heap
// does not grow with the number of past events.
type alarms struct {
	heap  alarmHeap
	count uint64
}

// move sets an alarm, and replaces its earlier time and callback.
func (a *alarms) move(owned *alarm, at int64, fire func(now int64)) {
	owned.cancel()
	a.count++
	*owned = alarm{at: at, order: a.count, fire: fire}
	heap.Push(&a.heap, owned)
}

// set sets an alarm without an owner. It cannot be cancelled, so it is only for short pauses.
func (a *alarms) set(at int64, fire func(now int64)) { a.move(new(alarm), at, fire) }

// setTimeout sets the alarm that ends the wait of a call. It is cancelled when the call finishes.
func (a *alarms) setTimeout(c *Call, at int64, fire func(now int64)) {
	if c.timeout == nil {
		c.timeout = new(alarm)
	}
	a.move(c.timeout, at, fire)
}

// next returns the time of the earliest alarm, or 0 if there is none.
func (a *alarms) next() int64 {
	if len(a.heap) == 0 {
		return 0
	}
	return a.heap[0].at
}

// fireDue unsets and runs every alarm whose time has come.
func (a *alarms) fireDue(now int64) {
	for len(a.heap) > 0 && a.heap[0].at <= now {
		fire := a.heap[0].fire
		a.heap[0].cancel()
		fire(now)
	}
}

// clear cancels all alarms.
func (a *alarms) clear() {
	for _, each := range a.heap {
		*each = alarm{}
	}
	a.heap = nil
}

type alarmHeap []*alarm

func (h alarmHeap) Len() int { return len(h) }

func (h alarmHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || (h[i].at == h[j].at && h[i].order < h[j].order)
}

func (h alarmHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *alarmHeap) Push(x any) {
	a := x.(*alarm)
	a.heap, a.index = h, len(*h)
	*h = append(*h, a)
}

func (h *alarmHeap) Pop() any {
	last := len(*h) - 1
	a := (*h)[last]
	(*h)[last] = nil
	*h, *a = (*h)[:last], alarm{}
	return a
}
