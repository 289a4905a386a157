package route

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
)

// FailedBacklog returns the owner's subscription with the most failed messages, as StoredMessages last counted them.
func (r *Router) FailedBacklog(owner string) api.FailedBacklog {
	if failed := r.count.failed.Load(); failed != nil {
		return (*failed)[owner]
	}
	return api.FailedBacklog{}
}

// failedCount is the number of a subscription's failed messages.
type failedCount struct {
	id    api.QueueID
	owner string
	n     int64
}

// failedBacklogs returns the result of FailedBacklog for each owner that has failed messages.
func (c *messageCount) failedBacklogs() map[string]api.FailedBacklog {
	largest := make(map[string]failedCount)
	for _, f := range c.failed {
		if other := largest[f.owner]; cmp.Or(cmp.Compare(f.n, other.n), cmp.Compare(other.id, f.id)) > 0 {
			largest[f.owner] = f
		}
	}
	all := make(map[string]api.FailedBacklog, len(largest))
	for owner, f := range largest {
		if s := c.table.SubscriptionByShard(f.id.Shard(0)); s != nil {
			topic := topicNameIn(c.table, owner, c.table.TopicByID(s.Topic))
			all[owner] = api.FailedBacklog{Topic: topic, Subscription: s.Name, Failed: f.n, Stored: c.messages[owner]}
		}
	}
	return all
}

// topicNameIn returns the name that a topic has in an account: the name of its share, unless the account owns it.
func topicNameIn(table Table, account string, t *api.Topic) string {
	for _, x := range table.SharedWith(account) {
		if x.AllowsSubscribing() && x.Owner == t.Owner && api.FoldName(x.Name) == api.FoldName(t.Name) {
			return x.As
		}
	}
	return t.Name
}
