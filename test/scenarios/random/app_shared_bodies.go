package random

import (
	"context"
	"fmt"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// unevenBacklogs pauses the subscriptions of a topic one after another, so that each has another part of the same
// stored messages. The topic is then moved, and the other site may have to be seeded. Each subscription must get
// exactly its messages when it is resumed.
func (a *app) unevenBacklogs() {
	topic := a.newTopic("prices", client.TopicSettings{})
	filters := [][]string{nil, {"red"}, {"blue"}, nil}
	var books []*book
	for i, tags := range filters {
		subscription := client.Subscription{FilterTags: tags}
		books = append(books, a.subscribeQueue(topic, fmt.Sprint("shop", i), client.Settings{}, subscription))
	}
	setPaused := func(i int, paused bool) { a.pauseSubscription(topic, fmt.Sprint("shop", i), paused) }
	publish := func(batches int) {
		for range batches {
			color := 1 + a.choice.IntN(2)
			options := client.PublishOptions{Tags: filters[color]}
			bodies := a.produce(1+a.choice.IntN(maxBatch), "", func(ctx context.Context, bodies []string) error {
				return errorOf(a.topic(topic).BatchPublish(ctx, bodies, options))
			}, books[0], books[color], books[3])
			books[3-color].ban("its filter does not match", bodies...)
		}
	}
	for _, i := range a.choice.Perm(len(filters)) {
		setPaused(i, true)
		publish(1 + a.choice.IntN(10))
	}
	a.copyToNextSet(adminapi.Subject{Name: topic, Topic: true}, topic)
	for range 10 {
		<-time.After(2 * time.Second)
		publish(1)
	}
	for i := range filters {
		setPaused(i, false)
	}
	for _, b := range books {
		b.await(requestLimit)
	}
	a.awaitDelivered(topic)
}
