package store

// gapCost is what it costs to skip other messages between two runs of a queue, in bytes read. It is the usual
// read-ahead of Linux, and about the time of three reads on a disk that allows 3,000 reads or 125 MB a second.
const gapCost = 128 << 10

// mixture estimates how much of a segment consumers must read if each queue is drained at a different time. It gets the
// live runs of the segment, queue by queue.
type mixture struct {
	queues []queueShare // the queues with waiting messages
	live   int64        // bytes of all live messages; a shared message counts once
}

// queueShare describes the waiting messages of one queue in a segment.
type queueShare struct {
	queue       uint64
	first, last uint64 // entries
	own, shared runTotal
}

// runTotal sums up runs. Sorting places a message with the first queue that refers to it, so it counts as own for that
// queue, and as shared for all later ones.
type runTotal struct{ runs, bytes int64 }

// add counts a run. newBytes is the size of its messages that no earlier run has had.
func (m *mixture) add(run Run, newBytes int64) {
	m.live += newBytes
	if !run.Waiting {
		return
	}
	if n := len(m.queues); n == 0 || m.queues[n-1].queue != run.Queue {
		m.queues = append(m.queues, queueShare{queue: run.Queue, first: run.Index})
	}
	q := &m.queues[len(m.queues)-1]
	q.first = min(q.first, run.Index)
	q.last = max(q.last, run.Index)
	total := &q.own
	if newBytes < int64(run.Bytes) {
		total = &q.shared
	}
	total.runs++
	total.bytes += int64(run.Bytes)
}

// worthSorting reports whether at least half of the live bytes wait for consumers, and sorting would save more than
// half of their reading. entries is the number of the segment's entries.
func (m *mixture) worthSorting(entries uint64) bool {
	var waiting, unsorted, sorted int64
	for _, q := range m.queues {
		// A queue reads no more than everything from its first message to its last.
		extent := int64(float64(m.live) * float64(q.last-q.first+1) / float64(entries))
		cost := func(runs, bytes int64) int64 { return max(bytes, min(extent, bytes+(runs-1)*gapCost)) }
		waiting += q.own.bytes
		unsorted += cost(q.own.runs+q.shared.runs, q.own.bytes+q.shared.bytes)
		sorted += q.own.bytes + cost(q.shared.runs, q.shared.bytes)
	}
	return 2*waiting >= m.live && unsorted > 2*sorted
}
