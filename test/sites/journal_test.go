//go:build linux && faults

package sites

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
)

// journal records the clients' sends, deliveries and deletes, with their times. Unlike a cluster.Ledger it checks nothing by itself,
// because the allowed outcomes for a message depend on the failovers.
type journal struct {
	mu       sync.Mutex
	messages []*message
	byKey    map[string]*message
	damaged  []string // ids of deliveries with a body that was never sent
}

// message is one send and its outcome.
type message struct {
	key, queue string
	size       int
	asked      time.Time // when the send was due
	started    time.Time // when the send began; after its due time if the producer is behind
	answered   time.Time // zero while the send is in flight
	err        error
	id         string // "": it was not confirmed
	deliveries []delivery
}

type delivery struct {
	id         string
	asked, got time.Time
	deleting   time.Time // when the first delete was sent
	deleted    time.Time // when a delete was confirmed; zero if none was
}

func newJournal() *journal { return &journal{byKey: map[string]*message{}} }

// keys counts the messages of this process.
var keys atomic.Int64

// body returns the key followed by incompressible bytes that are derived from it.
func body(key string, size int) string {
	b := make([]byte, size)
	rand.NewChaCha8(sha256.Sum256([]byte(key))).Read(b)
	copy(b, key+":")
	return string(b)
}

// begin records a send that is due at this time.
func (j *journal) begin(queue string, size int, due time.Time) *message {
	m := &message{key: strconv.FormatInt(keys.Add(1), 36), queue: queue, size: size, asked: due, started: time.Now()}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.messages, j.byKey[m.key] = append(j.messages, m), m
	return m
}

func (j *journal) answer(m *message, id string, err error) {
	now := time.Now()
	j.mu.Lock()
	defer j.mu.Unlock()
	m.answered, m.id, m.err = now, id, err
}

// deliver records a delivery, and returns a function that updates the record.
func (j *journal) deliver(got *client.Message, asked time.Time) func(change func(*delivery)) {
	now := time.Now()
	key, _, _ := strings.Cut(got.Body, ":")
	whole := got.Body == body(key, len(got.Body))
	j.mu.Lock()
	defer j.mu.Unlock()
	m := j.byKey[key]
	if m == nil || !whole || m.size != len(got.Body) {
		j.damaged = append(j.damaged, got.ID)
		return func(func(*delivery)) {}
	}
	i := len(m.deliveries)
	m.deliveries = append(m.deliveries, delivery{id: got.ID, asked: asked, got: now})
	return func(change func(*delivery)) {
		j.mu.Lock()
		defer j.mu.Unlock()
		change(&m.deliveries[i])
	}
}

// since returns copies of the messages that were due at or after from.
func (j *journal) since(from time.Time) (all messages) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, m := range j.messages {
		if !m.asked.Before(from) {
			c := *m
			c.deliveries = slices.Clone(m.deliveries)
			all = append(all, &c)
		}
	}
	return all
}

func (m *message) confirmed() bool     { return m.id != "" }
func (m *message) failed() bool        { return m.err != nil }
func (m *message) sync() bool          { return strings.HasPrefix(m.queue, syncQueues) }
func (m *message) async() bool         { return !m.sync() }
func (m *message) took() time.Duration { return m.answered.Sub(m.asked) }

// lost reports whether the message was acknowledged and never delivered.
func (m *message) lost() bool { return m.confirmed() && len(m.deliveries) == 0 }

// duplicated reports whether the message was delivered more than once.
func (m *message) duplicated() bool { return len(m.deliveries) > 1 }

// inconsistent reports whether the message was delivered with another id than its send returned, or although its send was definitely
// rejected.
func (m *message) inconsistent() bool {
	return m.any(func(d delivery) bool {
		return m.confirmed() && d.id != m.id || m.failed() && client.OutcomeOf(m.err) == client.NotStored
	})
}

func (m *message) any(is func(delivery) bool) bool { return slices.ContainsFunc(m.deliveries, is) }

// site returns the number of the site that acknowledged the message.
func (m *message) site() int {
	id, _ := strconv.ParseUint(m.id, 10, 64) // 0 belongs to no set
	return int(api.SetID(id >> 52).Site())
}

func (m *message) String() string {
	const clock = "15:04:05.000"
	s := fmt.Sprintf("%s of %s, sent %s to %s as %q, error %v", m.key, m.queue, m.asked.Format(clock), m.answered.Format(clock), m.id, m.err)
	for _, d := range m.deliveries {
		s += fmt.Sprintf("; came %s as %s, deleted %s to %s", d.got.Format(clock), d.id, d.deleting.Format(clock), d.deleted.Format(clock))
	}
	return s
}

type messages []*message

// filter returns the messages that satisfy all predicates.
func (all messages) filter(are ...func(*message) bool) messages {
	return slices.DeleteFunc(slices.Clone(all), func(m *message) bool {
		return slices.ContainsFunc(are, func(is func(*message) bool) bool { return !is(m) })
	})
}

// times returns the latencies of the acknowledged sends.
func (all messages) times() (times []time.Duration) {
	for _, m := range all.filter((*message).confirmed) {
		times = append(times, m.took())
	}
	return times
}

// failures counts the failed sends by error text.
func (all messages) failures() map[string]int {
	counts := map[string]int{}
	for _, m := range all.filter((*message).failed) {
		switch err := m.err.(type) {
		case *client.Error:
			counts[fmt.Sprint(err.Module, " ", err.Message)]++
		default:
			counts["no answer, "+client.OutcomeOf(err).String()]++
		}
	}
	return counts
}

// longestGap returns the longest time before end in which some queue had no acknowledged send, or no delivery.
func (all messages) longestGap(begin, end time.Time) (longest time.Duration) {
	moments := map[string][]time.Time{}
	for _, m := range all {
		sent, got := m.queue+" sent", m.queue+" got"
		moments[sent], moments[got] = append(moments[sent], begin), append(moments[got], end)
		if m.confirmed() {
			moments[sent] = append(moments[sent], m.answered)
		}
		for _, d := range m.deliveries {
			moments[got] = append(moments[got], d.got)
		}
	}
	for _, list := range moments {
		list = slices.DeleteFunc(append(list, begin, end), func(t time.Time) bool { return t.Before(begin) || t.After(end) })
		slices.SortFunc(list, time.Time.Compare)
		for i := range len(list) - 1 {
			longest = max(longest, list[i+1].Sub(list[i]))
		}
	}
	return longest
}
