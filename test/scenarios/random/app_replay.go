package random

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// transcript records the order in which the consumer of a FIFO queue first gets the messages of each group.
type transcript struct {
	mu      sync.Mutex
	byGroup map[string][]string // "ID BODY"
	bodies  map[string]bool
	grewAt  time.Duration // when it got the newest of bodies
}

func (t *transcript) add(m *client.Message, body string, now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.bodies[body] {
		t.bodies[body] = true
		t.grewAt = now
		t.byGroup[m.GroupID] = append(t.byGroup[m.GroupID], m.ID+" "+body)
	}
}

// lastGrowth returns when the consumer last got a new message.
func (t *transcript) lastGrowth() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.grewAt
}

// copyIfHas returns the messages so far, if they include the bodies.
func (t *transcript) copyIfHas(bodies []string) (map[string][]string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(bodies, func(body string) bool { return !t.bodies[body] }); i >= 0 {
		return nil, fmt.Errorf("%s is missing", bodies[i])
	}
	return maps.Clone(t.byGroup), nil
}

func (a *app) transcribe(topic, name string, s client.Subscription) *transcript {
	t := &transcript{byGroup: map[string][]string{}, bodies: map[string]bool{}}
	s.Protocol = client.ToQueue
	s.Endpoint = a.newQueue(name+".fifo", client.Settings{FIFO: new(true)})
	a.subscribe(topic, name, s)
	a.consume(s.Endpoint, func(ctx context.Context, q *client.Queue, messages []client.Message) error {
		for i := range messages {
			t.add(&messages[i], a.unwrap(s.NotifyContentFormat, messages[i].Body), a.now())
		}
		return q.BatchDelete(ctx, handlesOf(messages))
	})
	return t
}

// stallLimit is how long a consumer that lacks messages may get no new one.
const stallLimit = requestLimit + deliveryLimit

// readGrowing is copyIfHas for a wait that has begun at the given time. If an incomplete transcript has stopped
// growing, it reports a finding and ends the goroutine.
func (a *app) readGrowing(t *transcript, bodies []string, began time.Duration) (map[string][]string, error) {
	messages, err := t.copyIfHas(bodies)
	since := max(began, t.lastGrowth())
	if err != nil && a.overdue(since, stallLimit) {
		a.expect(false, "a consumer of a backlog keeps getting messages", "none for", a.now()-since, err)
		runtime.Goexit()
	}
	return messages, err
}

// replay lets a late subscriber start from the beginning of a topic that is in use, and moves the topic meanwhile. It must
// get what an early subscriber with the same filter got. That also holds through a forced failover of synchronous mirrors.
func (a *app) replay() {
	name, settings := "events", client.TopicSettings{Rewind: new(time.Hour)}
	if a.choice.IntN(2) == 0 {
		name += ".fifo"
		settings.FIFO = new(true)
		settings.DedupByContent = new(true)
	}
	topic := a.newTopic(name, settings)
	subscription := client.Subscription{FilterTags: []string{"red"}}
	early := a.transcribe(topic, "early", subscription)
	var red []string // acknowledged
	publish := func(batches int) {
		for range batches {
			options := client.PublishOptions{GroupID: fmt.Sprint("group", a.choice.IntN(3)), Tags: []string{colors[a.choice.IntN(2)]}}
			bodies := a.produce(1+a.choice.IntN(maxBatch), options.GroupID, func(ctx context.Context, bodies []string) error {
				return errorOf(a.topic(topic).BatchPublish(ctx, bodies, options))
			})
			if options.Tags[0] == "red" {
				red = append(red, bodies...)
			}
		}
	}
	publish([]int{10, 10, 600}[a.choice.IntN(3)]) // the last fills more pages than a replay reads ahead

	subscription.From = time.Now().Add(-10 * time.Minute)
	subscription.Push.Paused = new(true)
	late := a.transcribe(topic, "late", subscription)
	publish(5)
	a.copyToNextSet(adminapi.Subject{Name: topic, Topic: true}, topic)
	for range 5 {
		<-time.After(time.Duration(a.choice.IntN(3000)) * time.Millisecond)
		publish(1)
	}
	a.must("a subscription is resumed", func(ctx context.Context) error {
		return a.topic(topic).SetSubscription(ctx, "late", client.Subscription{Push: client.PushSettings{Paused: new(false)}})
	})
	publish(10)
	a.awaitDelivered(topic)
	// The replay ends long before its consumer, which gets one message of each FIFO group for two requests.
	limit := stallLimit + time.Duration(len(red))*20*time.Millisecond
	began := a.now()
	a.eventually("a late subscriber gets what an early one got", limit, func() error {
		want, earlyErr := a.readGrowing(early, red, began)
		got, lateErr := a.readGrowing(late, red, began)
		if err := errors.Join(earlyErr, lateErr); err != nil {
			return err
		}
		if !maps.EqualFunc(want, got, slices.Equal) {
			return fmt.Errorf("the early one got %.2000s, and the late one %.2000s", fmt.Sprint(want), fmt.Sprint(got))
		}
		return nil
	})
	a.count("checked: replayed messages", len(red))
	replay := get(a, "a replay is shown", func(ctx context.Context) (*client.SubscriptionAttributes, error) {
		return a.topic(topic).Subscription(ctx, "late")
	}).Replay
	a.expect(replay.State == client.ReplayFinished && replay.Missed == 0, "a replay finishes whole", replay)
	a.expect(replay.HistoryBegins.IsZero(), "a topic that was created with its window has a complete history", replay)
}
