package store

import (
	"math"
	"slices"
)

// gapCost is what it costs to skip other messages between two runs of a queue, in bytes read. It is the usual
// read-ahead of Linux, and about the time of three reads on a disk that allows 3,000 reads or 125 MB a second.
const gapCost = 128 << 10

// never is the time at which a file is sorted if sorting does not pay off.
const never = math.MaxInt64

// mixture estimates how much of a segment consumers must read if each queue is drained at a different time. It gets the
// live runs of the segment, queue by queue.
//
// Sorting stores a message with the first queue in which it waits. That queue is the message's owner.
type mixture struct {
	now int64 // cluster time; messages with a later Run.Due are delayed

	queues  []queueShare        // the queues with waiting messages
	owners  map[uint64][]uint32 // by entry and slot: 1 + the owner's index in queues, or 0
	live    int64               // bytes of all live messages; a shared message counts once
	delayed dueTimes
}

// queueShare describes the waiting messages of one queue in a segment.
type queueShare struct {
	queue    uint64
	due, all reading // without and with the delayed messages
}

// reading describes the messages that the consumers of one queue read.
type reading struct {
	first, last uint64 // entries
	total       runTotal
	own         int64               // bytes of the messages that the queue owns
	shared      map[uint32]runTotal // the other messages, by the values of mixture.owners
}

// runTotal sums up runs.
type runTotal struct{ runs, bytes int64 }

func (t runTotal) plus(bytes int64) runTotal { return runTotal{t.runs + 1, t.bytes + bytes} }

// cost returns the bytes that are read for the runs, if they lie within extent bytes of a file.
func (t runTotal) cost(extent int64) int64 {
	return max(t.bytes, min(extent, t.bytes+(t.runs-1)*gapCost))
}

// add counts a run. newBytes is the size of its messages that no earlier run has had.
func (m *mixture) add(run Run, newBytes int64) {
	m.live += newBytes
	if !run.Waiting {
		return
	}
	if n := len(m.queues); n == 0 || m.queues[n-1].queue != run.Queue {
		m.queues = append(m.queues, queueShare{queue: run.Queue})
	}
	q := &m.queues[len(m.queues)-1]
	own, owner := m.claim(run)
	q.all.add(run, own, owner)
	if run.Due > m.now {
		m.delayed.add(run.Due, int64(run.Bytes))
		return
	}
	q.due.add(run, own, owner)
}

// claim makes the newest queue the owner of the run's messages that have none. It returns their size, and the owner of
// one of the other messages, or 0.
func (m *mixture) claim(run Run) (own int64, owner uint32) {
	if m.owners == nil {
		m.owners = map[uint64][]uint32{}
	}
	owners, end := m.owners[run.Index], int(run.Slot)+int(run.N)
	if len(owners) < end {
		owners = append(owners, make([]uint32, end-len(owners))...)
		m.owners[run.Index] = owners
	}
	var claimed int64
	for slot := int(run.Slot); slot < end; slot++ {
		if owners[slot] != 0 {
			owner = owners[slot]
			continue
		}
		owners[slot] = uint32(len(m.queues))
		claimed++
	}
	return int64(run.Bytes) * claimed / int64(run.N), owner
}

// ownerOf returns the queue with which sorting stores a message. holder is any queue that refers to the message.
func (m *mixture) ownerOf(ref Ref, holder uint64) uint64 {
	if owners := m.owners[ref.Index]; int(ref.Slot) < len(owners) && owners[ref.Slot] != 0 {
		return m.queues[owners[ref.Slot]-1].queue
	}
	return holder
}

// add counts a run with the results of mixture.claim.
func (r *reading) add(run Run, own int64, owner uint32) {
	if r.total.runs == 0 {
		r.first = run.Index
	}
	r.first = min(r.first, run.Index)
	r.last = max(r.last, run.Index)
	r.total = r.total.plus(int64(run.Bytes))
	r.own += own
	if owner == 0 {
		return
	}
	if r.shared == nil {
		r.shared = map[uint32]runTotal{}
	}
	r.shared[owner] = r.shared[owner].plus(int64(run.Bytes) - own)
}

// sortFrom returns 0 if the segment is worth sorting now. If it is so only with its delayed messages, sortFrom returns
// the time to examine it again, which is after m.now. Otherwise it returns never. entries is the number of the
// segment's entries.
func (m *mixture) sortFrom(entries uint64) int64 {
	worthNow, waiting := m.worthSorting(entries, func(q *queueShare) *reading { return &q.due })
	worthLater, _ := m.worthSorting(entries, func(q *queueShare) *reading { return &q.all })
	switch {
	case worthNow:
		return 0
	case !worthLater || m.delayed.bytes == 0:
		return never
	case 2*waiting < m.live:
		return m.delayed.timeOf(m.live/2 - waiting)
	}
	return m.delayed.timeOf(m.delayed.bytes / 2)
}

// worthSorting reports whether at least half of the live bytes wait for consumers, and sorting would save more than
// half of their reading. It also returns the bytes that wait. pick selects the messages that count.
func (m *mixture) worthSorting(entries uint64, pick func(*queueShare) *reading) (worth bool, waiting int64) {
	var unsorted, sorted int64
	for i := range m.queues {
		r := pick(&m.queues[i])
		waiting += r.own
		// A queue reads no more than everything from its first message to its last.
		unsorted += r.total.cost(int64(float64(m.live) * float64(r.last-r.first+1) / float64(entries)))
		sorted += r.own
		for owner, runs := range r.shared {
			sorted += runs.cost(m.queues[owner-1].all.own)
		}
	}
	return 2*waiting >= m.live && unsorted > 2*sorted, waiting
}

// maxDueTimes limits the memory of dueTimes. Every message of a segment may have a different due time.
const maxDueTimes = 256

// dueTimes is a sample of the due times of delayed messages.
type dueTimes struct {
	bytes int64   // of all the messages
	times []int64 // the due time of one byte in every 1<<shift
	shift int
}

func (d *dueTimes) add(due, bytes int64) {
	d.bytes += bytes
	for int64(len(d.times))<<d.shift < d.bytes {
		d.times = append(d.times, due)
		if len(d.times) < maxDueTimes {
			continue
		}
		for i := range maxDueTimes / 2 {
			d.times[i] = d.times[2*i]
		}
		d.times = d.times[:maxDueTimes/2]
		d.shift++
	}
}

// timeOf returns the time at which about this many bytes are due. The sample must not be empty.
func (d *dueTimes) timeOf(bytes int64) int64 {
	times := slices.Sorted(slices.Values(d.times))
	return times[min(int(bytes>>d.shift), len(times)-1)]
}
