package definitions

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// warnOfSkippedDelays warns about the existing subscriptions that skip a delay which the plan gives to their queue.
func (p *Plan) warnOfSkippedDelays(ctx context.Context, want, current *Set) {
	var changed []string
	for _, q := range sortedByName(want.queues) {
		if delay := want.delayOf(q.name); delay > 0 && delay != current.delayOf(q.name) {
			changed = append(changed, q.name)
		}
	}
	for _, s := range notice.SubscriptionsInto(ctx, p.config.Reader, changed...) {
		if p.keepsQueueDelay(&s, want) {
			p.warnings = append(p.warnings, s.SkippedDelay(want.delayOf(s.Endpoint))...)
		}
	}
}

// keepsQueueDelay reports whether a subscription of the cluster is not pruned, and has no queue-delay in the file.
func (p *Plan) keepsQueueDelay(s *notice.Subscription, want *Set) bool {
	t := want.topics[api.FoldName(s.Topic)]
	if t == nil {
		return !p.config.Prune || want.topics == nil
	}
	if d := t.subscriptions[api.FoldName(s.Name)]; d != nil {
		return d.settings.Push.QueueDelay == nil
	}
	return !p.config.Prune || t.subscriptions == nil
}

// delayOf returns the delay of a queue, or 0 if the set does not have it.
func (all *Set) delayOf(queue string) time.Duration {
	if q := all.queues[api.FoldName(queue)]; q != nil {
		return settings.DerefOrZero(q.settings.Delay)
	}
	return 0
}
