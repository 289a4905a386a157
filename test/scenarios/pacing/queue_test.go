package pacing

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// message is a message of the model queue. Its number is its body, its id and its index in queue.all.
type message struct {
	number   int
	group    string
	good     bool
	sent     time.Time
	receives int
	lock     *time.Timer // nil unless the message is locked
	lane     *lane
}

// lane has the receivable messages of one group of a fair queue, or of a whole other queue.
type lane struct {
	fresh    []*message // with fifo: the first message of each group
	returned []*message // ordered by number
	taken    int        // how many messages it has given out
	turn     int        // queue.turn when it became ready, or was served last
	locked   int
}

func (l *lane) isReady() bool { return len(l.fresh)+len(l.returned) > 0 }

// rank is as in a shard, where a message that waits for its retry holds its group back.
func (l *lane) rank() int { return l.turn + 16*l.locked }

func (l *lane) pop() *message {
	from := &l.returned
	if len(l.returned) == 0 || (l.taken%2 == 0 && len(l.fresh) > 0) {
		from = &l.fresh
	}
	m := (*from)[0]
	*from = (*from)[1:]
	l.taken++
	l.locked++
	return m
}

// queue is a model of a shard. As there, returned and new messages alternate, and groups take turns.
type queue struct {
	fifo    bool
	fair    bool // each group has a lane; not with fifo
	settled func(m message, delivered bool)

	mu      sync.Mutex
	all     []*message
	lanes   map[string]*lane
	behind  map[string][]*message // with fifo: the other messages of each group that has any message
	turn    int                   // the newest turn that was given out
	changed chan struct{}

	unreceived int       // messages, sent or not, whose receive count is 0
	drained    time.Time // when unreceived first became 0
}

func (q *queue) send(m *message) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.all = append(q.all, m)
	m.lane = q.laneLocked(m.group)
	if waiting, busy := q.behind[m.group]; busy {
		q.behind[m.group] = append(waiting, m)
		return
	}
	if q.fifo {
		q.behind[m.group] = nil
	}
	q.offerLocked(m)
}

func (q *queue) laneLocked(group string) *lane {
	if !q.fair {
		group = ""
	}
	if q.lanes[group] == nil {
		q.lanes[group] = new(lane)
	}
	return q.lanes[group]
}

// nextLocked returns the ready lane with the lowest rank, or nil.
func (q *queue) nextLocked() (next *lane) {
	for _, l := range q.lanes {
		if l.isReady() && (next == nil || cmp.Or(l.rank()-next.rank(), l.turn-next.turn) < 0) {
			next = l
		}
	}
	return next
}

func (q *queue) offerLocked(m *message) {
	l := m.lane
	if !l.isReady() {
		q.turn++
		l.turn = q.turn
	}
	if m.receives == 0 || q.fifo {
		l.fresh = append(l.fresh, m)
	} else {
		at, _ := slices.BinarySearchFunc(l.returned, m, func(a, b *message) int { return a.number - b.number })
		l.returned = slices.Insert(l.returned, at, m)
	}
	if q.changed != nil {
		close(q.changed)
		q.changed = nil
	}
}

// receive locks up to n messages, and waits for the first.
func (q *queue) receive(ctx context.Context, n int, wait, lock time.Duration) []message {
	for until := time.Now().Add(wait); ctx.Err() == nil; {
		list, changed := q.take(n, lock)
		if len(list) > 0 || !time.Now().Before(until) {
			return list
		}
		select {
		case <-changed:
		case <-time.After(time.Until(until)):
		case <-ctx.Done():
		}
	}
	return nil
}

func (q *queue) take(n int, lock time.Duration) (list []message, changed chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for l := q.nextLocked(); l != nil && len(list) < n; l = q.nextLocked() {
		m := l.pop()
		q.turn++
		l.turn = q.turn
		m.receives++
		if m.receives == 1 {
			q.unreceived--
		}
		if q.unreceived == 0 && q.drained.IsZero() {
			q.drained = time.Now()
		}
		m.lock = time.AfterFunc(lock, func() { q.unlock(m) })
		list = append(list, *m)
	}
	if q.changed == nil {
		q.changed = make(chan struct{})
	}
	return list, q.changed
}

func (q *queue) unlock(m *message) {
	q.mu.Lock()
	defer q.mu.Unlock()
	m.lock = nil
	m.lane.locked--
	q.offerLocked(m)
}

// changeLock lets a lock end after d. If undo is set, the receive does not count.
func (q *queue) changeLock(number int, d time.Duration, undo bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := q.all[number]
	if undo {
		m.receives--
	}
	if m.receives == 0 {
		q.unreceived++
	}
	m.lock.Reset(d)
}

// remove removes a locked message that was delivered or given up.
func (q *queue) remove(number int, delivered bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := q.all[number]
	m.lock.Stop()
	m.lane.locked--
	q.settled(*m, delivered)
	if waiting := q.behind[m.group]; len(waiting) > 0 {
		q.behind[m.group] = waiting[1:]
		q.offerLocked(waiting[0])
	} else {
		delete(q.behind, m.group)
	}
}
