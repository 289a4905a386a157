package definitions

import (
	"cmp"
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// warnOfSkippedDelays warns about the subscriptions that will skip the delay of their queue, if the plan creates the
// subscription, turns its queue-delay off, or changes the delay.
func (p *Plan) warnOfSkippedDelays(ctx context.Context, want, current *Set) {
	var changed []string
	for _, q := range sortedByName(want.queues) {
		if getsDelay(q.name, want, current) {
			changed = append(changed, q.name)
		}
	}
	for _, s := range notice.SubscriptionsInto(ctx, p.config.Reader, changed...) {
		if p.leavesAlone(&s, want) {
			p.warnings = append(p.warnings, s.SkippedDelay(*want.delayOf(s.Endpoint))...)
		}
	}
	for _, t := range sortedByName(want.topics) {
		for _, d := range sortedByName(t.subscriptions) {
			p.warnOfSkippedDelay(ctx, t, d, want, current)
		}
	}
}

// warnOfSkippedDelay is warnOfSkippedDelays for one subscription of the file.
func (p *Plan) warnOfSkippedDelay(ctx context.Context, t *topicDefinition, d *subscriptionDefinition, want, current *Set) {
	s := notice.Subscription{Topic: t.name, Name: d.name, Subscription: d.settings}
	oldTopic := cmp.Or(current.topics[api.FoldName(t.name)], new(topicDefinition))
	if old := oldTopic.subscriptions[api.FoldName(d.name)]; old != nil {
		if !settings.DerefOrZero(old.settings.Push.QueueDelay) && !getsDelay(s.Endpoint, want, current) {
			return
		}
		s.NotifyContentFormat = old.settings.NotifyContentFormat
		s.Push.QueueDelay = cmp.Or(s.Push.QueueDelay, old.settings.Push.QueueDelay)
	}
	if !s.SkipsDelay() {
		return
	}
	delay := cmp.Or(want.delayOf(s.Endpoint), current.delayOf(s.Endpoint))
	if delay == nil && current.queues[api.FoldName(s.Endpoint)] != nil { // the file does not have the queue
		if at, err := p.config.Reader.Queue(s.Endpoint).Attributes(ctx); err == nil {
			delay = &at.Delay
		}
	}
	for _, text := range s.SkippedDelay(settings.DerefOrZero(delay)) {
		p.warnings = append(p.warnings, positionPrefix(&d.definition)+text+" (in the file: queue-delay: true)")
	}
}

// leavesAlone reports whether a subscription of the cluster is neither in the file nor pruned.
func (p *Plan) leavesAlone(s *notice.Subscription, want *Set) bool {
	t := want.topics[api.FoldName(s.Topic)]
	if t == nil {
		return !p.config.Prune || want.topics == nil
	}
	return t.subscriptions[api.FoldName(s.Name)] == nil && (!p.config.Prune || t.subscriptions == nil)
}

// getsDelay reports whether the file gives a queue a delay that it does not have yet.
func getsDelay(queue string, want, current *Set) bool {
	delay := settings.DerefOrZero(want.delayOf(queue))
	return delay > 0 && delay != settings.DerefOrZero(current.delayOf(queue))
}

// delayOf returns the delay of a queue, or nil if the set does not have it.
func (all *Set) delayOf(queue string) *time.Duration {
	if q := all.queues[api.FoldName(queue)]; q != nil {
		return q.settings.Delay
	}
	return nil
}
