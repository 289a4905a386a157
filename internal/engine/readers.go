package engine

import (
	"sync"

	"github.com/opencmq/cmq/internal/api"
)

// readers is a pool of goroutines that read messages for results, off the loop. One goroutine is enough for messages in memory,
// which is the usual case. More goroutines start when results pile up behind a read from disk.
//
// A reader that leaves results in the queue starts another reader, but only if the previously started one is already running. While
// the processors are busy, that one does not get to run. So a burst of results from memory uses no more goroutines than there are
// free processors.
//
// A reader takes several results of a burst at a time. Messages that one entry delivered were often also stored by one entry, and
// are cheaper to read together. It leaves enough results for other readers in case it has to wait for the disk.
type readers struct {
	mu       sync.Mutex
	waiting  []readJob
	running  int
	limit    int  // maximum of running; the same for all results of one pool
	starting bool // a reader was started and is not running yet
}

// readJob is a result whose messages must be read.
type readJob struct {
	t *task
	r *Result
}

const (
	maxReaders   = 16 // a disk gains nothing from more concurrent reads
	maxSearchers = 1  // searches must leave the processors to other work
	// shareOf limits a reader to 1/shareOf of the waiting results. It takes at least one result, and further ones only up to
	// minReplyMessages messages in total, because their replies leave only when all are read.
	shareOf = 4
	// Behind longQueue results, a receive gets about maxShortBytes, so that a burst of large batches delays others little.
	longQueue     = 4 * maxReaders
	maxShortBytes = 1 << 20
)

// add queues a result for reading. It runs on the loop, and never blocks.
func (q *readers) add(start func(func()), u readJob) {
	q.mu.Lock()
	q.limit = u.r.readerLimit()
	u.r.shorten = len(q.waiting) >= longQueue && u.t.mayShorten()
	q.waiting = append(q.waiting, u)
	more := q.moreLocked()
	q.mu.Unlock()
	if more {
		start(func() { q.run(start) })
	}
}

// moreLocked reports whether the caller must start another reader, and counts that reader as running.
func (q *readers) moreLocked() bool {
	if q.starting || len(q.waiting) == 0 || q.running == q.limit {
		return false
	}
	q.running++
	q.starting = true
	return true
}

// run reads results until the queue is empty.
func (q *readers) run(start func(func())) {
	q.mu.Lock()
	q.starting = false
	q.mu.Unlock()
	var room [minReplyMessages]readJob
	for {
		share, more := q.take(room[:0])
		if more {
			start(func() { q.run(start) })
		}
		if len(share) == 0 {
			return
		}
		fill(share)
		clear(share)
	}
}

// take appends a reader's next results to share. If it appends none, the reader must end. more means that the reader must start
// another reader.
func (q *readers) take(share []readJob) (_ []readJob, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		q.waiting = nil
		q.running--
		return share, false
	}
	n := q.shareLocked()
	share = append(share, q.waiting[:n]...)
	clear(q.waiting[:n])
	q.waiting = q.waiting[n:]
	return share, q.moreLocked()
}

// shareLocked returns how many of the waiting results a reader takes.
func (q *readers) shareLocked() int {
	n, messages := 1, q.waiting[0].r.unreadCount()
	for ; n < len(q.waiting)/shareOf; n++ {
		messages += q.waiting[n].r.unreadCount()
		if messages > minReplyMessages {
			break
		}
	}
	return n
}

// fill reads the messages of results that belong to one Service. It may block on the disk.
func fill(share []readJob) {
	results := make([]*Result, 0, len(share))
	wanted, receives := share[:0], 0
	for _, u := range share {
		if u.t.settled.Load() {
			u.t.releaseUnclaimed(u.r.Reply.Deliveries())
			continue
		}
		wanted, results = append(wanted, u), append(results, u.r)
		if call := u.t.req.Call; api.IsJoined(call) {
			receives += len(u.r.positions)
		} else if call.Kind() == api.KindReceive {
			receives++
		}
	}
	if len(results) == 0 {
		return
	}
	wanted[0].t.s.read(results, receives)
	for _, u := range wanted {
		u.t.filled(u.r)
	}
}

func (s *Service) read(results []*Result, receives int) {
	if receives > 0 && s.Reading != nil {
		defer s.Reading(receives)()
	}
	s.Machine.ReadBodies(results...)
}
