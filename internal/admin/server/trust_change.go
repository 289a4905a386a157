package server

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/roles"
)

// setTrustRule widens a rule in place. After any other change, credentials may exist that the new conditions would not have
// issued. They do not contain their token's claims, so they all end, and the rule is replaced as by a reset.
func (h *accessHandlers) setTrustRule(ctx context.Context, c *adminapi.TrustRuleChange) (r adminapi.TrustRule, err error) {
	s, table := scopeOf(ctx), h.Meta.Table()
	old, err := findTrustRule(s, table, c.ID)
	if err != nil {
		return r, err
	}
	rule := *old
	if err := setConditions(s, table, &rule, &c.TrustConditions, c.MaxDurationSeconds); err != nil {
		return r, err
	}
	if rule.Trust != old.Trust {
		if err := h.checkNewConditions(&rule.Trust, c.AllowOpen, c.Issuer == old.Trust.Issuer); err != nil {
			return r, err
		}
	}
	switch widens, equal := roles.Includes(&rule.Trust, &old.Trust), table.EqualTrustRule(&rule, old.ID); {
	case equal != nil:
		return r, adminapi.Errorf(adminapi.CodeConflict, "rule %s already has these conditions; delete one of the two rules", equal.ID)
	case !widens && !c.EndCredentials:
		return r, adminapi.Errorf(adminapi.CodeConflict, "the new conditions exclude subjects, so the change ends all credentials "+
			"of the rule, and its clients fail until they renew or restart; to accept that, add --end-credentials")
	case c.DryRun:
		return h.ruleToAdmin(table, &rule), nil
	case !widens:
		return h.resetTrustRule(ctx, &rule)
	}
	err = h.Meta.Change(ctx, &meta.SetTrustRule{ID: old.ID, Was: old.Trust, Trust: rule.Trust, MaxDuration: rule.MaxDuration})
	if err != nil {
		return r, err
	}
	h.Log.Info("a trust rule was changed", "rule", old.ID, "do", "set")
	return h.ruleToAdmin(table, &rule), nil
}

// setConditions checks conditions and copies them into a rule. It keeps the rule's duration limit if maxSeconds is 0.
func setConditions(s scope, table *meta.Table, rule *api.AccessKey, c *adminapi.TrustConditions, maxSeconds int64) (err error) {
	if rule.Owner == api.Operators && c.FromAccount+c.FromUser != "" {
		return errOperatorRule
	}
	rule.Trust = c.Trust()
	rule.Trust.FromAccount, rule.Trust.FromUser, err = trustedCaller(s, table, rule.Owner, c)
	if err != nil {
		return err
	}
	if err := roles.Check(&rule.Trust); err != nil {
		return adminapi.Wrap(adminapi.CodeInvalidRequest, err)
	}
	if maxSeconds == 0 {
		return nil
	}
	if err := roles.CheckLimit(maxSeconds); err != nil {
		return adminapi.Wrap(adminapi.CodeInvalidRequest, err)
	}
	rule.MaxDuration = time.Duration(maxSeconds) * time.Second
	if rule.MaxDuration == roles.MaxDuration {
		rule.MaxDuration = 0
	}
	return nil
}
