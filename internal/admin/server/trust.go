package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/roles"
)

func (h *accessHandlers) listTrustRules(ctx context.Context, query url.Values) (none adminapi.TrustRules, _ error) {
	table, s, user := h.Meta.Table(), scopeOf(ctx), ""
	if query.Get("account")+query.Get("user") != "" {
		a, err := s.account(table, query.Get("account"))
		if err != nil {
			return none, err
		}
		u, err := s.user(table, a, cmp.Or(query.Get("user"), "root"))
		if err != nil {
			return none, err
		}
		s = scope(u.Account)
		if query.Get("user") != "" {
			user = u.Number
		}
	}
	if query.Has("enforced") {
		ctx, cancel := withTimeout(ctx, callTimeout)
		defer cancel()
		if err := h.Meta.ConfirmRevocations(ctx); err != nil {
			return none, err
		}
	}
	list := adminapi.TrustRules{Rules: []adminapi.TrustRule{}, Issuers: append([]string{}, h.Issuers...)}
	list.OwnIssuers = h.OwnIssuers
	for _, rule := range table.TrustRules() {
		if s.includes(rule.Owner) && (user == "" || rule.User == user) {
			list.Rules = append(list.Rules, h.ruleToAdmin(table, rule))
		}
	}
	return list, nil
}

func (h *accessHandlers) ruleToAdmin(table *meta.Table, rule *api.AccessKey) adminapi.TrustRule {
	k, t := keyToAdmin(table, rule), &rule.Trust
	r := adminapi.TrustRule{
		ID: k.ID, Account: k.Account, AccountName: k.AccountName, User: k.User, UserNumber: k.UserNumber, Operator: k.Operator,
		RoleARN: api.RoleARN(h.AccountNumbers.AWSNumber(k.Account), k.User), Enabled: k.Enabled, Created: k.Created, LastUsed: k.LastUsed,
		TrustConditions: adminapi.ConditionsOf(t), MaxDurationSeconds: int64(rule.MaxDuration.Seconds()), Open: roles.IsOpen(t),
	}
	if k.Operator {
		r.RoleARN = api.OperatorRoleARN
	}
	if u := table.User(t.FromUser); u != nil && u.Account == rule.Owner {
		r.FromAccount, r.FromUser = "", u.Name
	}
	return r
}

func findTrustRule(s scope, table *meta.Table, id string) (*api.AccessKey, error) {
	if rule := s.key(table, id); rule != nil && rule.IsRule() {
		return rule, nil
	}
	return nil, adminapi.Errorf(adminapi.CodeNotFound, "there is no trust rule %.64q; see: cmq trust list", id)
}

// changeTrustRule carries out one of adminapi.TrustRuleActions.
func (h *accessHandlers) changeTrustRule(ctx context.Context, do, id string) (r adminapi.TrustRule, err error) {
	table := h.Meta.Table()
	old, err := findTrustRule(scopeOf(ctx), table, id)
	if err != nil {
		return r, err
	}
	r = h.ruleToAdmin(table, old)
	switch do {
	case "enable", "disable":
		r.Enabled = do == "enable"
		err = h.Meta.Change(ctx, &meta.EnableKey{ID: id, Enabled: r.Enabled})
	case "delete":
		err = h.Meta.Change(ctx, &meta.DeleteKey{ID: id})
	case "reset":
		r, err = h.resetTrustRule(ctx, old)
	}
	if err == nil {
		h.Log.Info("a trust rule was changed", "rule", id, "do", do)
	}
	return r, err
}

// resetTrustRule adds the new rule first, so that a failure cannot lose the conditions.
func (h *accessHandlers) resetTrustRule(ctx context.Context, old *api.AccessKey) (adminapi.TrustRule, error) {
	r, err := h.storeTrustRule(ctx, *old)
	if err == nil {
		err = h.Meta.Change(ctx, &meta.DeleteKey{ID: old.ID})
	}
	if errors.Is(err, controller.ErrNotEnforced) {
		return r, fmt.Errorf("the rule is now %s: %w", r.ID, err)
	}
	if err != nil {
		return r, fmt.Errorf("%w; the credentials of the rule may still work. To end them now, run: cmq trust disable %s", err, old.ID)
	}
	return r, nil
}

func (h *accessHandlers) addTrustRule(ctx context.Context, c *adminapi.NewTrustRule) (r adminapi.TrustRule, err error) {
	table := h.Meta.Table()
	if err := requireTable(table); err != nil {
		return r, err
	}
	s := scopeOf(ctx)
	rule := api.AccessKey{Enabled: !c.Disabled}
	rule.Owner, rule.User, err = roleOfNewRule(s, table, c)
	if err != nil {
		return r, err
	}
	if err := setConditions(s, table, &rule, &c.TrustConditions, c.MaxDurationSeconds); err != nil {
		return r, err
	}
	if old := table.EqualTrustRule(&rule, ""); old != nil {
		if c.MaxDurationSeconds != 0 && old.MaxDuration != rule.MaxDuration && !c.DryRun {
			return r, adminapi.Errorf(adminapi.CodeConflict, "rule %s has these conditions and another maximum duration; "+
				"change it with cmq trust set", old.ID)
		}
		return h.ruleToAdmin(table, old), nil
	}
	if err := h.checkNewConditions(&rule.Trust, c.AllowOpen, c.AllowUnknownIssuer); err != nil {
		return r, err
	}
	if c.DryRun {
		return h.ruleToAdmin(table, &rule), checkKeyLimits(s, table.Keys(), true)
	}
	return h.storeTrustRule(ctx, rule)
}

