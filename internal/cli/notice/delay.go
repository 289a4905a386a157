package notice

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Subscription is a subscription with its names.
type Subscription struct {
	Topic, Name string
	client.Subscription
}

// SkippedDelay returns a notice if the subscription, which delivers to a queue, skips that queue's delay.
func (s *Subscription) SkippedDelay(delay time.Duration) []string {
	usesDelay := s.Push.QueueDelay != nil && *s.Push.QueueDelay
	if usesDelay || api.Format(s.NotifyContentFormat).OfSNS() {
		return nil
	}
	return []string{fmt.Sprintf("queue %s has a delay of %s, but the messages of topic %s can be received at once. "+
		"To delay them, run: cmq subscription set %[3]s %s --queue-delay", s.Endpoint, output.Duration(delay), s.Topic, s.Name)}
}

// concurrentTopics is the number of topics that SubscriptionsInto reads at a time.
const concurrentTopics = 16

// SubscriptionsInto returns the subscriptions that deliver to the queues, as far as the key may read them. The API lists
// subscriptions only by topic, so it makes a request for each topic, including those that other accounts share.
func SubscriptionsInto(ctx context.Context, c *client.Client, queues ...string) []Subscription {
	if len(queues) == 0 {
		return nil
	}
	wanted := make(map[string]bool)
	for _, name := range queues {
		wanted[api.FoldName(name)] = true
	}
	topics, _ := connection.AllTopics(ctx, c, client.ListOptions{IncludeShared: true})
	found := make([][]Subscription, len(topics))
	var work errgroup.Group
	work.SetLimit(concurrentTopics)
	for i, info := range topics {
		work.Go(func() error {
			found[i] = subscriptionsOf(ctx, c.Topic(info.Name), wanted)
			return nil
		})
	}
	_ = work.Wait() // no call fails
	return slices.Concat(found...)
}

func subscriptionsOf(ctx context.Context, t *client.Topic, queues map[string]bool) (found []Subscription) {
	all, _ := connection.AllSubscriptions(ctx, t, "")
	for _, info := range all {
		if info.Protocol != client.ToQueue || !queues[api.FoldName(info.Endpoint)] {
			continue
		}
		if at, err := t.Subscription(ctx, info.Name); err == nil {
			found = append(found, Subscription{t.Name(), info.Name, at.Subscription})
		}
	}
	return found
}
