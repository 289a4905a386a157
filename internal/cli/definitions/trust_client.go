package definitions

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// TrustRules reads and changes the trust rules of one account, and for an operator also those of the operator's role.
type TrustRules struct {
	// Account prepares Call, and returns the number of the account.
	Account func(context.Context) (string, error)
	// Call runs a request of the admin API. Calls are never concurrent.
	Call func(request func(*adminapi.Client) error) error

	mu      sync.Mutex
	account string // set by list, which comes first
}

func getAdmin[Out any](ctx context.Context, t *TrustRules, endpoint adminapi.Get[Out], query url.Values) (out Out, err error) {
	err = t.Call(func(c *adminapi.Client) error {
		out, err = endpoint.Call(ctx, c, query)
		return err
	})
	return out, err
}

// postAdmin may be called by concurrent steps.
func postAdmin[In, Out any](ctx context.Context, t *TrustRules, endpoint adminapi.Post[In, Out], in *In) (out Out, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	err = t.Call(func(c *adminapi.Client) error {
		out, err = endpoint.Call(ctx, c, in)
		return err
	})
	return out, err
}

func (t *TrustRules) list(ctx context.Context) (list adminapi.TrustRules, err error) {
	t.account, err = t.Account(ctx)
	if err != nil {
		return list, err
	}
	list, err = getAdmin(ctx, t, adminapi.ListTrustRules, nil)
	list.Rules = slices.DeleteFunc(list.Rules, func(r adminapi.TrustRule) bool { return !r.Operator && r.Account != t.account })
	return list, err
}

// requireOperator fails for an account administrator, to whom the operator's role appears to have no rules.
func (t *TrustRules) requireOperator(ctx context.Context, what string) error {
	caller, err := getAdmin(ctx, t, adminapi.GetCaller, nil)
	if err == nil && !caller.Operator {
		return errors.New(what + " needs an operator; add --admin")
	}
	return err
}

func (t *TrustRules) add(ctx context.Context, c adminapi.NewTrustRule) (adminapi.TrustRule, error) {
	if !c.Operator {
		c.Account = t.account
	}
	return postAdmin(ctx, t, adminapi.AddTrustRule, &c)
}

func (t *TrustRules) users(ctx context.Context) ([]adminapi.User, error) {
	list, err := getAdmin(ctx, t, adminapi.ListUsers, url.Values{"account": {t.account}})
	return list.Users, err
}

func (t *TrustRules) createUser(ctx context.Context, name string) error {
	_, err := postAdmin(ctx, t, adminapi.ChangeUser, &adminapi.UserChange{Do: "create", Account: t.account, User: name})
	return err
}

// missingCaller returns an error if the other account or its user that a rule trusts is known not to exist. Only an
// operator can know that.
func (t *TrustRules) missingCaller(ctx context.Context, c *adminapi.TrustConditions) error {
	if c.FromAccount == "" {
		return nil
	}
	_, err := getAdmin(ctx, t, adminapi.ListUsers, url.Values{"account": {c.FromAccount}, "user": {c.FromUser}})
	if adminapi.CodeOf(err) != adminapi.CodeNotFound {
		return nil
	}
	return err
}

// confirmRevocations returns nil when every node refuses the rules that were disabled or deleted.
func (t *TrustRules) confirmRevocations(ctx context.Context) error {
	_, err := getAdmin(ctx, t, adminapi.ListTrustRules, url.Values{"enforced": {""}})
	return err
}
