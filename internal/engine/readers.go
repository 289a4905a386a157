package engine

import (
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api"
)

// readers is a pool of goroutines that read messages for results, off the loop. One goroutine is enough for messages in
// memory, which is the usual case. More goroutines start when results pile up behind a read from disk.
//
// Each shard has its own line of results. A line that has no reader gets one, however many readers the other lines
// have. So a result in memory never waits for a reader that another shard's disk read has blocked, and the pool need
// not know what the page cache has. The lines take turns to get further readers.
//
// A reader that leaves results waiting starts another reader, but only if the previously started one is already
// running. While the processors are busy, that one does not get to run. So a burst of results from memory uses no more
// goroutines than there are free processors.
//
// A reader takes several results of a line at a time. Messages that one entry delivered were often also stored by one
// entry, and are cheaper to read together. It leaves enough results for other readers in case it has to wait for the disk.
type readers struct {
	mu    sync.Mutex
	lines map[api.ShardID]*readLine // the lines that have waiting results or readers
	spare *readLine                 // an empty line, which saves an allocation for each result under light load

	// A line with waiting results is in exactly one of these lists, in the order of its next turn.
	unserved []*readLine // the lines without a reader
	served   []*readLine // the other lines

	waiting  int          // results in all lines
	running  int          // readers
	limits   readerLimits // the same for all results of one pool
	starting bool         // a reader was started and is not running yet
}

// readLine has the results of one shard that wait for a reader, oldest first.
type readLine struct {
	shard   api.ShardID
	waiting []readJob
	readers int // how many readers have taken results from this line and not finished them
}

// readJob is a result whose messages must be read.
type readJob struct {
	t *task
	r *Result
}

// readerLimits says how many readers a pool may have when one of them takes results from a line.
type readerLimits struct {
	unserved int // if the line has no reader yet
	served   int // otherwise
}

const (
	maxReaders = 16 // a disk gains nothing from more concurrent reads
	// maxShardsRead is how many shards get a reader at the same time. Each reader that waits for the disk takes a thread.
	maxShardsRead = 128
	// maxShardsSearched is the same for searches. A shard has one at a time; Config.RunSearch limits their processors.
	maxShardsSearched = 16
	// shareOf limits a reader to 1/shareOf of a line's results. It takes at least one result, and further ones only up to
	// minReplyMessages messages in total, because their replies leave only when all are read.
	shareOf = 4
	// Behind longQueue results, a receive gets about maxShortBytes, so that a burst of large batches delays others little.
	longQueue     = 4 * maxReaders
	maxShortBytes = 1 << 20
)

// add queues a result for reading. It runs on the loop, and never blocks.
func (q *readers) add(start func(func()), u readJob) {
	u.r.mayShorten = u.t.mayShorten()
	q.mu.Lock()
	q.limits = u.r.readerLimits()
	u.r.shorten = q.waiting >= longQueue && u.r.mayShorten
	line := q.lineLocked(u.t.req.Shard)
	line.waiting = append(line.waiting, u)
	q.waiting++
	if len(line.waiting) == 1 {
		q.awaitTurnLocked(line)
	}
	more := q.moreLocked()
	q.mu.Unlock()
	if more {
		start(func() { q.run(start) })
	}
}

// lineLocked returns the line of a shard, and creates it if necessary.
func (q *readers) lineLocked(shard api.ShardID) *readLine {
	line := q.lines[shard]
	if line != nil {
		return line
	}
	line = q.spare
	q.spare = nil
	if line == nil {
		line = new(readLine)
	}
	if q.lines == nil {
		q.lines = map[api.ShardID]*readLine{}
	}
	line.shard = shard
	q.lines[shard] = line
	return line
}

// awaitTurnLocked puts a line that has waiting results at the end of its list.
func (q *readers) awaitTurnLocked(line *readLine) {
	if line.readers == 0 {
		q.unserved = append(q.unserved, line)
	} else {
		q.served = append(q.served, line)
	}
}

// nextListLocked returns the list whose first line is next if the pool has that many readers, or nil if no line is.
func (q *readers) nextListLocked(running int) *[]*readLine {
	switch {
	case len(q.unserved) > 0 && running <= q.limits.unserved:
		return &q.unserved
	case len(q.served) > 0 && running <= q.limits.served:
		return &q.served
	}
	return nil
}

// moreLocked reports whether the caller must start another reader, and counts that reader as running.
func (q *readers) moreLocked() bool {
	if q.starting || q.nextListLocked(q.running+1) == nil {
		return false
	}
	q.running++
	q.starting = true
	return true
}

// run reads results until no line may have another reader.
func (q *readers) run(start func(func())) {
	var room [minReplyMessages]readJob
	var line *readLine
	for {
		var share []readJob
		var more bool
		line, share, more = q.take(line, room[:0])
		if more {
			start(func() { q.run(start) })
		}
		if line == nil {
			return
		}
		fill(share)
		clear(share)
	}
}

// take ends a reader's work for the line previous, which is nil for a new reader, and appends its next results to share.
// If it returns no line, the reader must end. more means that the reader must start another reader.
func (q *readers) take(previous *readLine, share []readJob) (line *readLine, _ []readJob, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if previous == nil {
		q.starting = false
	} else {
		q.leaveLocked(previous)
	}
	list := q.nextListLocked(q.running)
	if list == nil {
		q.running--
		return nil, nil, false
	}
	line = (*list)[0]
	*list = dropFirst(*list, 1)
	n := line.share()
	share = append(share, line.waiting[:n]...)
	line.waiting = dropFirst(line.waiting, n)
	line.readers++
	q.waiting -= n
	if len(line.waiting) > 0 {
		q.awaitTurnLocked(line)
	}
	return line, share, q.moreLocked()
}

// dropFirst removes the first n elements of a list. A list that becomes empty keeps its remaining capacity.
func dropFirst[T any](list []T, n int) []T {
	clear(list[:n])
	if n == len(list) {
		return list[:0]
	}
	return list[n:]
}

// leaveLocked records that a reader has finished the results that it took from a line.
func (q *readers) leaveLocked(line *readLine) {
	line.readers--
	switch {
	case line.readers > 0:
	case len(line.waiting) == 0:
		delete(q.lines, line.shard)
		q.spare = line
	default:
		i := slices.Index(q.served, line)
		q.served = slices.Delete(q.served, i, i+1)
		q.awaitTurnLocked(line)
	}
}

// share returns how many of the waiting results a reader takes.
func (l *readLine) share() int {
	n, messages := 1, l.waiting[0].r.unreadCount()
	for ; n < len(l.waiting)/shareOf; n++ {
		messages += l.waiting[n].r.unreadCount()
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
	s := wanted[0].t.s
	if receives > 0 && s.Reading != nil {
		defer s.Reading(receives)()
	}
	for len(results) > 0 { // replies leave as they are read, so that a reader holds little memory
		n := s.Machine.bodies.readFirst(results)
		for _, u := range wanted[:n] {
			u.t.filled(u.r)
		}
		wanted = wanted[n:]
		results = results[n:]
	}
}
