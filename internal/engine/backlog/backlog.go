// Package backlog bounds a queue by the time that new work would wait in it. The age of the oldest item is no such bound:
// at three times the capacity, a new item waits three times as long. Packages engine and mirroring use it to refuse sends.
//
// All times are in milliseconds.
package backlog

const (
	// A queue is congested once all its work has taken longer than slowAfter, for congestedAfter. A short burst or one
	// slow disk write therefore causes no refusal.
	slowAfter, congestedAfter = 500, 500
	// halfLife is about how long a measurement keeps its full weight.
	halfLife = 1000
	// Exceeds is false unless both the backlog and the measured bytes exceed minBytes. A smaller sample measures
	// latency, not bandwidth.
	minBytes = 64 << 10
)

// Meter measures how fast a congested queue drains. The zero value is ready to use.
type Meter struct {
	lastDone      int64 // when the latest batch was done
	slowSince     int64 // when the first of consecutive slow batches was done; 0 if the latest batch was fast
	bytes, millis int64 // decaying sums over these batches
	measured      int64 // their bytes, without decay
}

// Done records that a batch has left the queue. queuedAt is when its first item was added.
func (m *Meter) Done(now, queuedAt int64, bytes int) {
	switch {
	case now-queuedAt <= slowAfter:
		m.Reset(now)
		return
	case !m.slowAt(queuedAt):
		*m = Meter{lastDone: m.lastDone, slowSince: now}
	case m.millis > halfLife:
		m.bytes, m.millis = m.bytes/2, m.millis/2
	}
	m.bytes += int64(bytes)
	m.measured += int64(bytes)
	m.millis += now - max(m.lastDone, queuedAt)
	m.lastDone = now
}

// Reset discards the measurements.
func (m *Meter) Reset(now int64) { *m = Meter{lastDone: now} }

// Congested reports whether the queue has been slow for some time. queuedAt is when its oldest item was added.
func (m *Meter) Congested(now, queuedAt int64) bool {
	return m.slowAt(queuedAt) && now-m.slowSince >= congestedAfter
}

// slowAt reports whether the latest batch was slow, and the queue did not run idle before its next item was added.
func (m *Meter) slowAt(queuedAt int64) bool {
	return m.slowSince != 0 && queuedAt <= m.lastDone+slowAfter
}

// Exceeds reports whether the queue is congested, and needs longer than limit for the bytes. queuedAt is when its oldest
// item was added.
func (m *Meter) Exceeds(now, queuedAt int64, bytes int, limit int64) bool {
	return m.Congested(now, queuedAt) && min(int64(bytes), m.measured) > minBytes && int64(bytes)*m.millis > limit*m.bytes
}
