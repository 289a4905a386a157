package definitions

import (
	"context"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// pruneSteps returns the stages that delete the cluster's objects that are not in the file, for the kinds that the file has a
// section for. An object that refers to another object is deleted first. A subscription of an SNS client is deleted only with
// its topic, because applications often subscribe by themselves.
func pruneSteps(want, current *Set) (stages [][]*planStep) {
	var subscriptions, topics, sources, queues []*planStep
	for _, t := range sortedByName(current.topics) {
		wanted := want.topics[api.FoldName(t.name)]
		if want.topics == nil || wanted != nil && wanted.subscriptions == nil {
			continue
		}
		for _, d := range sortedByName(t.subscriptions) {
			if wanted == nil || wanted.subscriptions[api.FoldName(d.name)] == nil && !d.ofSNS() {
				subscriptions = append(subscriptions, &planStep{verb: "delete", kind: "subscription", def: &d.definition, topic: t.name,
					run: func(ctx context.Context, c *client.Client) error { return c.Topic(t.name).Unsubscribe(ctx, d.name) },
					count: func(ctx context.Context, c *client.Client) (messageCount, error) {
						return countSubscription(ctx, c.Topic(t.name), d.name)
					}})
			}
		}
		if wanted == nil {
			s := &planStep{verb: "delete", kind: "topic", def: &t.definition,
				run: func(ctx context.Context, c *client.Client) error { return c.DeleteTopic(ctx, t.name) }}
			if settings.DerefOrZero(t.settings.Rewind) > 0 {
				s.count = func(ctx context.Context, c *client.Client) (messageCount, error) {
					return countHistory(ctx, c.Topic(t.name))
				}
			}
			topics = append(topics, s)
		}
	}
	for _, q := range sortedByName(current.queues) {
		if want.queues == nil || want.queues[api.FoldName(q.name)] != nil {
			continue
		}
		s := &planStep{verb: "delete", kind: "queue", def: &q.definition,
			run: func(ctx context.Context, c *client.Client) error { return c.DeleteQueue(ctx, q.name) },
			count: func(ctx context.Context, c *client.Client) (messageCount, error) {
				return countQueue(ctx, c.Queue(q.name))
			}}
		if d := q.settings.DeadLetter; d != nil && d.Queue != "" {
			sources = append(sources, s)
		} else {
			queues = append(queues, s)
		}
	}
	return [][]*planStep{subscriptions, topics, sources, queues}
}
