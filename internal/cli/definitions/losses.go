package definitions

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/internal/cli/notice"
)

// findLosses sets the losses of each step that shortens a retention or a rewind window, and adds them to the warnings.
func (p *Plan) findLosses(ctx context.Context) {
	var work errgroup.Group
	work.SetLimit(maxConcurrentRequests)
	for _, s := range p.steps() {
		if s.verb != "change" || s.blocker != "" {
			continue
		}
		change := notice.Change{Retention: s.retention, Window: s.window, Now: p.config.Now}
		work.Go(func() error {
			switch s.kind {
			case "queue":
				s.losses = change.LossesOfQueue(ctx, p.config.Client.Queue(s.def.name), s.before)
			case "topic":
				s.losses = change.LossesOfTopic(ctx, p.config.Client.Topic(s.def.name), s.before)
			}
			return nil
		})
	}
	_ = work.Wait() // no call fails
	for _, s := range p.steps() {
		p.warnings = append(p.warnings, s.losses...)
	}
}

// Shortenings describes each step whose shorter retention or rewind window deletes messages. NewPlan has printed their
// numbers. The caller must get a confirmation before Apply.
func (p *Plan) Shortenings() (lines []string) {
	for _, s := range p.steps() {
		if len(s.losses) > 0 {
			lines = append(lines, s.String())
		}
	}
	return lines
}
