package random

import (
	"context"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// outbox publishes events with deduplication ids to a standard topic, as the relay of an outbox table does. It repeats
// a publish until it succeeds, and repeats earlier ones later. No subscription wants the last event of each batch.
func (a *app) outbox() {
	if api.SharedLevel(a.initialLevel) < api.FeatureTopicDedup {
		a.exempt("at level 9, only a FIFO topic accepts deduplication ids")
		return
	}
	topic := a.newTopic("payments", client.TopicSettings{DedupWindow: new(24 * time.Hour)}) // longer than any run
	wanted := client.Subscription{FilterHeaders: []string{"wanted"}}
	withWindow := client.Settings{DedupWindow: new(time.Minute)}
	books := []*book{
		a.subscribeQueue(topic, "plain", client.Settings{}, wanted),
		a.subscribeQueue(topic, "deduplicating", withWindow, wanted),
	}
	a.maybeMove(adminapi.Subject{Name: topic, Topic: true})
	type batch struct {
		events []client.Content
		ids    []string
	}
	publish := func(events []client.Content) client.SendResult {
		return get(a, "a publish succeeds", func(ctx context.Context) (client.SendResult, error) {
			return a.topic(topic).PublishMessages(ctx, events, client.PublishOptions{AllowUnmatched: true})
		})
	}
	var published []batch
	repeat := func(first batch) {
		again := publish(first.events)
		a.expect(slices.Equal(again.IDs, first.ids), "a repeated publish gets the first ids", first.ids, again)
		a.expect(again.Duplicates == len(first.ids)-1, "a repeated publish counts its duplicates", again)
	}
	a.inBursts(func() {
		bodies := a.newBodies(2 + a.choice.IntN(3))
		last := len(bodies) - 1
		events := make([]client.Content, len(bodies))
		for i, body := range bodies {
			events[i] = client.Content{Body: body, DedupID: body, Headers: map[string]string{"wanted": "yes"}}
		}
		events[last].Headers = nil
		for _, b := range books {
			b.owe(bodies[:last]...)
		}
		result := publish(events)
		a.expect(slices.Equal(result.UnmatchedIndexes, []int{last}), "an unwanted event is reported", result)
		a.count("checked: messages of applications", last*len(books))
		published = append(published, batch{events, result.IDs})
		repeat(published[a.choice.IntN(len(published))])
	}, books...)
	for _, first := range published {
		repeat(first)
	}
	a.awaitDelivered(topic)
}
