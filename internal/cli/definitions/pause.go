package definitions

import (
	"cmp"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// pausedAtExport is the key under which an export repeats the value of paused. A pause is operating state, which applying
// an export must not change. So paused takes effect only if the file's author has written or changed it.
const pausedAtExport = "paused-at-export"

// addPausedAtExport adds that key to the settings of a queue or subscription. After they are read, unlessExported
// returns the value of paused that takes effect, or nil.
func (d *definition) addPausedAtExport() (unlessExported func(paused *bool) *bool) {
	exported := d.flags.Bool(pausedAtExport, false, "the value of paused that cmq export has written")
	return func(paused *bool) *bool {
		if paused != nil && d.flags.Changed(pausedAtExport) && *paused == *exported {
			d.ignoredPause = paused
			return nil
		}
		return paused
	}
}

// warnOfIgnoredPauses warns about the queues and subscriptions that will not be in the state that paused says.
func (p *Plan) warnOfIgnoredPauses(want, current *Set) {
	for _, q := range sortedByName(want.queues) {
		old := cmp.Or(current.queues[api.FoldName(q.name)], new(queueDefinition))
		p.warnOfIgnoredPause(&q.definition, "queue "+q.name, settings.DerefOrZero(old.settings.Paused))
	}
	for _, t := range sortedByName(want.topics) {
		topic := cmp.Or(current.topics[api.FoldName(t.name)], new(topicDefinition))
		for _, d := range sortedByName(t.subscriptions) {
			old := cmp.Or(topic.counterpart(d), new(subscriptionDefinition))
			p.warnOfIgnoredPause(&d.definition, "subscription "+t.name+" "+d.name, settings.DerefOrZero(old.settings.Push.Paused))
		}
	}
}

func (p *Plan) warnOfIgnoredPause(d *definition, subject string, isPaused bool) {
	if d.ignoredPause == nil || *d.ignoredPause == isPaused {
		return
	}
	state := "will not be paused"
	if isPaused {
		state = "stays paused"
	}
	p.warnings = append(p.warnings, fmt.Sprintf("%s%s %s: paused: %t is ignored, because it equals %s; to apply it, remove %[5]s",
		positionPrefix(d), subject, state, *d.ignoredPause, pausedAtExport))
}
