package cluster

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
)

// maxWrong is the maximum number of violations that a Ledger keeps.
const maxWrong = 20

// Ledger records what the clients of one test have observed: which messages were acknowledged, received and deleted.
//
// Each body begins with a unique key, which identifies the message even if its send got no response. The remaining bytes are derived
// from the key, so that corruption is detected.
type Ledger struct {
	mu      sync.Mutex
	byKey   map[string]*message
	keys    map[string]string // id to key, of confirmed messages
	totals  Totals
	missing int      // acknowledged messages for which no delete was sent
	wrong   []string // descriptions of violations
	changed chan struct{}
}

// message is the recorded state of one message.
type message struct {
	id      string    // "": the send was not confirmed
	seen    bool      // was received
	count   int       // the highest dequeue count of its deliveries
	came    string    // the id in its first delivery
	tried   bool      // a delete was sent, so the message may be gone
	refused bool      // every send of it was definitely rejected
	sends   int       // sends that are in flight or were not rejected
	deleted time.Time // when the delete was confirmed; zero: it was not
}

// Totals are counts of messages.
type Totals struct {
	Confirmed  int
	Unknown    int // sends whose outcome is unknown
	Refused    int // sends that were definitely not stored
	Deleted    int // deletes confirmed
	Deliveries int
	Seen       int // messages that were delivered at least once
	Dequeues   int // sum of their dequeue counts, which include deliveries whose answer was lost
	Duplicates int // deliveries of a message that had been delivered before and whose delete was not confirmed
	Returned   int // deliveries of a message whose delete was confirmed before the receive began
	Damaged    int // deliveries whose body or id differs from that of the send

	BytesConfirmed, BytesDelivered int
}

// NewLedger returns an empty ledger.
func NewLedger() *Ledger {
	return &Ledger{byKey: make(map[string]*message), keys: make(map[string]string), changed: make(chan struct{}, 1)}
}

// Changed returns a channel that signals acknowledged sends, deliveries and deletes. Several changes may give a single signal.
func (l *Ledger) Changed() <-chan struct{} { return l.changed }

func (l *Ledger) wakeUp() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// Body returns the body for a key. It has size bytes, or more if the key needs them.
func Body(key string, size int) string {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	r := rand.New(rand.NewPCG(hash(key), 1))
	var b strings.Builder
	b.Grow(size)
	b.WriteString(key)
	b.WriteByte(':')
	for b.Len() < size {
		for x, n := r.Uint64(), 0; n < 10 && b.Len() < size; n++ {
			b.WriteByte(letters[x&63])
			x >>= 6
		}
	}
	return b.String()
}

func hash(key string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(key))
	return h.Sum64()
}

func keyOf(body string) string {
	key, _, _ := strings.Cut(body, ":")
	return key
}

// of returns the entry of a key, and creates it if necessary.
func (l *Ledger) of(key string) *message {
	m := l.byKey[key]
	if m == nil {
		m = &message{}
		l.byKey[key] = m
	}
	return m
}

// note records a violation.
func (l *Ledger) note(format string, args ...any) {
	if len(l.wrong) < maxWrong {
		l.wrong = append(l.wrong, fmt.Sprintf(format, args...))
	}
}

// Send sends one batch of messages with these keys and size bytes each, and records the outcome. It returns the error of the send.
func (l *Ledger) Send(ctx context.Context, q *client.Queue, keys []string, size int) error {
	bodies := make([]string, len(keys))
	for i, k := range keys {
		bodies[i] = Body(k, size)
	}
	l.mu.Lock()
	l.count(keys, 1)
	l.mu.Unlock()
	ids, err := q.BatchSend(ctx, bodies, 0)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch client.OutcomeOf(err) {
	case client.NotStored:
		l.totals.Refused += len(keys)
		l.count(keys, -1)
		return err
	case client.Unknown:
		l.totals.Unknown += len(keys)
		return err
	}
	for i, k := range keys {
		m := l.of(k)
		m.id = ids[i]
		if other, used := l.keys[m.id]; used {
			l.note("id %s was given to message %s and to message %s: what was confirmed first is not in the log any more", m.id, other, k)
		}
		l.keys[m.id] = k
		l.totals.Confirmed++
		l.totals.BytesConfirmed += len(bodies[i])
		if !m.tried {
			l.missing++
		}
	}
	l.wakeUp()
	return nil
}

// count adds sends to each key's number of sends: 1 when a send begins, and -1 when it is rejected.
func (l *Ledger) count(keys []string, sends int) {
	for _, k := range keys {
		m := l.of(k)
		m.sends += sends
		m.refused = m.sends == 0
		if m.refused && m.seen {
			l.note("message %s was delivered, and then its send was refused", k)
		}
	}
}

