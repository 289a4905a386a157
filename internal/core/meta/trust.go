package meta

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// A trust rule is stored as an access key that has conditions. So EnableKey, DeleteKey, the revocation records, the encryption of secrets
// and the copy at the other site apply to rules as they do to keys.

// AddTrustRule adds a rule for a user or for the operators. Rules do not count toward MaxKeysOfUser. It is refused with
// api.ErrKeyExists if an equal rule exists, because disabling one of two equal rules would revoke nothing.
type AddTrustRule struct {
	Rule     api.AccessKey
	Replaces string // the id of the rule that the caller deletes next; may be empty
}

func (c *AddTrustRule) fields(f *form) {
	accessKey(f, &c.Rule)
	text(f, &c.Rule.User)
	trust(f, &c.Rule.Trust)
	text(f, &c.Replaces)
	if c.Rule.MaxDuration != 0 { // the tag says so
		signed(f, &c.Rule.MaxDuration)
		if c.Rule.MaxDuration == 0 {
			f.fail("duration limit of a rule")
		}
	}
}

func (c *AddTrustRule) describe() (action, resource string) {
	return "AddTrustRule", "key " + c.Rule.ID + " of " + choose(c.Rule.User == "", c.Rule.Owner, "user "+c.Rule.User)
}

// SetTrustRule changes a rule and keeps its temporary keys. The proposer has checked that Trust admits every subject that
// Was admits, so the command is refused if the rule has other conditions by now.
type SetTrustRule struct {
	ID          string
	Was, Trust  api.Trust
	MaxDuration time.Duration
}

func (c *SetTrustRule) fields(f *form) {
	text(f, &c.ID)
	trust(f, &c.Was)
	trust(f, &c.Trust)
	signed(f, &c.MaxDuration)
}

func (c *SetTrustRule) execute(s *State) Result {
	old, known := sortedmap.Get(s.keys, c.ID)
	if !known || !old.IsRule() {
		return Result{Err: api.ErrKeyUnknown}
	}
	rule := *old
	rule.Trust, rule.MaxDuration = c.Trust, c.MaxDuration
	switch {
	case s.SharedLevel() < featureRuleChanges:
		return Result{Err: api.ErrUpgradePending}
	case !rule.IsRule() || rule.Trust.Issuer != old.Trust.Issuer:
		return Result{Err: api.ErrParameters}
	case rule == *old:
		return Result{}
	case old.Trust != c.Was || s.EqualTrustRule(&rule, rule.ID) != nil:
		return Result{Err: api.ErrParameters.Because("the trust rules have just been changed; see: cmq trust list")}
	}
	sortedmap.Set(s.keys, rule.ID, &rule)
	s.changedPermissions()
	return Result{}
}

func trust(f *form, t *api.Trust) {
	names(f, &t.Issuer, &t.Audience, &t.FromAccount, &t.FromUser, &t.ExternalID)
	text(f, &t.Claims)
}

// optionalTrust encodes or decodes a flag, and the conditions if the key is a rule.
func optionalTrust(f *form, k *api.AccessKey) {
	isRule := k.IsRule()
	f.Bool(&isRule)
	if isRule {
		trust(f, &k.Trust)
	}
}

func (c *AddTrustRule) execute(s *State) Result {
	rule := s.withCreator(c.Rule)
	if replaced, ok := sortedmap.Get(s.keys, c.Replaces); ok && replaced.Creator.Key != "" {
		rule.Creator = replaced.Creator
	}
	u, hasUser := sortedmap.Get(s.users, rule.User)
	old, known := sortedmap.Get(s.keys, rule.ID)
	switch {
	case !validKey(&rule) || !api.ValidRuleID(rule.ID) || !rule.IsRule():
		return Result{Err: api.ErrParameters}
	case hasUser && u.Account != rule.Owner, !hasUser && (rule.Owner != api.Operators || rule.User != ""):
		return Result{Err: api.ErrUserNotExist}
	case known && isSameKey(*old, rule):
		return Result{}
	case known || s.EqualTrustRule(&rule, c.Replaces) != nil:
		return Result{Err: api.ErrKeyExists}
	case sortedmap.Len(s.keys) >= MaxKeys:
		return Result{Err: api.ErrKeyLimit}
	}
	sortedmap.Set(s.keys, rule.ID, &rule)
	sortedmap.Set(s.histories, rule.ID, &KeyHistory{Created: s.nowTime()})
	s.changedPermissions()
	return Result{}
}

// TrustRules lists the trust rules by id.
func (t *tables) TrustRules() (rules []*api.AccessKey) {
	sortedmap.Ascend(t.keys, api.RulePrefix, func(id string, k *api.AccessKey) bool {
		if k.IsRule() {
			rules = append(rules, k)
		}
		return id < api.RulePrefix+"g"
	})
	return rules
}

// EqualTrustRule returns a rule with the role and the conditions of rule, other than the one with the id except, or nil.
func (t *tables) EqualTrustRule(rule *api.AccessKey, except string) *api.AccessKey {
	for _, old := range t.TrustRules() {
		if old.ID != except && old.Owner == rule.Owner && old.User == rule.User && old.Trust == rule.Trust {
			return old
		}
	}
	return nil
}

// addTrust adds the conditions of a rule to its audit record.
func (r *auditedResource) addTrust(t *api.Trust) {
	r.text("issuer", t.Issuer)
	r.text("audience", t.Audience)
	r.entries("claim", t.Claims)
	r.text("fromAccount", t.FromAccount)
	r.text("fromUser", t.FromUser)
	r.text("externalId", t.ExternalID)
}
