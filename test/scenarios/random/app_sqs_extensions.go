package random

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// sqsExtensions turns the setting of that name on, and at once sends through any node with deduplication ids, a
// priority and a long delay. It repeats the send.
func (a *app) sqsExtensions() {
	queue := a.newQueueWithShards("extended", client.Settings{DedupWindow: new(time.Hour)}, 1)
	a.must("a setting is changed", func(ctx context.Context) error {
		return a.queue(queue).SetAttributes(ctx, client.Settings{SQSExtensions: new(true)})
	})
	b, bodies := a.newBook(), a.newBodies(2)
	b.owe(bodies[0])
	b.ban("is delayed for 90 days", bodies[1])
	urgent := object{"cmq.priority": object{"DataType": "String", "StringValue": "urgent"}}
	entries := []object{{"MessageAttributes": urgent}, {"DelaySeconds": 90 * 24 * 3600}}
	for i, entry := range entries {
		entry["Id"] = fmt.Sprint(i)
		entry["MessageBody"] = bodies[i]
		entry["MessageDeduplicationId"] = bodies[i]
	}
	a.sendTwice(func(ctx context.Context) (ids []string, _ error) {
		result, err := a.callJSON(ctx, "SendMessageBatch", object{"QueueUrl": queue, "Entries": entries})
		for _, sent := range result.Successful {
			ids = append(ids, sent.MessageID)
		}
		return ids, err
	})
	a.maybeMove(adminapi.Subject{Name: queue})
	a.consume(queue, func(ctx context.Context, q *client.Queue, messages []client.Message) error {
		for _, m := range messages {
			a.expect(m.Priority == client.PriorityUrgent, "a message keeps its priority", m.Body, m.Priority)
		}
		return b.take(ctx, q, messages)
	})
	b.await(0)
	left := a.peek(queue, client.PeekOptions{State: client.StateDelayed})
	a.expect(slices.Equal(left, bodies[1:]), "a delayed message is stored once", left)
}
