package route

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// Shared returns the queue or topic that another account shares with this account under the given name. It returns nil if there is
// none or the owning account is disabled.
func (r *Router) Shared(account string, topic bool, name string) *api.Sharing {
	table := r.cfg.Meta.Table()
	x := table.Share(account, topic, name)
	if x == nil || x.IsOffer() {
		return nil
	}
	if owner := table.Account(x.Owner); owner == nil || !owner.Enabled {
		return nil
	}
	return x
}

// Creator returns the number of the user who created the account's queue or topic with this name, or "" if it does not exist. It
// returns the account's root user for a queue or topic that another account shares, and while the metadata cannot be synchronized.
func (r *Router) Creator(account string, topic bool, name string) string {
	if r.Shared(account, topic, name) != nil {
		return account
	}
	creator := r.creator(account, topic, name)
	if creator == "" { // it may have been created a moment ago
		ctx, cancel := context.WithTimeout(context.Background(), r.cfg.LeaderWait)
		defer cancel()
		if r.sync(ctx) != nil {
			return account
		}
		creator = r.creator(account, topic, name)
	}
	return creator
}

// creator looks up the creator in this node's table, without synchronizing it.
func (r *Router) creator(account string, topic bool, name string) string {
	if topic {
		if t := r.cfg.Meta.Table().Topic(account, name); t != nil {
			return cmp.Or(t.Creator, t.Owner)
		}
	} else if q := r.cfg.Meta.Table().Queue(account, name); q != nil {
		return cmp.Or(q.Creator, q.Owner)
	}
	return ""
}

// sharedQueues returns the queues that other accounts share with an account, under their names in that account.
func (r *Router) sharedQueues(table Table, account string) (list []*api.Queue) {
	for _, x := range table.SharedWith(account) {
		if q := table.Queue(x.Owner, x.Name); q != nil && !x.Topic && r.Shared(account, false, x.As) != nil {
			q = new(*q)
			q.Name, q.SharedBy, q.Attributes.SQS.Stored, q.Attributes.SQS.Tags = x.As, table.Account(x.Owner).Name, "", ""
			list = append(list, q)
		}
	}
	return list
}

// ListQueuesWithShared is like ListQueues, but continues with the queues that other accounts share with the account.
func (r *Router) ListQueuesWithShared(ctx context.Context, account, search string, offset, limit int) (int, []*api.Queue, error) {
	if err := r.syncForList(ctx); err != nil {
		return 0, nil, err
	}
	table := r.cfg.Meta.Table()
	own, list := table.QueuePage(account, search, offset, limit)
	shared, rest := page(r.sharedQueues(table, account), search, offset-own, limit-len(list), func(q *api.Queue) string { return q.Name })
	return own + shared, append(list, rest...), nil
}

// ListTopicsWithShared is like ListTopics, but continues with the topics that other accounts share with the account.
func (r *Router) ListTopicsWithShared(ctx context.Context, account, search string, offset, limit int) (int, []*api.Topic, error) {
	if err := r.syncForList(ctx); err != nil {
		return 0, nil, err
	}
	table := r.cfg.Meta.Table()
	own, list := table.TopicPage(account, search, offset, limit)
	shared, rest := page(r.sharedTopics(table, account), search, offset-own, limit-len(list), func(t *api.Topic) string { return t.Name })
	return own + shared, append(list, rest...), nil
}

// sharedTopics is like sharedQueues.
func (r *Router) sharedTopics(table Table, account string) (list []*api.Topic) {
	for _, x := range table.SharedWith(account) {
		if t := table.Topic(x.Owner, x.Name); t != nil && x.Topic && r.Shared(account, true, x.As) != nil {
			t = new(*t)
			t.Name, t.SharedBy, t.SNS.Stored, t.SNS.Tags = x.As, table.Account(x.Owner).Name, "", ""
			t.SharedPreset = x.Preset
			list = append(list, t)
		}
	}
	return list
}

// TopicNames is like QueueNames. If withShared is set, it includes the topics that other accounts share with the account.
func (r *Router) TopicNames(ctx context.Context, account, from string, withShared bool) (iter.Seq[string], error) {
	if err := r.syncForList(ctx); err != nil {
		return nil, err
	}
	table := r.cfg.Meta.Table()
	var shared []string
	for _, t := range r.sharedTopics(table, account) {
		if withShared && t.Name >= from {
			shared = append(shared, t.Name)
		}
	}
	slices.Sort(shared)
	return func(yield func(string) bool) {
		rest, more := shared, true
		table.TopicNames(account, from, func(own string) bool {
			for ; more && len(rest) > 0 && rest[0] < own; rest = rest[1:] {
				more = yield(rest[0])
			}
			more = more && yield(own)
			return more
		})
		if more {
			slices.Values(rest)(yield)
		}
	}, nil
}

// knownTo selects the subscriptions of an account's own topics, and those that it has made to shared topics. The latter have the names
// that the account uses, and are listed once for each share.
func knownTo(table Table, account string, subscriptions ...*api.Subscription) (list []api.AgentSubscription) {
	shares := table.SharedWith(account)
	for _, s := range subscriptions {
		t := table.TopicByID(s.Topic)
		if s.Owner == account {
			list = append(list, api.AgentSubscription{Topic: t, Subscription: s})
		}
		for _, x := range shares {
			if x.AllowsSubscribing() && s.Account() == account && table.Topic(x.Owner, x.Name) == t {
				shared := api.AgentSubscription{Topic: new(*t), Subscription: new(*s)}
				shared.Topic.Name, shared.Subscription.Endpoint = x.As, s.QueueName()
				list = append(list, shared)
			}
		}
	}
	return list
}
