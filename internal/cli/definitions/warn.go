package definitions

import (
	"cmp"
	"fmt"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// warnOfSubscription adds the warnings that cmq subscription create would print for the subscription d of the topic t in the file.
// old is its counterpart in the cluster, or nil.
func (p *Plan) warnOfSubscription(s *planStep, t *topicDefinition, d, old *subscriptionDefinition, want, current *Set) {
	warn := func(text string) {
		p.warnings = append(p.warnings, fmt.Sprintf("%s%s: %s", positionPrefix(s.def), s.subject(), text))
	}
	for _, list := range d.list() {
		values, _ := list.Value.([]string)
		for _, value := range settings.WithCommas(values) {
			warn(fmt.Sprintf("%q is one %s that contains a comma; to give several, write a list: %[2]s: [%s]", value, list.Key, value))
		}
	}
	if text := uncomparedURL(t.name, d, old); text != "" {
		warn(text)
	}
	if to := d.settings.Endpoint; d.settings.Protocol == client.ToQueue && api.ValidQueueName(to) && !p.willExist(to, want, current) {
		// The format cannot change between those of CMQ and those of SNS.
		effective := d.settings
		effective.NotifyContentFormat = cmp.Or(old, d).settings.NotifyContentFormat
		warn(missingDestination(&effective, current))
	}
}

// warnOfPrunedDestinations warns about subscriptions that are not in the file and are kept, while --prune deletes their destination
// queue.
func (p *Plan) warnOfPrunedDestinations(want, current *Set) {
	for _, t := range sortedByName(current.topics) {
		wanted := want.topics[api.FoldName(t.name)]
		if want.topics != nil && wanted == nil {
			continue // its subscriptions are pruned too
		}
		for _, d := range sortedByName(t.subscriptions) {
			if wanted != nil && wanted.subscriptions != nil && (!d.ofSNS() || wanted.subscriptions[api.FoldName(d.name)] != nil) {
				continue // it is in the file, or is pruned too
			}
			if to := d.settings.Endpoint; d.settings.Protocol == client.ToQueue && current.queues[api.FoldName(to)] != nil && !p.willExist(to, want, current) {
				p.warnings = append(p.warnings, fmt.Sprintf("subscription %s %s: %s", t.name, d.name, missingDestination(&d.settings, current)))
			}
		}
	}
}

// warnOfKeptSNSSubscriptions names the subscriptions that --prune keeps although they are not in the file: see pruneSteps.
func (p *Plan) warnOfKeptSNSSubscriptions(want, current *Set) {
	for _, t := range sortedByName(current.topics) {
		wanted := want.topics[api.FoldName(t.name)]
		if !p.config.Prune || wanted == nil || wanted.subscriptions == nil {
			continue
		}
		for _, d := range sortedByName(t.subscriptions) {
			if d.ofSNS() && wanted.subscriptions[api.FoldName(d.name)] == nil {
				p.warnings = append(p.warnings, fmt.Sprintf("subscription %s %s: --prune keeps it, because an SNS client may have created it; "+
					"to delete it, run: cmq subscription delete %[1]s %[2]s", t.name, d.name))
			}
		}
	}
}

func missingDestination(s *client.Subscription, current *Set) string {
	queue := s.Endpoint
	cause := "there is no queue " + queue
	if current.queues[api.FoldName(queue)] != nil {
		cause = "--prune deletes its queue " + queue
	}
	return cause + "; " + settings.MissingQueueEffect(s.NotifyContentFormat)
}
