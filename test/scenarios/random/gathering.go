package random

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/awsclient"
)

const (
	// A message of busyMessageSize after each busyPause is a little more than the controller needs to gather queues.
	busyMessageSize = 160_000
	busyPause       = 500 * time.Millisecond
	// readerPause is the longest pause of a consumer. So a queue has messages when it moves.
	readerPause = 3 * time.Second
	// gatheringLimit is how long the controller may take to gather queues, from their creation or from the healing.
	gatheringLimit = 2 * time.Minute
)

// interruptedGathering fails nodes while the controller gathers queues, and while they and their topic are moved again.
func (g *generator) interruptedGathering() {
	g.layout, g.nodes = oneCluster, 3+g.IntN(2)
	g.add("latency a a 25ms")
	g.add("use", g.pick("busy-topic busy-sns-topic"), 1+g.IntN(1000))
	for range 3 {
		g.add("await-move a")
		g.add("wait", fmt.Sprint(1+g.IntN(700), "ms"))
		g.add(g.pick("crash crash silence"), g.node("a"))
		g.add("wait", g.pick("100ms 2s 4s"))
		g.add("heal")
		g.add("latency a a 25ms")
	}
	g.add("await-apps")
}

// awaitMove waits until a relocation is in progress that was not when the step began.
func (r *run) awaitMove(a arguments) error {
	began := time.Now().UnixMilli()
	isNew := func(move *api.Relocation) bool { return move.Began >= began }
	for end := r.now() + gatheringLimit; r.now() < end; <-time.After(20 * time.Millisecond) {
		if table := r.site(a[0]).table(); table != nil && slices.ContainsFunc(table.Relocations(), isNew) {
			return nil
		}
	}
	return errors.New("no relocation has begun")
}

func (a *app) busyTopic() {
	a.gatherQueues("", func(ctx context.Context, topic, body string) error {
		return errorOf(a.topic(topic).Publish(ctx, body, client.PublishOptions{}))
	})
}

func (a *app) busySNSTopic() {
	a.gatherQueues(client.FormatSNSRaw, func(ctx context.Context, topic, body string) error {
		c := a.amazon[rand.N(len(a.amazon))]
		params := []string{"TopicArn", awsclient.ARN("sns", topic), "Message", body}
		return errorOf(markRefusal(c.Call(ctx, "sns", "Publish", params...)))
	})
}

type publishFunc func(ctx context.Context, topic, body string) error

// gatherQueues publishes to three queues until the controller has gathered them, and then moves a queue and the topic.
// The only consumer of each queue must get the messages in the order of publication, except for redeliveries.
func (a *app) gatherQueues(format string, publish publishFunc) {
	if len(a.sets) < 2 || len(a.sites) > 1 {
		return
	}
	topic := a.newTopic("busy", client.TopicSettings{MaxMsgSize: 1 << 20, Trace: new(true)})
	var readers []*orderedReader
	var books []*book
	for i := range 3 {
		reader := a.newOrderedReader(topic, fmt.Sprint("reader", i), format)
		readers, books = append(readers, reader), append(books, reader.book)
	}
	var published []string
	padding := strings.Repeat(" ", busyMessageSize)
	publishFor := func(d time.Duration) {
		for range d / busyPause {
			next := time.After(busyPause)
			published = append(published, a.produce(1, "", func(ctx context.Context, bodies []string) error {
				return publish(ctx, topic, bodies[0]+padding)
			}, books...)...)
			<-next
		}
	}
	for a.gatheredQueues(topic, readers) == 0 {
		if healed := time.Duration(a.apps.healedAt.Load()); healed != 0 && a.now() > healed+gatheringLimit {
			a.expect(false, "the queues of a busy topic are gathered")
			return
		}
		publishFor(time.Second)
	}
	a.count("checked: gathered queues", a.gatheredQueues(topic, readers))
	for _, subject := range []adminapi.Subject{{Name: readers[a.choice.IntN(3)].queue}, {Name: topic, Topic: true}} {
		publishFor(6 * time.Second)
		a.copyToNextSet(subject, topic)
	}
	publishFor(6 * time.Second)
	for _, reader := range readers {
		reader.check(published)
	}
}

