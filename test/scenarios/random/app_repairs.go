package random

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// peek returns the bodies on all pages.
func (a *app) peek(queue string, options client.PeekOptions) (bodies []string) {
	for {
		page := get(a, "a peek succeeds", func(ctx context.Context) (*client.PeekPage, error) {
			return a.queue(queue).Peek(ctx, options)
		})
		for _, m := range page.Messages {
			bodies = append(bodies, m.Body)
		}
		if page.Next == "" {
			return bodies
		}
		options.Position = page.Next
	}
}

func lacks(list, wanted []string) error {
	for _, body := range wanted {
		if !slices.Contains(list, body) {
			return fmt.Errorf("%v lacks %s", list, body)
		}
	}
	return nil
}

// redrive lets a consumer give messages up, and then returns them from the dead-letter queue.
func (a *app) redrive() {
	dead, b := a.newQueue("dead", client.Settings{}), a.newBook()
	queue := a.newQueue("orders", client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: dead, MaxReceiveCount: 100}})
	stop := a.consume(queue, func(ctx context.Context, q *client.Queue, messages []client.Message) error {
		return q.BatchDeadLetter(ctx, handlesOf(messages), "the database is down")
	})
	var all []string
	for range 3 {
		bodies, _ := a.send(queue, 1+a.choice.IntN(4), client.SendOptions{}, b)
		all = append(all, bodies...)
	}
	a.eventually("dead letters arrive", deliveryLimit, func() error { return lacks(a.peek(dead, client.PeekOptions{}), all) })
	stop()
	sources := get(a, "sources are listed", func(ctx context.Context) (client.QueueList, error) {
		return a.queue(dead).DeadLetterSources(ctx, client.ListOptions{})
	})
	a.expect(sources.Total == 1, "sources are listed", sources)
	summary := get(a, "dead letters are counted", func(ctx context.Context) (*client.DeadLetterSummary, error) {
		return a.queue(dead).DeadLetterGroups(ctx, client.PeekOptions{})
	})
	a.expect(len(summary.Groups) == 1, "dead letters are counted", summary)
	a.runJob(func(ctx context.Context) (*client.Job, error) { return a.queue(dead).Redrive(ctx, client.JobOptions{}) })
	a.once("a dead-letter queue is unbound", func(ctx context.Context) error { return a.queue(queue).UnbindDeadLetter(ctx) })
	a.drain(queue, b)
}

func (a *app) runJob(start func(context.Context) (*client.Job, error)) {
	var job *client.Job
	a.once("a job starts", func(ctx context.Context) (err error) {
		job, err = start(ctx)
		return err
	})
	a.must("a job ends", func(ctx context.Context) error {
		jobs, err := a.sdk().Jobs(ctx)
		done := func(j client.Job) bool { return j.ID == job.ID && j.State == client.JobDone && j.Leaving == 0 }
		if err == nil && !slices.ContainsFunc(jobs, done) {
			return fmt.Errorf("the jobs are %+v", jobs)
		}
		return err
	})
}

// rewind consumes the same messages twice, and then replays others from one of them on.
func (a *app) rewind() {
	settings := client.Settings{Rewind: new(time.Hour)}
	queue, b, began := a.newQueue("events", settings), a.newBook(), time.Now()
	var all []string
	for _, group := range []string{"", "x", "y"} {
		bodies, _ := a.send(queue, 1+a.choice.IntN(5), client.SendOptions{GroupID: group}, b)
		delayed, _ := a.send(queue, 1+a.choice.IntN(2), client.SendOptions{GroupID: group, Delay: time.Second}, b)
		all = slices.Concat(all, bodies, delayed)
	}
	<-time.After(time.Second) // drain expects ready messages
	a.drain(queue, b)
	err := lacks(a.peek(queue, client.PeekOptions{State: client.StateDeleted}), all)
	a.expect(err == nil, "deleted messages are kept for a rewind", err)
	for _, e := range b.entries {
		if e.arrived {
			b.owe(e.body)
		}
	}
	a.maybeMove(adminapi.Subject{Name: queue})
	a.once("a rewind succeeds", func(ctx context.Context) error {
		return a.queue(queue).Rewind(ctx, began.Add(-10*time.Minute))
	})
	a.drain(queue, b)
	a.rewindToMessages(a.newQueueWithShards("ledger", settings, 2))
}

// rewindToMessages expects every message back that was sent after the rewind's message was acknowledged. The shards' sets
// have different times after a change of leader, so earlier messages may return too.
func (a *app) rewindToMessages(queue string) {
	b := a.newBook()
	var bodies, ids []string
	for range 8 {
		body, id := a.send(queue, 1, client.SendOptions{}, b)
		bodies, ids = append(bodies, body...), append(ids, id...)
	}
	a.drain(queue, b)
	for _, first := range a.choice.Perm(len(ids))[:3] {
		for _, e := range b.entries {
			if e.arrived {
				b.ban("", e.body)
			}
		}
		b.owe(bodies[first:]...)
		a.maybeMove(adminapi.Subject{Name: queue})
		a.once("a rewind to a message succeeds", func(ctx context.Context) error {
			return a.queue(queue).RewindToMessage(ctx, ids[first])
		})
		a.drain(queue, b)
	}
}

