package definitions

import (
	"cmp"
	"fmt"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// replaceAddresses replaces the queue URLs and ARNs among the settings by names. For check, see Config.CheckAddress.
func (all *Set) replaceAddresses(check func(address string) error) error {
	type reference struct {
		in    *definition
		queue *string
	}
	var references []reference
	for _, q := range sortedByName(all.queues) {
		if policy := cmp.Or(q.settings.AwaitedDeadLetter, q.settings.DeadLetter); policy != nil {
			references = append(references, reference{&q.definition, &policy.Queue})
		}
	}
	for _, t := range sortedByName(all.topics) {
		for _, d := range sortedByName(t.subscriptions) {
			references = append(references, reference{&d.definition, d.settings.Push.DeadLetter},
				reference{&d.definition, d.settings.Push.AwaitedDeadLetter})
			if d.settings.Protocol == client.ToQueue {
				references = append(references, reference{&d.definition, &d.settings.Endpoint})
			}
		}
	}
	for _, r := range references {
		if r.queue == nil || !api.LooksLikeAddress(*r.queue) {
			continue
		}
		address, ok := api.ParseAddress(*r.queue)
		if !ok || address.Queue == "" {
			return exit.Usagef("%s: %s: the URL or ARN is not that of a queue: %s", r.in.position, r.in.name, api.AddressForms)
		}
		if check != nil {
			if err := check(*r.queue); err != nil {
				return fmt.Errorf("%s: %s: %w", r.in.position, r.in.name, err)
			}
		}
		*r.queue = address.Queue
	}
	return nil
}
