package definitions

import (
	"cmp"
	"context"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// warnOfExpiry warns about the steps that make messages expire, and about those that end a pause.
func (p *Plan) warnOfExpiry(ctx context.Context) {
	c, now := p.config.Client, p.config.Now
	for _, s := range p.steps() {
		if s.verb != "change" || s.blocker != "" {
			continue
		}
		change := notice.Change{Retention: s.retention, Window: s.window, Now: now}
		if s.paused != nil && !*s.paused {
			p.warnings = append(p.warnings, positionPrefix(s.def)+s.subject()+": paused: false ends its pause; "+
				"remove that line to leave pauses to operators")
		}
		if s.kind == "topic" {
			p.warnings = append(p.warnings, change.OfWindow(s.def.name, s.before)...)
		}
		switch {
		case len(s.losses) > 0: // findLosses has described the step
		case s.kind == "queue":
			p.warnings = append(p.warnings, change.OfQueue(ctx, c.Queue(s.def.name))...)
		case s.kind == "topic":
			p.warnings = append(p.warnings, change.OfSubscriptions(ctx, c.Topic(s.def.name))...)
		}
	}
}

// warnOfNewURLs adds the notices of each step that gives a subscription another URL.
func (p *Plan) warnOfNewURLs(ctx context.Context) {
	for _, s := range p.steps() {
		if s.move != nil && s.blocker == "" {
			p.warnings = append(p.warnings, notice.NewURL(ctx, p.config.Client.Topic(s.topic), s.storedName, s.move)...)
		}
	}
}

// warnOfSmallQueues warns about the SNS subscriptions in the file whose queues do not accept the largest messages of
// their topics, if the plan creates the subscription or changes one of the two limits.
func (p *Plan) warnOfSmallQueues(ctx context.Context, want, current *Set) {
	for _, t := range sortedByName(want.topics) {
		old := cmp.Or(current.topics[api.FoldName(t.name)], new(topicDefinition))
		topicLimit := cmp.Or(t.settings.MaxMsgSize, old.settings.MaxMsgSize, api.SafeTopicMsgSize)
		for _, d := range sortedByName(t.subscriptions) {
			existing := cmp.Or(old.subscriptions[api.FoldName(d.name)], old.subscribedBySNS(d))
			if d.settings.Protocol != client.ToQueue || !cmp.Or(existing, d).ofSNS() {
				continue
			}
			queue := d.settings.Endpoint
			limit, stored := want.sizeLimitOf(queue), current.sizeLimitOf(queue)
			if existing != nil && topicLimit == old.settings.MaxMsgSize && cmp.Or(limit, stored) == stored {
				continue
			}
			limit = cmp.Or(limit, stored)
			if limit == 0 && current.queues[api.FoldName(queue)] != nil { // the file does not have the queue
				if at, err := p.config.Reader.Queue(queue).Attributes(ctx); err == nil {
					limit = at.MaxMsgSize
				}
			}
			if text := notice.SmallQueue(queue, cmp.Or(limit, api.SafeQueueMsgSize), topicLimit); text != "" {
				p.warnings = append(p.warnings, positionPrefix(&d.definition)+"subscription "+t.name+" "+d.name+": "+text)
			}
		}
	}
}

// sizeLimitOf returns the maximum message size of a queue, or 0 if the set does not have it.
func (all *Set) sizeLimitOf(queue string) int {
	if q := all.queues[api.FoldName(queue)]; q != nil {
		return settings.DerefOrZero(q.settings.MaxMsgSize)
	}
	return 0
}

// warnOfLowRates warns about the queues and topics that the plan limits to a low rate.
func (p *Plan) warnOfLowRates(want, current *Set) {
	for _, q := range sortedByName(want.queues) {
		var oldWindow time.Duration
		var oldIDs int
		if old := current.queues[api.FoldName(q.name)]; old != nil {
			oldWindow = settings.DerefOrZero(old.settings.DedupWindow)
			oldIDs = settings.DerefOrZero(old.settings.MaxDedupIDs)
		}
		window, ids := *cmp.Or(q.settings.DedupWindow, &oldWindow), *cmp.Or(q.settings.MaxDedupIDs, &oldIDs)
		if window != oldWindow || ids != oldIDs {
			p.warnings = append(p.warnings, notice.LowRate(q.name, window, ids)...)
		}
	}
	for _, t := range sortedByName(want.topics) {
		window, old := t.settings.DedupWindow, current.topics[api.FoldName(t.name)]
		if old == nil || settings.DerefOrZero(old.settings.DedupWindow) != settings.DerefOrZero(window) {
			p.warnings = append(p.warnings, notice.LowRateOfTopic(t.name, window)...)
		}
	}
}
