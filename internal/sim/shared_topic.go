package sim

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// In the operations workload, a second account subscribes to a topic that is shared with it. The topic gets no messages: only the metadata
// differs from that of other subscriptions.

const sharedTopic = "bus"

// subscriberCommands shares the topic with an account and subscribes it, or ends a share that it has.
func (l *accountLedger) subscriberCommands(table *meta.Table, account string) []meta.Command {
	preset := "producer," + api.SubscriberPreset
	if table.Share(account, true, sharedTopic) != nil && l.rng.chance(70) {
		return []meta.Command{&meta.DropShare{With: account, Topic: true, As: sharedTopic}}
	}
	settings := api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new(api.EndpointInAccount(account, "inbox"))}
	return []meta.Command{
		&meta.CreateTopic{Owner: owner, Name: sharedTopic},
		&meta.PutShare{Share: api.Sharing{With: account, Topic: true, As: sharedTopic, Owner: owner, Name: sharedTopic, Preset: preset}},
		&meta.Subscribe{Owner: owner, Topic: sharedTopic, Name: "of" + account, Settings: settings},
	}
}

// checkSubscribers checks that a command has left the account that it concerns a subscription only together with a share.
func (l *accountLedger) checkSubscribers(s *site, command meta.Command) {
	var account string
	switch c := command.(type) {
	case *meta.Subscribe:
		l.w.stats.hit("shared topics subscribed to")
		account = c.Name[len("of"):]
	case *meta.DropShare:
		if c.Topic {
			account = c.With
		}
	}
	table := s.metadata.table()
	if slices.Contains(subscribersOf(table), account) != (table.Share(account, true, sharedTopic) != nil) {
		l.w.violation("subscription without its share", "after %+v, site %d has the subscribers %v", command, s.id, subscribersOf(table))
	}
}

// subscribersOf lists the accounts that have subscribed to the shared topic.
func subscribersOf(table *meta.Table) (accounts []string) {
	if t := table.Topic(owner, sharedTopic); t != nil {
		for _, sub := range table.Subscriptions(t.ID) {
			accounts = append(accounts, sub.Account())
		}
	}
	return accounts
}