// checkNewConditions makes the checks that a stored rule need not pass.
func (h *accessHandlers) checkNewConditions(t *api.Trust, allowOpen, allowUnknownIssuer bool) error {
	switch {
	case roles.NeedsAllowOpen(t, slices.Contains(h.OwnIssuers, t.Issuer)) && !allowOpen:
		return adminapi.Wrap(adminapi.CodeInvalidRequest, roles.ErrOpen)
	case t.Issuer == "", slices.Contains(h.Issuers, t.Issuer), allowUnknownIssuer && api.ValidUserName(t.Issuer):
		return nil
	}
	return h.errUnknownIssuer(t.Issuer)
}

func (h *accessHandlers) errUnknownIssuer(name string) error {
	return adminapi.Errorf(adminapi.CodeNotFound, "there is no issuer %.64q; an operator adds issuers to the setting "+
		"auth.issuers, which has: %s", name, cmp.Or(strings.Join(h.Issuers, ", "), "none"))
}

var errOperatorRule = adminapi.Errorf(adminapi.CodeInvalidRequest,
	"a rule for the operator's role trusts an issuer, and names no user or account")

// roleOfNewRule returns the Owner and the User of the rule that c adds.
func roleOfNewRule(s scope, table *meta.Table, c *adminapi.NewTrustRule) (owner, user string, err error) {
	switch {
	case c.Operator && !s.isOperator():
		return "", "", errOnlyOperators("add a rule for the operator's role")
	case c.Operator && c.Account+c.User != "":
		return "", "", errOperatorRule
	case c.Operator:
		return api.Operators, "", nil
	case c.User == "":
		return "", "", adminapi.Errorf(adminapi.CodeInvalidRequest, "name the user whose permissions the rule gives, or ask for the operator's role")
	}
	a, err := s.account(table, c.Account)
	if err != nil {
		return "", "", err
	}
	u, err := s.user(table, a, c.User)
	if err != nil {
		return "", "", err
	}
	if u.Root() {
		return "", "", adminapi.Errorf(adminapi.CodeInvalidRequest, "the root user cannot have a trust rule; create a user with: cmq user create NAME")
	}
	return u.Account, u.Number, nil
}

// trustedCaller returns Trust.FromAccount and Trust.FromUser for a rule of the account owner. An account administrator must name a user of
// another account by its number, like the account itself.
func trustedCaller(s scope, table *meta.Table, owner string, c *adminapi.TrustConditions) (account, user string, err error) {
	if c.FromAccount+c.FromUser == "" {
		return "", "", nil
	}
	a, err := s.partner(table, cmp.Or(c.FromAccount, owner))
	if err != nil {
		return "", "", err
	}
	u := table.User(c.FromUser)
	switch {
	case c.FromUser == "":
		return a.Number, "", nil
	case u != nil && u.Account == a.Number:
	case s.includes(a.Number):
		u, err = findUserByName(table, a, c.FromUser)
	default:
		err = adminapi.Errorf(adminapi.CodeNotFound, "account %s has no user with the number %.64q; give the number of another account's user, not its name",
			a.Number, c.FromUser)
	}
	if err != nil {
		return "", "", err
	}
	return a.Number, u.Number, nil
}

// storeTrustRule stores a rule under a new id, with a new secret. rule.ID is empty, or names the rule that is being reset. If another
// request has stored an equal rule meanwhile, it returns that rule.
func (h *accessHandlers) storeTrustRule(ctx context.Context, rule api.AccessKey) (r adminapi.TrustRule, err error) {
	if err := checkKeyLimits(scopeOf(ctx), h.Meta.Table().Keys(), true); err != nil {
		return r, err
	}
	replaces := rule.ID
	rule.ID, rule.Secret = api.RulePrefix+randomHex(8), randomHex(32)
	rule.Secret = h.EncryptKey(&rule)
	err = h.Meta.Change(ctx, &meta.AddTrustRule{Rule: rule, Replaces: replaces})
	if errors.Is(err, api.ErrKeyExists) && h.Meta.Sync(ctx) == nil {
		table := h.Meta.Table()
		if equal := table.EqualTrustRule(&rule, replaces); equal != nil {
			return h.ruleToAdmin(table, equal), nil
		}
		err = adminapi.Errorf(adminapi.CodeConflict, "an equal trust rule has just been added; see: cmq trust list")
	}
	if err != nil {
		return r, err
	}
	h.Log.Info("a trust rule was added", "rule", rule.ID, "account", rule.Owner, "user", rule.User)
	return h.ruleToAdmin(h.Meta.Table(), &rule), nil
}
