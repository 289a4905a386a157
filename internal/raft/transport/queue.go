package transport

import (
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/raft/set"
)

// item is one frame that waits to be written. payload and what msg refers to must not change until then.
type item struct {
	typ     uint8
	flags   uint8
	set     api.SetID
	id      uint64      // request, reply, cancel
	payload []byte      // request, reply, pong
	msg     set.Message // message
	call    *pendingCall
	server  *server // of a reply that is in server.unsent
}

// itemCost is the size that an item counts for in addition to its bytes.
const itemCost = 128

// queue holds the frames that wait for one connection's writer. It is limited by count and by bytes. The push methods differ in what
// they do when it is full.
type queue struct {
	wake chan struct{} // has one token while items wait

	calls atomic.Bool // the queue carries calls, which many goroutines push; Raft messages come from only a few

	mu       sync.Mutex
	room     sync.Cond // signalled when items are taken or the queue is shut
	items    []item
	bytes    int
	maxItems int
	maxBytes int
	shut     bool
}

func newQueue(maxItems, maxBytes int) *queue {
	q := &queue{wake: make(chan struct{}, 1), maxItems: maxItems, maxBytes: maxBytes}
	q.room.L = &q.mu
	return q
}

type pushResult int

const (
	pushOK   pushResult = iota
	pushFull            // the queue is at its limit
	pushShut            // the queue is shut
)

// push adds the item if there is room. size is its bytes beyond itemCost.
func (q *queue) push(it item, size int) pushResult {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.shut:
		return pushShut
	case q.fullLocked(size):
		return pushFull
	}
	q.addLocked(it, size)
	return pushOK
}

// pushUnbounded ignores the limits. It is for replies, whose senders must not block; waitForRoom limits replies instead. It returns
// false if the queue is shut.
func (q *queue) pushUnbounded(it item, size int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.shut {
		q.addLocked(it, size)
	}
	return !q.shut
}

// pushAlways is pushUnbounded for small items.
func (q *queue) pushAlways(it item) { q.pushUnbounded(it, 0) }

// waitForRoom waits until something could be pushed, or the queue is shut.
func (q *queue) waitForRoom() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.shut && q.fullLocked(0) {
		q.room.Wait()
	}
}

func (q *queue) full(size int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.fullLocked(size)
}

// fullLocked lets one item of any size into an empty queue.
func (q *queue) fullLocked(size int) bool {
	n := len(q.items)
	return n >= q.maxItems || n > 0 && q.bytes+size+itemCost > q.maxBytes
}

func (q *queue) addLocked(it item, size int) {
	if it.typ == typeRequest || it.typ == typeReply {
		q.calls.Store(true)
	}
	q.items = append(q.items, it)
	q.bytes += size + itemCost
	if len(q.items) == 1 {
		wake.Signal(q.wake)
	}
}

// take returns all queued items, and reuses spare as the new, empty list.
func (q *queue) take(spare []item) []item {
	clear(spare)
	q.mu.Lock()
	defer q.mu.Unlock()
	items := q.items
	q.items, q.bytes = spare[:0], 0
	q.room.Broadcast()
	return items
}

// putBack returns unwritten items to the front of the queue, for the next connection.
func (q *queue) putBack(items []item) {
	if len(items) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	since := q.items
	q.items = nil
	for i := range items {
		_, messageSize := classify(&items[i].msg)
		q.addLocked(items[i], len(items[i].payload)+messageSize)
	}
	q.items = append(q.items, since...)
}

// close drops what waits and refuses more until open. It returns how many items were dropped.
func (q *queue) close() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.items)
	q.items, q.bytes, q.shut = nil, 0, true
	q.room.Broadcast()
	return n
}

func (q *queue) open() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.shut = false
}
