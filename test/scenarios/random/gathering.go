package random

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

const (
	// A message of busyMessageSize after each busyPause is a little more than the controller needs to gather queues.
	busyMessageSize = 160_000
	busyPause       = 500 * time.Millisecond
	// gatheringLimit is how long the controller may take to gather queues, from their creation or from the healing.
	gatheringLimit = 2 * time.Minute
)

// interruptedGathering fails nodes while the controller gathers queues, and while they and their topic are moved again.
func (g *generator) interruptedGathering() {
	g.layout, g.nodes = oneCluster, 3+g.IntN(2)
	g.add("latency a a 25ms")
	g.add("use busy-topic", 1+g.IntN(1000))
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

// busyTopic publishes to three queues until the controller has gathered them, and then moves a queue and the topic. The
// only consumer of each queue must get the messages in the order of publication, except for redeliveries.
func (a *app) busyTopic() {
	if a.initialLevel < api.FeatureGathering || len(a.sets) < 2 || len(a.sites) > 1 {
		return
	}
	topic := a.newTopic("busy", client.TopicSettings{MaxMsgSize: 1 << 20})
	var readers []*orderedReader
	var books []*book
	for i := range 3 {
		reader := a.newOrderedReader(topic, fmt.Sprint("reader", i))
		readers, books = append(readers, reader), append(books, reader.book)
	}
	var published []string
	padding := strings.Repeat(" ", busyMessageSize)
	publishFor := func(d time.Duration) {
		for range d / busyPause {
			next := time.After(busyPause)
			published = append(published, a.produce(1, "", func(ctx context.Context, bodies []string) error {
				return errorOf(a.topic(topic).Publish(ctx, bodies[0]+padding, client.PublishOptions{}))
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
	first []string // the bodies of first deliveries; owned by the consumer until stop returns
}

func (a *app) newOrderedReader(topic, name string) *orderedReader {
	queue := a.newQueueWithShards(name, client.Settings{MaxMsgSize: new(1 << 20)}, 1)
	r := &orderedReader{book: a.newBook(), queue: queue}
	a.subscribe(topic, name, client.Subscription{Protocol: client.ToQueue, Endpoint: r.queue})
	r.stop = a.consume(r.queue, func(ctx context.Context, q *client.Queue, messages []client.Message) error {
		for _, m := range messages {
			if m.DequeueCount == 1 {
				r.first = append(r.first, strings.TrimSpace(m.Body))
			}
		}
		return r.takeLarge(ctx, q, messages)
	})
	return r
}

// check waits for the acknowledged messages, and compares the order of their first deliveries with that of published.
func (r *orderedReader) check(published []string) {
	r.await(0)
	r.app.awaitEmpty(r.queue)
	r.stop()
	last := -1
	for _, body := range r.first {
		if at := slices.Index(published, body); at >= 0 {
			r.app.expect(at > last, "a single consumer gets the order of publication", r.queue, body)
			r.app.count("checked: order of a subscribed queue", 1)
			last = at
		}
	}
}