// Receive receives, records and deletes one batch. A message for which leave returns true is not deleted on its first delivery. If
// leave is nil, all messages are deleted. Receive returns the error of the receive or of the delete.
func (l *Ledger) Receive(ctx context.Context, q *client.Queue, wait time.Duration, leave func(key string) bool) error {
	messages, first, err := l.look(ctx, q, wait)
	if err != nil {
		return err
	}
	var chosen []client.Message
	for i, m := range messages {
		if leave == nil || !first[i] || !leave(keyOf(m.Body)) {
			chosen = append(chosen, m)
		}
	}
	return l.Delete(ctx, q, chosen)
}

// Look receives and records one batch, and deletes nothing. It returns the error of the receive.
func (l *Ledger) Look(ctx context.Context, q *client.Queue, wait time.Duration) ([]client.Message, error) {
	messages, _, err := l.look(ctx, q, wait)
	return messages, err
}

func (l *Ledger) look(ctx context.Context, q *client.Queue, wait time.Duration) (messages []client.Message, first []bool, err error) {
	asked := time.Now()
	messages, err = q.BatchReceive(ctx, client.MaxBatch, wait)
	if errors.Is(err, client.ErrNoMessage) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range messages {
		first = append(first, l.saw(&messages[i], asked))
	}
	l.wakeUp()
	return messages, first, nil
}

// Delete deletes received messages and records the outcome. It returns the error of the delete.
func (l *Ledger) Delete(ctx context.Context, q *client.Queue, messages []client.Message) error {
	if len(messages) == 0 {
		return nil
	}
	var handles []string
	l.mu.Lock()
	for i := range messages {
		handles = append(handles, messages[i].Handle)
		l.try(keyOf(messages[i].Body))
	}
	l.wakeUp()
	l.mu.Unlock()
	err := q.BatchDelete(ctx, handles)
	done := time.Now()
	refused := make(map[string]bool)
	if batch, ok := errors.AsType[*client.BatchError](err); ok {
		for _, f := range batch.Failed {
			refused[f.Handle] = true
		}
	} else if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range messages {
		if m := l.of(keyOf(messages[i].Body)); !refused[handles[i]] && m.deleted.IsZero() {
			m.deleted = done
			l.totals.Deleted++
		}
	}
	return err
}

// saw records a delivery whose receive began at the time asked. It reports whether this is the message's first delivery.
func (l *Ledger) saw(d *client.Message, asked time.Time) (first bool) {
	key := keyOf(d.Body)
	l.totals.Deliveries++
	l.totals.BytesDelivered += len(d.Body)
	if d.Body != Body(key, len(d.Body)) {
		l.totals.Damaged++
		l.note("message %s has the wrong body %.200q", d.ID, d.Body)
		return false
	}
	m := l.of(key)
	if m.refused {
		l.note("message %s was delivered although its send was refused", key)
	}
	if m.id != "" && m.id != d.ID {
		l.totals.Damaged++
		l.note("message %s was confirmed with id %s and came with id %s", key, m.id, d.ID)
	}
	switch deleted := !m.deleted.IsZero(); {
	case deleted && m.deleted.Before(asked):
		l.totals.Returned++
		l.note("message %s (%s, sent as %q, received first as %s) came after its delete was confirmed", key, d.ID, m.id, m.came)
	case m.seen && !deleted:
		l.totals.Duplicates++
	}
	first = !m.seen
	if first {
		m.came = d.ID
		l.totals.Seen++
	}
	if d.DequeueCount > m.count {
		l.totals.Dequeues += d.DequeueCount - m.count
		m.count = d.DequeueCount
	}
	m.seen = true
	return first
}

// try records that a delete is about to be sent.
func (l *Ledger) try(key string) {
	if m := l.of(key); !m.tried {
		m.tried = true
		if m.id != "" {
			l.missing--
		}
	}
}

// Missing counts the acknowledged messages for which no delete was sent. The queue must still deliver them.
func (l *Ledger) Missing() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.missing
}

// Lost describes up to maxWrong of the messages that Missing counts.
func (l *Ledger) Lost() (ids []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, m := range l.byKey {
		if len(ids) == maxWrong {
			break // a drain calls Lost repeatedly, and its consumers wait for the lock
		}
		if m.id != "" && !m.tried {
			ids = append(ids, fmt.Sprintf("%s (key %s, seen %v)", m.id, key, m.seen))
		}
	}
	return ids
}

// Totals returns the current counts.
func (l *Ledger) Totals() Totals {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totals
}

// Wrong lists the violations, such as corrupted messages and deliveries after a confirmed delete.
func (l *Ledger) Wrong() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.wrong...)
}
