package frontend

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// Monitoring is the part of Unguarded that reads history and alarms.
type Monitoring interface {
	// History omits subjects that do not exist. It can fail with ErrParameterRange for an invalid query.
	History(ctx context.Context, subjects []api.Subject, q api.HistoryQuery) (*api.History, error)

	// Alarms lists the active alarms of an account and of its queues and subscriptions: critical ones first, then the newest.
	Alarms(ctx context.Context, owner string) ([]api.Alarm, error)
}

// History returns the metric history of a queue or a subscription. A target without a name selects the account's totals, which
// require the permission on every queue of the account.
func (b *Backend) History(ctx context.Context, t Target, q api.HistoryQuery) (*api.History, error) {
	subject, missing := api.Subject{Scope: api.ScopeQueue, Account: t.owner, Name: t.name}, api.ErrQueueNotExist
	switch {
	case t.subscription != "": // under the caller's name of a shared topic, only the caller's subscriptions are found
		account := t.caller.Principal.Account()
		subject = api.Subject{Scope: api.ScopeSubscription, Account: account, Name: t.localName + "/" + t.subscription}
		missing = api.ErrSubscriptionNotExist
	case t.name == "":
		if err := b.checkAllQueuesVisible(ctx, &t); err != nil {
			return nil, err
		}
		subject.Scope = api.ScopeAccount
	}
	h, err := b.unguardedFor(&t).History(ctx, []api.Subject{subject}, q)
	if err == nil && len(h.Series) == 0 {
		return nil, missing
	}
	return h, err
}

func (b *Backend) checkAllQueuesVisible(ctx context.Context, t *Target) error {
	if t.caller.Principal.Root() {
		return nil
	}
	_, queues, err := b.unguardedFor(t).ListQueues(ctx, t.owner, "", 0, math.MaxInt)
	if len(queues) == 0 && !b.canSee(t, "*", "") || slices.ContainsFunc(queues, func(q *api.Queue) bool { return !b.canSee(t, q.Name, "") }) {
		return api.ErrDenied("the totals of an account need the permission %s on all its queues; name one queue", permissions[t.action].Qualified())
	}
	return err
}

// QueueHistories returns the history of several of the account's own queues. Like any list, it omits the queues that the caller may
// not see.
func (b *Backend) QueueHistories(ctx context.Context, t Target, names []string, q api.HistoryQuery) (*api.History, error) {
	var subjects []api.Subject
	for _, name := range names {
		if b.canSee(&t, name, "") {
			subjects = append(subjects, api.Subject{Scope: api.ScopeQueue, Account: t.owner, Name: name})
		}
	}
	return b.unguardedFor(&t).History(ctx, subjects, q)
}

// Alarms lists the account's active alarms. A user sees the alarms of queues for which the user has ListAlarm, and of subscriptions
// whose history the user may read. It removes the fields meant for operators: who acknowledged the alarm, the comment, the channels,
// and the id, which would reveal the number of alarms of all accounts.
func (b *Backend) Alarms(ctx context.Context, t Target) ([]api.Alarm, error) {
	list, err := b.unguardedFor(&t).Alarms(ctx, t.owner)
	for i := range list {
		list[i].ID, list[i].Channels, list[i].AcknowledgedBy, list[i].Comment = 0, nil, "", ""
		if topic, name, _ := strings.Cut(list[i].Name, "/"); list[i].Destination != "" && !b.isAllowed(t.caller, GetSubscriptionAttributes, topic, name) {
			list[i].Destination = ""
		}
	}
	return slices.DeleteFunc(list, func(a api.Alarm) bool {
		switch topic, name, _ := strings.Cut(a.Name, "/"); a.Scope {
		case api.ScopeQueue:
			return !b.canSee(&t, a.Name, "")
		case api.ScopeSubscription:
			return !b.isAllowed(t.caller, GetSubscriptionHistory, topic, name)
		}
		return !t.caller.Principal.Root()
	}), err
}
