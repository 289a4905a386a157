package meta

import (
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// markDuplicate returns the record to store for a subscription that the other site offers. If this site has created the
// same subscription while the sites were apart, the result has api.Subscription.DuplicateOf.
//
// The offering site has appended "-site" and its number to a name that is in use here, and has shortened a long name.
func (s *State) markDuplicate(offered *api.Subscription) *api.Subscription {
	end := strings.LastIndex(offered.Name, "-site")
	if end < 0 || s.SharedLevel() < api.FeatureDuplicateSubscriptions {
		return offered
	}
	name, shortened := api.FoldName(offered.Name[:end]), len(offered.Name) == api.MaxNameLength
	for _, own := range valuesByKey(s.subscribed, offered.Topic, s.subscriptions) {
		rest, begins := strings.CutPrefix(api.FoldName(own.Name), name)
		sameRecipient := own.Protocol == offered.Protocol && own.Endpoint == offered.Endpoint && own.Push.Agent == offered.Push.Agent
		if begins && (rest == "" || shortened) && sameRecipient && own.DuplicateOf == 0 {
			marked := *offered
			marked.DuplicateOf, marked.Version = own.ID, offered.Version+1
			return &marked
		}
	}
	return offered
}
