package client

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// ErrGroupStopped means that a Producer has not sent a message, because an earlier message of its group has finally failed. Sending
// it would leave a gap in the group. Each accepted message of the group that was not in the failed request gets this error, and so
// does each further send to the group, until ResumeGroup is called. Other groups are not affected.
var ErrGroupStopped = errors.New("the message was not sent, because an earlier message of its group has failed; call ResumeGroup to continue")

// ResumeGroup lets the Producer accept messages of a stopped group again: see ErrGroupStopped. Messages that were accepted before still
// fail. To keep the order, send the failed messages again first. If the outcome of a failed message is unknown, the service may
// have stored it, or may still do so; a DedupID makes it safe to send that message again.
func (p *Producer) ResumeGroup(groupID string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if g := p.groups[groupID]; g != nil && g.stopped != nil {
		delete(p.groups, groupID)
	}
}

// producerGroup is the state of one group in a Producer. All fields are guarded by Producer.mu.
type producerGroup struct {
	queue      *batchQueue // has all unfinished messages of the group
	unfinished int
	stopped    error // wraps ErrGroupStopped; nil: no message has failed
}

// batchQueue is a sequence of batches that a Producer sends in order. All fields are guarded by Producer.mu.
type batchQueue struct {
	ordered bool        // a batch is sent only after the previous one has finished
	busy    bool        // the queue is ordered, and a worker is sending one of its batches
	grouped int         // unfinished messages that have a group
	ready   []*batch    // closed batches that wait for a worker
	open    *batch      // the batch that accepts messages; nil: the next message creates one
	linger  *time.Timer // closes the open batch; nil if not running
	lastLen int         // messages of the batch that was closed last; a new batch gets this capacity
}

// closeBatch moves the open batch, if there is one, to the ready list.
func (q *batchQueue) closeBatch() {
	if q.open == nil {
		return
	}
	q.ready = append(q.ready, q.open)
	q.lastLen = len(q.open.messages)
	q.open = nil
	if q.linger != nil {
		q.linger.Stop()
		q.linger = nil
	}
}

// sendable returns the batch that a worker may send now, or nil.
func (q *batchQueue) sendable(linger time.Duration) *batch {
	if q.busy {
		return nil
	}
	return q.first(linger)
}

// first returns the oldest batch that need not wait for more messages, or nil.
func (q *batchQueue) first(linger time.Duration) *batch {
	switch {
	case len(q.ready) > 0:
		return q.ready[0]
	case linger == 0:
		return q.open
	}
	return nil
}

// take removes and returns the batch that first has returned.
func (q *batchQueue) take() *batch {
	if len(q.ready) == 0 {
		q.closeBatch()
	}
	b := q.ready[0]
	q.ready[0] = nil
	q.ready = q.ready[1:]
	q.busy = q.ordered
	return b
}

// assignQueueLocked returns the queue for a new message, and adds the message to its group. It fails if the group is stopped.
func (p *Producer) assignQueueLocked(m *outgoing) (*batchQueue, error) {
	if m.fields[wire.GroupID] == "" {
		return p.queues[0], nil
	}
	g := p.groups[m.fields[wire.GroupID]]
	if g == nil {
		g = &producerGroup{queue: p.queueForNewGroupLocked()}
		p.groups[m.fields[wire.GroupID]] = g
	}
	if g.stopped != nil {
		return nil, g.stopped
	}
	m.group = g
	g.unfinished++
	g.queue.grouped++
	return g.queue, nil
}

// queueForNewGroupLocked returns the ordered queue with the fewest messages, so that the groups use all requests of InFlight.
func (p *Producer) queueForNewGroupLocked() *batchQueue {
	if p.o.InFlight == 1 {
		return p.queues[0] // the only worker keeps the order of all messages, with and without a group
	}
	if len(p.queues) <= p.o.InFlight {
		p.queues = append(p.queues, &batchQueue{ordered: true})
	}
	return slices.MinFunc(p.queues[1:], func(a, b *batchQueue) int { return cmp.Compare(a.grouped, b.grouped) })
}

// releaseGroupsLocked records that a batch has finished, so that the next batch of its queue can be sent.
func (p *Producer) releaseGroupsLocked(b *batch) {
	b.queue.busy = false
	for i := range b.messages {
		g := b.messages[i].group
		if g == nil {
			continue
		}
		g.unfinished--
		g.queue.grouped--
		if g.unfinished == 0 && g.stopped == nil {
			delete(p.groups, b.messages[i].fields[wire.GroupID])
		}
	}
}

// maybeStopGroup stops the group of a message that has an error, unless the message is stored or Close has abandoned all messages.
func (p *Producer) maybeStopGroup(m *outgoing) {
	if m.group == nil || OutcomeOf(m.err) == Stored || p.ctx.Err() != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// The cause is not wrapped, because its outcome is not the outcome of the later messages.
	m.group.stopped = fmt.Errorf("group %q: %w; the earlier error was: %v", m.fields[wire.GroupID], ErrGroupStopped, m.err)
}

// failIfStopped gives a message the error of its group if that group is stopped, and reports whether it has done so.
func (p *Producer) failIfStopped(m *outgoing) bool {
	if m.group == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	m.err = m.group.stopped
	return m.err != nil
}
