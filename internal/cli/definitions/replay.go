package definitions

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// The key "from" of a subscription applies only to its creation. It is no setting, so it is never compared or exported.

// startWithReplay makes the step, which creates a subscription with these settings, begin at start. t is the topic in
// the file, and old that in the cluster, or nil.
func (p *Plan) startWithReplay(s *planStep, sub client.Subscription, start *settings.Start, t, old *topicDefinition) {
	old = cmp.Or(old, new(topicDefinition))
	now := p.config.Now()
	s.replayFrom, _ = start.Time(now) // the reader has checked it
	s.changes = append(s.changes, difference{Setting: start.Flag, Value: start.Text})
	planned := api.Topic{Rewind: settings.DerefOrZero(cmp.Or(t.settings.Rewind, old.settings.Rewind))}
	// A dry run ignores the topic.
	if refusal := planned.CheckReplay(api.Protocol(sub.Protocol), s.replayFrom, now); refusal != nil {
		s.blocker = "from: " + strings.Replace(refusal.Text, "rewindSeconds", "rewind", 1)
	}
	s.run = func(ctx context.Context, c *client.Client) error {
		_, err := start.Use(p.config.Now, func(from time.Time) error {
			sub.From = from
			_, err := c.Topic(t.name).Subscribe(ctx, s.def.name, sub)
			return err
		})
		return err
	}
}

// warnOfReplays adds the notices of each step that starts a replay.
func (p *Plan) warnOfReplays(ctx context.Context) {
	for _, s := range p.steps() {
		if s.replayFrom.IsZero() || s.blocker != "" {
			continue
		}
		at, _ := p.config.Reader.Topic(s.topic).Attributes(ctx) // nil if the plan creates the topic
		if at != nil {
			kept := p.config.Now().Add(-at.Rewind)
			if s.replayFrom.Before(kept.Truncate(time.Second)) && kept.After(at.RewindComplete) {
				at.RewindComplete = kept // the plan lengthens the window
			}
		}
		for _, text := range notice.Replay(at, s.replayFrom, time.Time{}) {
			p.warnings = append(p.warnings, positionPrefix(s.def)+s.subject()+": "+text)
		}
	}
}

// warnOfIgnoredStarts names each existing subscription that has "from" in its file, and has never had a replay.
func (p *Plan) warnOfIgnoredStarts(ctx context.Context, want, current *Set) {
	for _, t := range sortedByName(want.topics) {
		topic := cmp.Or(current.topics[api.FoldName(t.name)], new(topicDefinition))
		for _, d := range sortedByName(t.subscriptions) {
			old := cmp.Or(topic.subscriptions[api.FoldName(d.name)], topic.subscribedBySNS(d))
			if old == nil || d.start == nil {
				continue
			}
			at, err := p.config.Client.Topic(t.name).Subscription(ctx, old.name)
			if err != nil || at.Replay.State != "" { // advice to repeat a replay would lead to duplicates
				continue
			}
			p.warnings = append(p.warnings, fmt.Sprintf(
				"%ssubscription %s %s: from is ignored, because the subscription exists; "+
					"remove from, or replay with: cmq subscription rewind %[2]s %[4]s --to %s",
				positionPrefix(&d.definition), t.name, d.name, old.name, d.start.Text))
		}
	}
}
