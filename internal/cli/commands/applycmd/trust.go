package applycmd

import (
	"context"
	"net/url"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
)

const trustHelp = "Trust rules need the key of an account's administrator, or an operator's flags beside the key."

// trustRules implements definitions.TrustRules for the account of the command's access key.
type trustRules struct {
	mu    sync.Mutex // steps run concurrently, and an Operator is not safe for that
	admin *app.Operator

	// List sets these; see app.Operator.AdministerOwnAccount.
	account  string
	intended bool
}

// List implements definitions.TrustRules.
func (t *trustRules) List(ctx context.Context) (rules []adminapi.TrustRule, err error) {
	t.account, t.intended, err = t.admin.AdministerOwnAccount(ctx)
	if err != nil {
		return nil, err
	}
	list, err := app.Get(ctx, t.admin, adminapi.ListTrustRules, nil)
	return slices.DeleteFunc(list.Rules, func(r adminapi.TrustRule) bool { return !r.Operator && r.Account != t.account }), err
}

// Add implements definitions.TrustRules.
func (t *trustRules) Add(ctx context.Context, c adminapi.NewTrustRule) (adminapi.TrustRule, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !c.Operator {
		c.Account = t.account
	}
	return app.Post(ctx, t.admin, adminapi.AddTrustRule, &c)
}

// Change implements definitions.TrustRules.
func (t *trustRules) Change(ctx context.Context, do, id string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, err := app.Post(ctx, t.admin, adminapi.TrustRuleActions[do], &adminapi.TrustRuleID{ID: id})
	return err
}

// ConfirmRevocations implements definitions.TrustRules. Release 0.4.0 ignores the parameter.
func (t *trustRules) ConfirmRevocations(ctx context.Context) error {
	_, err := app.Get(ctx, t.admin, adminapi.ListTrustRules, url.Values{"enforced": {""}})
	return err
}
