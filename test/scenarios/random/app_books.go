package random

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
)

// longPoll is far above deliveryLimit, so that the next poll does not make up for a lost wake-up.
const longPoll = 20 * time.Second

// book records what one consumer or subscriber of an application must get, and checks what it gets.
type book struct {
	app     *app
	ordered bool // the acknowledged messages of a group must first arrive in the order of their sends

	mu      sync.Mutex
	entries []*entry // in the order of the sends
}

type entry struct {
	body, group string
	owed        bool   // its send was acknowledged
	banned      string // why it must not arrive; empty if it may
	id          string // under which it first arrived
	notBefore   time.Duration
	arrived     bool
}

func (a *app) newBook() *book { return &book{app: a} }

// update changes the entries of some messages, and adds those that are new.
func (b *book) update(bodies []string, change func(*entry)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, body := range bodies {
		change(b.entryLocked(body))
	}
}

func (b *book) entryLocked(body string) *entry {
	for _, e := range b.entries {
		if e.body == body {
			return e
		}
	}
	b.entries = append(b.entries, &entry{body: body, banned: "was never sent there"})
	return b.entries[len(b.entries)-1]
}

func (b *book) owe(bodies ...string) {
	b.update(bodies, func(e *entry) { e.owed, e.arrived, e.banned = true, false, "" })
}

func (b *book) ban(reason string, bodies ...string) {
	b.update(bodies, func(e *entry) { e.owed, e.banned = false, reason })
}

func (b *book) arrive(id, body string) {
	b.update([]string{body}, func(e *entry) {
		b.app.expect(e.banned == "", "a message arrives that "+e.banned, body)
		b.app.expect(e.id == "" || e.id == id, "a message is stored once", body, e.id, id)
		b.app.expect(b.app.now() >= e.notBefore, "no message arrives early", body, e.notBefore)
		for i := 0; b.ordered && b.entries[i] != e; i++ {
			earlier := b.entries[i]
			b.app.expect(earlier.group != e.group || !earlier.owed || earlier.arrived, "a group keeps its order", body)
		}
		e.id, e.arrived = id, true
	})
}

// await waits for the owed messages, all of which are ready after the given time. It sends no request.
func (b *book) await(readyIn time.Duration) {
	b.app.eventually("a ready message arrives", readyIn+deliveryLimit, func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, e := range b.entries {
			if e.owed && !e.arrived {
				return fmt.Errorf("%s is missing", e.body)
			}
		}
		return nil
	})
}

func (a *app) newBodies(n int) (bodies []string) {
	for range n {
		bodies = append(bodies, fmt.Sprint(a.prefix, a.sent.Add(1), "."))
	}
	return bodies
}

// produce sends n messages in one request, and enters them in the books. Each attempt has new bodies.
func (a *app) produce(n int, group string, send func(context.Context, []string) error, books ...*book) []string {
	var bodies []string
	a.must("a send succeeds", func(ctx context.Context) error {
		bodies = a.newBodies(n)
		for _, b := range books {
			b.update(bodies, func(e *entry) { e.banned, e.group = "", group })
		}
		err := send(ctx, bodies)
		for _, b := range books {
			b.update(bodies, func(e *entry) {
				e.owed = err == nil
				if err != nil && hadNoEffect(err) {
					a.expect(!e.arrived, "a message arrives that was refused", e.body, err)
					e.banned = "was refused"
				}
			})
		}
		return err
	})
	a.count("checked: messages of applications", n*len(books))
	if len(books) > 0 {
		a.count(acknowledgedMessages, n)
		a.booked.Add(int64(n))
	}
	return bodies
}

func (a *app) send(queue string, n int, options client.SendOptions, books ...*book) (bodies, ids []string) {
	bodies = a.produce(n, options.GroupID, func(ctx context.Context, bodies []string) (err error) {
		ids, err = a.queue(queue).BatchSendWith(ctx, bodies, options)
		return err
	}, books...)
	return bodies, ids
}

// inBursts calls send a few times in quick succession, waits until the messages have arrived, and repeats that. The
// last send of a burst often comes while the server is still busy with the one before.
func (a *app) inBursts(send func(), books ...*book) {
	for range 4 {
		for range 2 + a.choice.IntN(2) {
			<-time.After(rand.N(80 * time.Millisecond))
			send()
		}
		for _, b := range books {
			b.await(0)
		}
	}
}

// handler handles the messages of one long poll.
type handler func(context.Context, *client.Queue, []client.Message) error

func (a *app) consume(queue string, handle handler) (stop func()) {
	options := client.ReceiveOptions{Max: 4 + a.choice.IntN(maxBatch), Wait: longPoll}
	return a.inBackground(func(ctx context.Context) error {
		q := a.queue(queue)
		messages, err := q.ReceiveWith(ctx, options)
		if err != nil {
			return err
		}
		return handle(ctx, q, messages)
	})
}

// take is the handler of a queue's only consumer, which gets no message again after it has deleted it.
func (b *book) take(ctx context.Context, q *client.Queue, messages []client.Message) error {
	var bodies []string
	for _, m := range messages {
		b.arrive(m.ID, m.Body)
		bodies = append(bodies, m.Body)
	}
	err := q.BatchDelete(ctx, handlesOf(messages))
	if err == nil {
		b.ban("was deleted", bodies...)
	}
	return err
}

func handlesOf(messages []client.Message) (handles []string) {
	for _, m := range messages {
		handles = append(handles, m.Handle)
	}
	return handles
}

func (a *app) awaitEmpty(queue string) {
	a.must("a queue becomes empty", func(ctx context.Context) error {
		n, err := a.queue(queue).Attributes(ctx)
		if err == nil && (n.PartialCounts || n.ActiveMsgNum+n.InactiveMsgNum+n.DelayMsgNum > 0) {
			return errors.New(queue + " still counts messages")
		}
		return err
	})
}

// drain consumes a queue until the book has all its messages, and the queue has none.
func (a *app) drain(queue string, b *book) {
	defer a.consume(queue, b.take)()
	b.await(0)
	a.awaitEmpty(queue)
}
