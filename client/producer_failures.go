package client

import (
	"cmp"
	"fmt"
)

// unreadFailures counts the failed messages whose result no Wait has returned, so that Flush can report them. It
// keeps no message. All fields are guarded by Producer.mu.
//
// A Flush that reports failures starts a new count. Other calls that were waiting then follow next, and so report these
// failures too.
type unreadFailures struct {
	count         int
	first, latest error // first is nil once that message's result has been read
	firstOf       *failureNote
	next          *unreadFailures
}

// failureNote connects a failed message with its count.
type failureNote struct{ in *unreadFailures }

// noteFailuresLocked counts the unread failures of a finished batch.
func (p *Producer) noteFailuresLocked(b *batch) {
	for i := range b.messages {
		m := &b.messages[i]
		if m.err == nil || m.readers > 0 {
			continue
		}
		u := p.unread
		m.note = &failureNote{u}
		if u.count == 0 {
			u.first = m.err
			u.firstOf = m.note
		}
		u.latest = m.err
		u.count++
	}
}

// addReader records that a call of Wait will return the result of the message.
func (f Future) addReader() {
	f.b.producer.mu.Lock()
	defer f.b.producer.mu.Unlock()
	m := &f.b.messages[f.i]
	m.readers++
	if m.note == nil {
		return
	}
	u := m.note.in
	u.count--
	if u.firstOf == m.note {
		u.first = nil
	}
	m.note = nil
}

// maybeRemoveReader undoes addReader. It returns false if the result is there, which the caller must then return.
func (f Future) maybeRemoveReader() bool {
	f.b.producer.mu.Lock()
	defer f.b.producer.mu.Unlock()
	if isClosed(f.b.done) {
		return false
	}
	f.b.messages[f.i].readers--
	return true
}

// reportFailures returns the error of a Flush that began when from was the current count.
func (p *Producer) reportFailures(from *unreadFailures) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var report flushError
	for u := from; u != nil; u = u.next {
		if u.count > 0 {
			report.count += u.count
			report.example = cmp.Or(report.example, u.first, u.latest)
		}
	}
	if report.count == 0 {
		return nil
	}
	p.unread.next = new(unreadFailures)
	p.unread = p.unread.next
	return &report
}

// flushError is the error of a Flush or Close after messages have failed. Other messages may be stored, so its outcome
// is Unknown.
type flushError struct {
	count   int
	example error
}

func (e *flushError) Error() string {
	if e.count == 1 {
		return fmt.Sprintf("1 message has failed: %v", e.example)
	}
	return fmt.Sprintf("%d messages have failed, one of them with: %v", e.count, e.example)
}

func (e *flushError) Unwrap() error { return e.example }
