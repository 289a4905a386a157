package random

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/sim/check"
)

// workers compete for a queue. Each first attempt fails in one of the ways that make a message ready again.
func (a *app) workers() {
	var settings client.Settings
	if a.choice.IntN(3) == 0 {
		settings.RetryDelay = new(time.Second)
	}
	queue, b := a.newQueue("work", settings), a.newBook()
	for range 3 {
		a.consume(queue, func(ctx context.Context, q *client.Queue, messages []client.Message) error {
			var failed, done []string
			for _, m := range messages {
				if m.DequeueCount == 1 {
					failed = append(failed, m.Handle)
					continue
				}
				b.arrive(m.ID, m.Body)
				done = append(done, m.Handle)
			}
			var err error
			switch way := rand.N(4); {
			case len(failed) == 0, way == 0: // the locks expire
			case way == 1:
				err = q.BatchRelease(ctx, failed)
			default:
				err = q.BatchRetry(ctx, failed, rand.N[time.Duration](2)*time.Second)
			}
			if len(done) > 0 {
				err = cmp.Or(q.BatchDelete(ctx, done), err)
			}
			return err
		})
	}
	for _, priority := range []client.Priority{client.PriorityLow, client.PriorityNormal, client.PriorityHigh} {
		a.send(queue, 1+a.choice.IntN(maxBatch), client.SendOptions{Priority: priority}, b)
		a.maybeMove(adminapi.Subject{Name: queue})
	}
	b.await(lock + time.Second)
	a.awaitEmpty(queue)
}

// waiters each want one message. Every message wakes several of them, and those that come too late must keep waiting.
func (a *app) waiters() {
	const waiters = 5
	queue, b := a.newQueueWithShards("replies", client.Settings{}, 2), a.newBook()
	for range waiters {
		a.inBackground(func(ctx context.Context) error {
			q := a.queue(queue)
			m, err := q.Receive(ctx, longPoll)
			if err != nil {
				return err
			}
			b.arrive(m.ID, m.Body)
			err = q.Delete(ctx, m.Handle)
			select { // it is busy with its message
			case <-ctx.Done():
			case <-time.After(3 * deliveryLimit):
			}
			return err
		})
	}
	for range waiters {
		<-time.After(100 * time.Millisecond)
		a.send(queue, 1, client.SendOptions{}, b)
		b.await(0)
	}
}

// groups uses a FIFO queue, and repeats each send with its deduplication ids.
func (a *app) groups() {
	queue := a.newQueue("groups.fifo", client.Settings{FIFO: new(true), DedupWindow: new(time.Hour)})
	b, used := &book{app: a, ordered: true}, map[string]bool{}
	send := func() {
		bodies := a.newBodies(1 + a.choice.IntN(3))
		b.owe(bodies...)
		var keys []client.MessageKeys
		b.update(bodies, func(e *entry) {
			e.group = fmt.Sprint("group", a.choice.IntN(4))
			keys = append(keys, client.MessageKeys{GroupID: e.group, DedupID: e.body})
			used[e.group] = true
		})
		a.sendTwice(func(ctx context.Context) ([]string, error) {
			return a.queue(queue).BatchSendWith(ctx, bodies, client.SendOptions{Keys: keys})
		})
	}
	send()
	list := get(a, "groups are listed", func(ctx context.Context) (*client.GroupList, error) {
		return a.queue(queue).ListGroups(ctx, client.ListGroupsOptions{})
	})
	a.expect(len(list.Groups) == len(used), "groups are listed", list)
	a.consume(queue, b.take)
	a.maybeMove(adminapi.Subject{Name: queue})
	a.inBursts(send, b)
	a.awaitEmpty(queue)
}

func (a *app) sendTwice(send func(context.Context) ([]string, error)) {
	first, second := get(a, "a send succeeds", send), get(a, "a repeated send succeeds", send)
	a.expect(slices.Equal(first, second), "a repeated send gets the same ids", first, second)
	a.count(acknowledgedMessages, len(first))
}

// sessions repeats each send in a producer session. Its queue may deliver only one message at a time.
func (a *app) sessions() {
	b := &book{app: a, ordered: a.choice.IntN(2) == 0}
	var settings client.Settings
	if b.ordered {
		settings.MaxInFlight = new(1)
	}
	queue := a.newQueue("once", settings)
	session := get(a, "a session opens", func(ctx context.Context) (client.Session, error) {
		return a.queue(queue).OpenSession(ctx)
	})
	for number := range uint64(6) {
		if number == 3 {
			a.maybeMove(adminapi.Subject{Name: queue})
		}
		bodies := a.newBodies(1)
		b.owe(bodies...)
		a.sendTwice(func(ctx context.Context) ([]string, error) {
			return a.queue(queue).SendNumbered(ctx, session, number+1, bodies, 0)
		})
	}
	a.drain(queue, b)
}

