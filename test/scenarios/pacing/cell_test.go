package pacing

import (
	"cmp"
	"fmt"
	"testing"
	"time"
)

// cell is the result of one consumer with one endpoint and one kind of load. It counts only good messages.
type cell struct {
	// share is the percentage of the possible messages that were delivered. With a backlog and no outage, the possible
	// messages are those that the endpoint's capacity and the consumer's concurrency allow, after the time for growth.
	share      int
	duplicates int
	givenUp    int
	retried    int // messages that needed more than one attempt
	// recovery is the longest time in which the endpoint was up and new messages waited, but none was delivered. If the
	// endpoint fails every first request, a message counts as new until its second.
	recovery time.Duration
	// speed is the messages a second that were delivered while a backlog had new messages. It is 0 with steady traffic.
	speed float64
	// probes is the requests a second that the endpoint got during its outage. The cell's text omits it.
	probes float64
}

func (c cell) String() string {
	const format = "%d%% %d/%d/%d %.0fs %.4g/s"
	return fmt.Sprintf(format, c.share, c.duplicates, c.givenUp, c.retried, c.recovery.Seconds(), c.speed)
}

const (
	groups = 50
	// growthTrips is how many round trips a push needs to reach its highest concurrency.
	growthTrips = 36
	// grace is the time for the last messages of steady traffic.
	grace = 20 * time.Second
)

// run is the course of one cell. The queue's lock guards the fields that settled changes.
type run struct {
	server   *server
	queue    *queue
	deadline time.Time // later deliveries do not count towards the share
	good     int
	finished chan struct{} // closed when all good messages are settled

	cell
	inTime, settledGood int
	fromBacklog         int       // messages that were delivered before the queue was drained
	flowed              time.Time // when a first attempt last succeeded
}

// measure sends a number of messages, at once or evenly during length, and waits for them until length has passed.
func measure(t *testing.T, row *row, c consumer, backlog bool, messages int, length time.Duration) cell {
	began, interval := time.Now(), length/time.Duration(messages)
	s := newServer(row.endpoint)
	if row.outage > 0 {
		s.down = began.Add(30*time.Second + time.Millisecond)
		if backlog {
			s.down = began.Add(time.Second + time.Millisecond)
		}
		s.up = s.down.Add(row.outage)
	}
	all, good := row.messages(messages)
	r := &run{server: s, deadline: began.Add(length + grace), good: good, finished: make(chan struct{})}
	capacity := row.capacity(c.concurrency)
	if backlog && row.outage == 0 {
		needed := time.Duration(float64(messages) / capacity * float64(time.Second))
		if capacity*row.latency.Seconds() > 16 {
			needed += growthTrips * row.latency
		}
		r.deadline = began.Add(min(needed+row.latency, length))
	}
	q := &queue{fifo: c.name == "fifo", settled: r.settled, behind: make(map[string][]*message)}
	q.fair = row.fair && !q.fifo
	q.lanes = make(map[string]*lane)
	r.queue, q.unreceived = q, messages
	c.start(t, q, s, c.fixed)
	for _, m := range all {
		m.sent = time.Now()
		q.send(m)
		if !backlog {
			<-time.After(interval)
		}
	}
	select {
	case <-r.finished:
	case <-time.After(time.Until(began.Add(length + grace))):
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	for _, m := range all {
		if m.good && m.receives < s.neededRequests() && !q.fifo { // a FIFO group may wait for its own retry
			r.noteWait(m)
		}
	}
	possible := min(float64(good), capacity*(r.deadline.Sub(began)-row.outage).Seconds())
	r.share, r.duplicates = min(int(100*float64(r.inTime)/possible+0.5), 100), s.duplicates()
	if row.outage > 0 {
		r.probes = float64(s.requestsInOutage()) / row.outage.Seconds()
	}
	if backlog {
		r.speed = float64(r.fromBacklog) / cmp.Or(q.drained, time.Now()).Sub(began).Seconds()
	}
	return r.cell
}

// messages returns the messages of a row, and how many are good. A bad message shares no group with good messages.
func (r *row) messages(n int) (all []*message, good int) {
	for number := range n {
		m := &message{number: number, group: fmt.Sprint(number % groups), good: r.isBad == nil || !r.isBad(number)}
		if r.ownGroups {
			m.group = fmt.Sprint(number)
		}
		if m.good {
			good++
		} else {
			m.group = cmp.Or(r.badGroup, fmt.Sprint("bad", number))
		}
		all = append(all, m)
	}
	return all, good
}

func (r *run) settled(m message, delivered bool) {
	if !m.good {
		return
	}
	if m.receives > 1 {
		r.retried++
	}
	if delivered && m.receives == r.server.neededRequests() {
		r.noteWait(&m)
		r.flowed = time.Now()
	}
	if !delivered {
		r.givenUp++
	} else if !time.Now().After(r.deadline) {
		r.inTime++
	}
	if delivered && r.queue.drained.IsZero() {
		r.fromBacklog++
	}
	r.settledGood++
	if r.settledGood == r.good {
		close(r.finished)
	}
}

// noteWait updates recovery with a new message that has waited until now.
func (r *run) noteWait(m *message) {
	since := latest(r.flowed, m.sent)
	if time.Now().After(r.server.down) {
		since = latest(since, r.server.up)
	}
	r.recovery = max(r.recovery, time.Since(since))
}
