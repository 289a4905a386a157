package meta

import (
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// markDuplicate returns the record to store for a subscription that the other site offers. If this site has created the
// same subscription while the sites were apart, DuplicateOf is set to this site's subscription.
//
// The offering site has appended "-site" and its number to a name that is in use here, and has shortened a long name.
func (s *State) markDuplicate(offered *api.Subscription) *api.Subscription {
	end := strings.LastIndex(offered.Name, "-site")
	if end < 0 || s.SharedLevel() < featureDuplicateSubscriptions {
		return offered
	}
	name, shortened := api.FoldName(offered.Name[:end]), len(offered.Name) == api.MaxNameLength
	for _, own := range valuesByKey(s.subscribed, offered.Topic, s.subscriptions) {
		rest, begins := strings.CutPrefix(api.FoldName(own.Name), name)
		if begins && (rest == "" || shortened) && sameRecipient(own, offered) && own.DuplicateOf == 0 {
			marked := *offered
			marked.DuplicateOf, marked.Version = own.ID, offered.Version+1
			return &marked
		}
	}
	return offered
}

func sameRecipient(a, b *api.Subscription) bool {
	return a.Protocol == b.Protocol && a.Endpoint == b.Endpoint && a.Push.Agent == b.Push.Agent
}

// separateDuplicates is called before a subscription with a new recipient is stored. Each recipient needs every message.
func (s *State) separateDuplicates(topic *api.Topic, changed *api.Subscription) {
	changed.DuplicateOf = 0
	for _, old := range valuesByKey(s.subscribed, topic.ID, s.subscriptions) {
		if old.DuplicateOf == changed.ID {
			separate := *old
			separate.DuplicateOf = 0
			s.replaceSubscription(topic, old, &separate)
		}
	}
}