// bulk collects the messages of several receives and shards, and deletes them in one request.
func (a *app) bulk() {
	queue, b := a.newQueueWithShards("import", client.Settings{}, 2), a.newBook()
	for range 6 {
		a.send(queue, 2, client.SendOptions{}, b)
	}
	var collected []client.Message
	for range 4 {
		collected = append(collected, get(a, "a receive succeeds", func(ctx context.Context) ([]client.Message, error) {
			return a.queue(queue).BatchReceive(ctx, 3, time.Second)
		})...)
	}
	a.changePlacement(adminapi.PlacementChange{Name: queue, Do: "merge"})
	err := b.take(a.context(), a.queue(queue), collected)
	a.expect(err == nil || a.apps.disturbed.Load(), "a batch is deleted", err)
	if err != nil {
		a.exempt("the deletion of a batch may fail after a fault")
	}
	a.drain(queue, b)
}

// transactions commits one prepared message, rolls one back, and leaves one to the server's query.
func (a *app) transactions() {
	settings := client.Settings{Transactional: new(true), FirstQuery: new(time.Second), MaxQueryCount: new(100)}
	queue, b := a.newQueue("payments", settings), a.newBook()
	a.consume(queue, b.take)
	var committed atomic.Value
	answer := func(_ context.Context, _, id string) client.State {
		if committed.Load() == id {
			return client.Commit
		}
		return client.Undecided
	}
	producer := a.connect(client.WithTCP(), client.WithRetries(0), client.WithChecker(queue, answer))
	defer producer.Close()
	var ids []string
	bodies := a.produce(3, "", func(ctx context.Context, bodies []string) (err error) {
		ids, err = producer.Queue(queue).BatchSendPrepared(ctx, bodies, time.Second)
		return err
	})
	b.ban("was not committed", bodies...)
	a.maybeMove(adminapi.Subject{Name: queue})
	list := get(a, "prepared messages are listed", func(ctx context.Context) ([]client.PreparedMessage, error) {
		return a.queue(queue).PreparedMessages(ctx, client.PreparedOptions{})
	})
	a.expect(len(list) >= len(ids), "prepared messages are listed", list)
	b.owe(bodies[0])
	a.must("a decision succeeds", func(ctx context.Context) error {
		return a.queue(queue).Confirm(ctx,
			client.Decision{ID: ids[0], State: client.Commit}, client.Decision{ID: ids[1], State: client.Rollback})
	}, client.ErrNotPrepared)
	b.await(0)

	b.owe(bodies[2])
	committed.Store(ids[2])
	producer.Close()
	restarted := a.connect(client.WithChecker(queue, answer))
	defer restarted.Close()
	get(a, "a restarted producer uses its queue", restarted.Queue(queue).Attributes)
	b.await(requestLimit)

	a.maybeMove(adminapi.Subject{Name: queue})
	late := func(id string) (result error) {
		a.must("a late decision is answered", func(ctx context.Context) error {
			result = a.queue(queue).Confirm(ctx, client.Decision{ID: id, State: client.Commit})
			if errors.Is(result, client.ErrNotPrepared) { // a shard that was sealed and drained takes its memory along
				return nil
			}
			return result
		})
		return result
	}
	lost, delivered := late(ids[1]), late(ids[2])
	a.expect(lost != nil && !errors.Is(lost, client.ErrAlreadyCommitted), "a rollback stands", lost)
	a.expect(!errors.Is(delivered, client.ErrAlreadyRolledBack), "a commit stands", delivered)
}

