package server

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// explainAccess reports whether a user or key may perform an action, and which policy statement decides that.
func (h *accessHandlers) explainAccess(ctx context.Context, q *adminapi.ExplainRequest) (answer adminapi.ExplainResult, err error) {
	table := h.Meta.Table()
	u, key, err := h.explainedUser(ctx, table, q)
	if err != nil {
		return answer, err
	}
	if by := api.ActorOf(ctx); q.From == "" && key != nil && key.ID == api.StoredKeyID(by.Key) {
		if client, err := netip.ParseAddrPort(by.Address); err == nil {
			q.From = client.Addr().String()
		} else {
			q.From = by.Address // a proxy has sent no port
		}
	}
	action, on, what, err := parseAccessQuestion(u, q)
	if err != nil {
		return answer, err
	}
	on.Creator = u.Number
	if action != policy.ActionNamed("CreateQueue") && action != policy.ActionNamed("CreateTopic") {
		// the same rule as in the authorization of real requests
		on.Creator = cmp.Or(h.Creator(u.Account, on.Kind&policy.Queue == 0, on.Name), u.Number)
	}
	in := &policy.RequestContext{Time: h.Clock.Now(), ResourceTags: policy.Tags(tagsOf(table, u.Account, on).Map())}
	if q.From != "" {
		in.Address, err = netip.ParseAddr(q.From)
		if err != nil {
			return answer, adminapi.Errorf(adminapi.CodeInvalidRequest, "%q is not an IP address", q.From)
		}
	}
	if service, _, _ := strings.Cut(strings.ToLower(q.Action), ":"); service == "sqs" || service == "sns" {
		in.AWSService, in.AWSAction = service, action.String()
	}
	d := h.Permissions(table, u).Decide(action, on, in)
	answer = adminapi.ExplainResult{
		Allowed: d.Allowed, User: u.Name, Number: u.Number, Account: u.Account, AccountName: table.AccountName(u.Account), Action: action.String(), Resource: what,
		Reason: d.Reason(), Policy: d.Policy, Statement: d.Statement, Text: d.Text,
	}
	if d.Unmet != "" && q.From == "" && strings.HasSuffix(d.Unmet, "qcs:ip") {
		answer.Reason += "; give the client's IP address"
	}
	shared := table.Share(u.Account, on.Kind&policy.Queue == 0, on.Name)
	if shared != nil && !shared.IsOffer() && answer.Allowed && !policy.ShareAllows(shared, action) {
		answer.Allowed = false
		answer.Reason = fmt.Sprintf("%s belongs to account %s, which shares it with the preset %s; that preset does not allow the action", what, shared.Owner, shared.Preset)
	}
	if on.Kind == policy.Subscription && on.Subscription == "" && !answer.Allowed {
		answer.Reason += fmt.Sprintf("; this result is for all subscriptions of the topic; to check a single subscription, give %s/NAME", on.Name)
	}
	if off := whyDisabled(scopeOf(ctx), table, u, key, h.Clock.Now()); off != nil {
		answer.Allowed, answer.Reason = false, off.Error()
	}
	return answer, nil
}

// explainedUser returns the user that a question is about, and the key if the question names one. Only operators and administrators
// can ask about another user.
func (h *accessHandlers) explainedUser(ctx context.Context, table *meta.Table, q *adminapi.ExplainRequest) (u *api.User, key *api.AccessKey, err error) {
	s, by := scopeOf(ctx), api.ActorOf(ctx)
	if !s.isOperator() && q.Key+q.User == "" {
		q.Key = by.Key
	}
	if q.Key != "" {
		u, key, err = userOfKey(s, table, q.Key)
	} else if a, missing := s.account(table, q.Account); missing != nil {
		err = missing
	} else {
		u, err = s.user(table, a, q.User)
	}
	if !s.isOperator() && !h.isAdministrator(by.User) && (err != nil || u.Number != by.User) {
		return nil, nil, adminapi.Errorf(adminapi.CodeForbidden, "only an administrator of the account can ask about other users; "+
			"to ask about your own key, run: cmq access explain ACTION RESOURCE")
	}
	return u, key, err
}

func userOfKey(s scope, table *meta.Table, id string) (*api.User, *api.AccessKey, error) {
	switch key := s.key(table, api.StoredKeyID(id)); {
	case key == nil:
		return nil, nil, adminapi.Errorf(adminapi.CodeNotFound, "there is no access key %s; see: cmq key list", id)
	case key.Owner == api.Operators:
		return nil, nil, adminapi.Errorf(adminapi.CodeConflict, "%s is an operator key: it can administer the cluster, but cannot send or receive messages", id)
	case key.User != "":
		return table.User(key.User), key, nil
	default:
		return &api.User{Number: key.Owner, Account: key.Owner, Name: "root", Enabled: true}, key, nil
	}
}

// tagsOf returns the tags of the account's queue or topic. A subscription has the tags of its topic.
func tagsOf(table *meta.Table, account string, on policy.Resource) api.TextMap {
	if q := table.Queue(account, on.Name); q != nil && on.Kind == policy.Queue {
		return q.Attributes.SQS.Tags
	}
	if t := table.Topic(account, on.Name); t != nil && on.Kind != policy.Queue {
		return t.SNS.Tags
	}
	return ""
}

// whyDisabled returns the reason why the user, or the key if it is not nil, cannot authenticate, or nil.
func whyDisabled(s scope, table *meta.Table, u *api.User, key *api.AccessKey, now time.Time) error {
	for _, number := range []string{u.Account, u.HomeAccount} {
		if a := table.Account(number); a != nil && !a.Enabled {
			if !s.includes(number) {
				return api.Errorf("user %s is a guest from an account that is disabled", u.Name)
			}
			return api.Errorf("account %s (%s) is disabled", a.Number, a.Name)
		}
	}
	switch {
	case !u.Enabled:
		return api.Errorf("user %s is disabled", u.Name)
	case key != nil && !key.Enabled:
		return api.Errorf("key %s is disabled", key.ID)
	case key != nil && key.Expired(now):
		return api.Errorf("key %s has expired", key.ID)
	}
	return nil
}

// parseAccessQuestion returns the action and the resource that a question is about, and a description of the resource for messages.
func parseAccessQuestion(u *api.User, q *adminapi.ExplainRequest) (a policy.Action, on policy.Resource, what string, err error) {
	name := q.Action[strings.LastIndex(q.Action, ":")+1:]
	a = policy.ActionNamed(name)
	if a == 0 {
		return a, on, "", adminapi.Errorf(adminapi.CodeInvalidRequest, "%s", policy.ExplainUnknownAction(name))
	}
	on.Kind = a.Kind()
	on.Name, on.Subscription, _ = strings.Cut(q.Resource, "/")
	what = map[policy.Kind]string{policy.Queue: "queue ", policy.Topic: "topic ", policy.Subscription: "subscription "}[on.Kind] + q.Resource
	if on.Kind == policy.Subscription && on.Subscription == "" {
		what = "topic " + on.Name
	}
	if !api.ValidTopicName(on.Name) || on.Kind == policy.Queue && !api.ValidQueueName(on.Name) ||
		on.Subscription != "" && (on.Kind != policy.Subscription || !api.ValidName(on.Subscription)) {
		return a, on, "", adminapi.Errorf(adminapi.CodeInvalidRequest,
			"%q is not a valid resource for %s; give the name of a queue or topic, or TOPIC/NAME for a subscription", q.Resource, a)
	}
	return a, on, what, nil
}
