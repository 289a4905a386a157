package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// These methods return the reason why an action cannot succeed, or "" if it can. Pages use them to disable buttons. The cluster
// checks the action itself.

// CannotDeleteQueue is about DeleteQueue.
func (v *pageRequest) CannotDeleteQueue(q *api.Queue) string {
	why := v.Denied("DeleteQueue", q.Name)
	if why == "" && v.IsDeadLetterQueue(q) {
		return v.t("queue.hasSources")
	}
	return why
}

// deletionRefusal is CannotDeleteQueue for a review, which also names the sources of a dead-letter queue.
func (v *pageRequest) deletionRefusal(q *queueHead) string {
	why := v.CannotDeleteQueue(q.Queue)
	if why != v.t("queue.hasSources") {
		return why
	}
	var names []string
	for _, source := range v.sourcesOf(q) {
		if name := source.String(); name != "" {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return why
	}
	return why + " " + v.t("queue.usedBy", strings.Join(names, ", "))
}

// CannotDeleteTopic is about DeleteTopic.
func (v *pageRequest) CannotDeleteTopic(t *topicHead) string {
	why := v.Denied("DeleteTopic", t.Name)
	if cmp.Or(why, v.Denied("ListSubscriptionByTopic", t.Name)) != "" {
		return why
	}
	if list, _ := v.subscriptions(t); len(list) > 0 { // after an error the button stays enabled
		return v.t("topic.hasSubscriptions")
	}
	return ""
}

// CannotChangeSubscription is about SetSubscriptionAttributes.
func (v *pageRequest) CannotChangeSubscription(t *topicHead, s *api.Subscription) string {
	why := v.Denied("SetSubscriptionAttributes", t.Name+"/"+s.Name)
	if why == "" && s.Account() != v.Account {
		return v.t("subscription.ofOtherAccount")
	}
	return why
}

// AtKeyLimit reports whether a user cannot get another key. Root users and operators have no limit.
func (p *usersPage) AtKeyLimit(user string) bool {
	return slices.ContainsFunc(p.All, func(u adminapi.User) bool { return u.Name == user && u.Keys >= meta.MaxKeysOfUser })
}