// reminders are delayed messages. One comes at its time, one is cancelled, and one is brought forward.
func (a *app) reminders() {
	queue, b := a.newQueue("reminders", client.Settings{}), a.newBook()
	a.consume(queue, b.take)
	bodies, ids := a.send(queue, 2, client.SendOptions{Delay: time.Hour})
	a.maybeMove(adminapi.Subject{Name: queue})
	a.must("a delayed message is cancelled", func(ctx context.Context) error {
		return a.queue(queue).CancelDelayed(ctx, ids[0])
	}, client.ErrNotDelayed)
	b.owe(bodies[1])
	a.must("a delay is changed", func(ctx context.Context) error {
		return a.queue(queue).Reschedule(ctx, ids[1], time.Second)
	}, client.ErrNotDelayed)
	due := a.now() + time.Second - check.Eps(time.Second)
	a.produce(3, "", func(ctx context.Context, bodies []string) error {
		b.update(bodies, func(e *entry) { e.notBefore = due })
		return errorOf(a.queue(queue).BatchSendWith(ctx, bodies, client.SendOptions{Delay: time.Second, GroupID: "user"}))
	}, b)
	b.await(time.Second)
	left := a.peek(queue, client.PeekOptions{State: client.StateDelayed})
	a.expect(!slices.Contains(left, bodies[0]), "a cancelled message is gone", left)
}

type object = map[string]any

// sqsJSON uses SQS's batch actions in the JSON protocol, as AWS's SDKs do.
func (a *app) sqsJSON() {
	b := &book{app: a, ordered: a.choice.IntN(2) == 0}
	name, settings := "json", client.Settings{}
	if b.ordered {
		name, settings = "json.fifo", client.Settings{FIFO: new(true), DedupByContent: new(true)}
	}
	queue := a.newQueue(name, settings)
	a.inBackground(func(ctx context.Context) error {
		receive := object{"QueueUrl": queue, "MaxNumberOfMessages": maxBatch, "WaitTimeSeconds": longPoll.Seconds()}
		if b.ordered {
			receive["ReceiveRequestAttemptId"] = fmt.Sprint(rand.Uint64())
		}
		got, err := a.callJSON(ctx, "ReceiveMessage", receive)
		if err != nil || len(got.Messages) == 0 {
			return err
		}
		var locks, deletes []object
		for i, m := range got.Messages {
			b.arrive(m.MessageID, m.Body)
			locks = append(locks, object{"Id": fmt.Sprint(i), "ReceiptHandle": m.ReceiptHandle, "VisibilityTimeout": 3})
			deletes = append(deletes, object{"Id": fmt.Sprint(i), "ReceiptHandle": m.ReceiptHandle})
		}
		_, err = a.callJSON(ctx, "ChangeMessageVisibilityBatch", object{"QueueUrl": queue, "Entries": locks})
		if err != nil {
			return err
		}
		return errorOf(a.callJSON(ctx, "DeleteMessageBatch", object{"QueueUrl": queue, "Entries": deletes}))
	})
	a.inBursts(func() {
		group := fmt.Sprint("group", a.choice.IntN(3))
		a.produce(1+a.choice.IntN(4), group, func(ctx context.Context, bodies []string) error {
			var entries []object
			for i, body := range bodies {
				entries = append(entries, object{"Id": fmt.Sprint(i), "MessageBody": body, "MessageGroupId": group})
			}
			return errorOf(a.callJSON(ctx, "SendMessageBatch", object{"QueueUrl": queue, "Entries": entries}))
		}, b)
	}, b)
	a.awaitEmpty(queue)
	list := get(a, "a queue is listed", func(ctx context.Context) (jsonResponse, error) {
		return a.callJSON(ctx, "ListQueues", object{"QueueNamePrefix": a.prefix})
	})
	a.expect(len(list.QueueURLs) == 1, "a queue is listed", list)
	a.sqsExtensions()
}

type jsonResponse struct {
	Messages   []struct{ MessageID, ReceiptHandle, Body string }
	Successful []struct{ MessageID string }
	Failed     []object
	QueueURLs  []string
}

func (a *app) callJSON(ctx context.Context, action string, params object) (result jsonResponse, _ error) {
	c := a.amazon[rand.N(len(a.amazon))]
	c.Header = http.Header{"Content-Type": {"application/x-amz-json-1.0"}, "X-Amz-Target": {"AmazonSQS." + action}}
	body, err := json.Marshal(params)
	if err != nil {
		return result, err
	}
	status, text, err := c.Post(ctx, "sqs", string(body))
	switch {
	case err != nil:
		return result, err
	case status == http.StatusInternalServerError:
		return result, fmt.Errorf("%s: %s", action, text)
	case status != http.StatusOK:
		return result, fmt.Errorf("%w: %s", errRefused, text)
	}
	err = json.Unmarshal([]byte(text), &result)
	if len(result.Failed) > 0 {
		return result, fmt.Errorf("%s: %v", action, result.Failed)
	}
	return result, err
}
