package hosting

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// listedOnlyAtOtherSite reports whether the other site has created a subscription, and t has never had its record.
func listedOnlyAtOtherSite(t *meta.Table, id api.ShardID) bool {
	sites := t.Sites()
	everLinked := sites.Linked() || len(sites.Former) > 0
	if !everLinked || t.SubscriptionByShard(id) != nil || t.Deleted(id) {
		return false
	}
	// The metadata owner may have allocated the id itself, before a recovery or after this version of the table.
	return t.IsMetadataFollower() || !t.MayHaveLost(id)
}