// gatheredQueues returns how many queues have moved, if all are on the set of the topic, and otherwise 0.
func (a *app) gatheredQueues(topic string, readers []*orderedReader) (moved int) {
	table := a.sites[0].table()
	if table == nil || table.Topic(api.FirstAccount, topic) == nil {
		return 0
	}
	for _, reader := range readers {
		q := table.Queue(api.FirstAccount, reader.queue)
		if q == nil || q.Shards[0].Set != table.Topic(api.FirstAccount, topic).Set {
			return 0
		}
		a.expect(len(q.Shards) == 1 && q.Shards[0].ID.Ordinal() == 0, "a gathered queue keeps its only shard", q.Shards)
		if q.Shards[0].Epoch > 1 {
			moved++
		}
	}
	return moved
}

// copyToNextSet may start to copy a queue or topic to the set after that of the topic.
func (a *app) copyToNextSet(subject adminapi.Subject, topic string) {
	table := a.sites[0].table()
	if table == nil || table.Topic(api.FirstAccount, topic) == nil {
		return
	}
	to := a.sets[(slices.Index(a.sets, table.Topic(api.FirstAccount, topic).Set)+1)%len(a.sets)]
	a.changePlacement(adminapi.PlacementChange{Subject: subject, Do: "move", To: []api.SetID{to}, Method: "copying"})
}

// orderedReader is the only consumer of a subscribed queue.
type orderedReader struct {
	*book
	queue string
	stop  func()
	first []client.Message // those with a receive count of 1; owned by the consumer until stop returns
}

func (a *app) newOrderedReader(topic, name, format string) *orderedReader {
	queue := a.newQueueWithShards(name, client.Settings{MaxMsgSize: new(1 << 20), Trace: new(true)}, 1)
	r := &orderedReader{book: a.newBook(), queue: queue}
	subscription := client.Subscription{Protocol: client.ToQueue, Endpoint: r.queue, NotifyContentFormat: format}
	a.subscribe(topic, name, subscription)
	r.stop = a.inBackground(func(ctx context.Context) error {
		q := a.queue(queue)
		messages, err := q.ReceiveWith(ctx, client.ReceiveOptions{Max: 16, Wait: longPoll})
		if err != nil {
			return err
		}
		for _, m := range messages {
			if m.DequeueCount == 1 {
				r.first = append(r.first, client.Message{ID: m.ID, Body: strings.Clone(strings.TrimSpace(m.Body))})
			}
		}
		err = r.takeLarge(ctx, q, messages)
		<-time.After(rand.N(readerPause))
		return err
	})
	return r
}

// check waits for the acknowledged messages, and compares the order of their first deliveries with that of published.
func (r *orderedReader) check(published []string) {
	r.await(10 * readerPause)
	r.app.awaitEmpty(r.queue)
	r.stop()
	last := -1
	for _, m := range r.first {
		switch at := slices.Index(published, m.Body); {
		case at > last:
			r.app.count("checked: order of a subscribed queue", 1)
			last = at
		case at >= 0:
			r.app.expect(r.wasReleased(m.ID), "a single consumer gets the order of publication", r.queue, m.Body)
			r.app.exempt("a message is overtaken after its delivery was undone")
			r.app.log("    %s: %s was overtaken", r.queue, m.Body)
		}
	}
}

// wasReleased reports whether a delivery of the message was undone, because its response could not reach the consumer.
// The next delivery is then a redelivery, although its count is 1.
func (r *orderedReader) wasReleased(id string) (released bool) {
	r.app.must("a trace is complete", func(ctx context.Context) error {
		trace, err := r.app.sdk().Trace(ctx, id)
		if err != nil {
			return err
		}
		released = slices.ContainsFunc(trace.Events, func(e client.TraceEvent) bool {
			return e.Event == "released" && e.Queue == r.queue
		})
		if !released && !trace.Complete {
			return errors.New("a set has not answered")
		}
		return nil
	})
	return released
}