// expiry leaves messages alone until their retention ends, or until they are dead letters by age.
func (a *app) expiry() {
	const age, sweepInterval = 2 * time.Second, time.Second
	dead, b := a.newQueue("dead", client.Settings{}), a.newBook()
	policy := &client.DeadLetterPolicy{Queue: dead, ByAge: true, MaxTimeToLive: age}
	aging := a.newQueue("aging", client.Settings{DeadLetter: policy})
	expiring := a.newQueue("expiring", client.Settings{MsgRetention: new(age)})
	a.consume(dead, b.take)
	a.send(expiring, 5, client.SendOptions{})
	a.send(aging, 5, client.SendOptions{}, b)
	b.await(age + sweepInterval)
	a.awaitEmpty(aging)
	a.awaitEmpty(expiring)
}

// cleanup removes ready, locked and delayed messages with a purge, or by deleting the queue and creating it again.
func (a *app) cleanup() {
	queue, b := a.newQueue("scratch", client.Settings{}), a.newBook()
	for _, delay := range []time.Duration{0, 0, time.Second} {
		bodies, _ := a.send(queue, 3, client.SendOptions{Delay: delay}, b)
		b.ban("was purged", bodies...)
	}
	a.must("a receive succeeds", func(ctx context.Context) error { return errorOf(a.queue(queue).Receive(ctx, 0)) })
	a.maybeMove(adminapi.Subject{Name: queue})
	if a.choice.IntN(3) > 0 {
		a.once("a purge succeeds", func(ctx context.Context) error { return a.queue(queue).Clear(ctx) })
	} else {
		a.once("a queue is deleted", func(ctx context.Context) error { return a.sdk().DeleteQueue(ctx, queue) })
		a.createQueue(queue, client.Settings{VisibilityTimeout: new(lock)})
	}
	a.send(queue, 3, client.SendOptions{}, b)
	a.drain(queue, b)
}

// browse does what the console does: it lists, searches and traces messages, and deletes or moves some of them.
func (a *app) browse() {
	queue, other := a.newQueue("inbox", client.Settings{Trace: new(true)}), a.newQueue("other", client.Settings{})
	b, moved := a.newBook(), a.newBook()
	bodies, ids := a.send(queue, 5, client.SendOptions{Headers: map[string]string{"kind": "order"}}, b)
	a.send(queue, 5, client.SendOptions{GroupID: "tenant"}, b)
	for _, options := range []client.PeekOptions{
		{Max: 3}, {Max: 3, NewestFirst: true}, {State: client.StateAll}, {Header: "kind"}, {Word: a.prefix},
		{State: client.StateAll, NewestFirst: true}, {Since: a.began.Add(-time.Hour)},
	} {
		err := lacks(a.peek(queue, options), bodies)
		a.expect(err == nil, "a peek finds ready messages", options, err)
	}
	found := a.peek(queue, client.PeekOptions{ID: ids[0]})
	a.expect(slices.Equal(found, bodies[:1]), "a peek finds a message by its id", found)
	a.must("a queue is listed with its backlog", func(ctx context.Context) error {
		list, err := a.sdk().QueueLoads(ctx, client.LoadOptions{Search: a.prefix, SortBy: client.ByActive})
		if err == nil && (list.Total != 2 || list.Sum.Active < 10) {
			return fmt.Errorf("the list is %+v", list)
		}
		return err
	})
	list := get(a, "queues are listed", func(ctx context.Context) (client.QueueList, error) {
		return a.sdk().ListQueues(ctx, client.ListOptions{Search: a.prefix, IncludeShared: a.choice.IntN(2) == 0})
	})
	a.expect(list.Total == 2, "queues are listed", list)
	a.trace(ids[0])

	b.ban("was deleted or moved", bodies[:4]...)
	moved.owe(bodies[1], bodies[2])
	for i, change := range []client.MessageChange{{State: client.ChangeDelete}, {State: client.ChangeMove, Target: other}} {
		a.once("a message is changed", func(ctx context.Context) error {
			return errorOf(a.queue(queue).SetMessageState(ctx, ids[i], change))
		})
	}
	a.runJob(func(ctx context.Context) (*client.Job, error) {
		return a.queue(queue).MoveMessages(ctx, other, client.JobOptions{Which: client.PeekOptions{Word: bodies[2]}})
	})
	a.runJob(func(ctx context.Context) (*client.Job, error) {
		return a.queue(queue).DeleteMessages(ctx, client.JobOptions{Which: client.PeekOptions{Word: bodies[3]}})
	})
	a.drain(queue, b)
	a.drain(other, moved)
	a.trace(ids[1])
}

func (a *app) trace(id string) {
	a.must("a message has a trace", func(ctx context.Context) error {
		sdk := a.sdk()
		trace, err := sdk.Trace(ctx, id)
		if err != nil || len(trace.Events) > 0 {
			return err
		}
		a.expect(!trace.Complete, "an empty trace is not called complete", id, "at", a.reaches[sdk])
		return fmt.Errorf("the trace is %+v", trace)
	})
}
