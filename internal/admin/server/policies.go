package server

import (
	"context"
	"errors"
	"net/url"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/nearest"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// presetOf returns the preset that a name means in an account, or nil. A policy may be named like a preset that a later release has added.
// It then hides the preset, so that a script which attaches the policy does not, for example, appoint an administrator.
func presetOf(table *meta.Table, account, name string) *policy.Preset {
	if policy.IsLaterPreset(name) && table.Policy(account, name) != nil {
		return nil
	}
	return policy.PresetNamed(name)
}

func errNoPolicy(table *meta.Table, account, name string) error {
	var names []string
	for _, p := range table.Policies(account) {
		names = append(names, p.Name)
	}
	for _, p := range policy.Presets() {
		names = append(names, p.Name)
	}
	return adminapi.Errorf(adminapi.CodeNotFound, "account %s has no policy %s%s; see: cmq policy list --account %s",
		account, name, nearest.Hint(name, names), account)
}

func (h *accessHandlers) listPolicies(ctx context.Context, query url.Values) (none adminapi.Policies, _ error) {
	table, list := h.Meta.Table(), []adminapi.Policy{}
	a, err := scopeOf(ctx).account(table, query.Get("account"))
	if err != nil {
		return none, err
	}
	for _, p := range table.Policies(a.Number) {
		list = append(list, policyToAdmin(table, p))
	}
	for _, p := range policy.Presets() {
		text, _ := p.Text(policy.Scope{}) // an empty scope is valid for every preset
		shown := adminapi.Policy{Name: p.Name, Preset: true, About: p.Help, Document: text, Users: []string{}}
		for _, u := range table.Users(a.Number) {
			for _, g := range u.Grants {
				if g.Preset && g.Policy == p.Name {
					shown.Users = append(shown.Users, u.Name)
					break
				}
			}
		}
		list = append(list, shown)
	}
	return adminapi.Policies{Policies: list}, nil
}

func policyToAdmin(table *meta.Table, p *api.Policy) adminapi.Policy {
	shown := adminapi.Policy{Name: p.Name, Document: p.Document, Version: p.Version, Users: []string{}}
	for _, u := range table.PolicyUsers(p.Account, p.Name) {
		shown.Users = append(shown.Users, u.Name)
	}
	return shown
}

func (h *accessHandlers) changePolicy(ctx context.Context, c *adminapi.PolicyChange) (shown adminapi.Policy, err error) {
	table := h.Meta.Table()
	if err := requireTable(table); err != nil {
		return shown, err
	}
	a, err := scopeOf(ctx).account(table, c.Account)
	if err != nil {
		return shown, err
	}
	if !policy.IsLaterPreset(c.Name) && policy.PresetNamed(c.Name) != nil { // see presetOf
		return shown, adminapi.Errorf(adminapi.CodeConflict, "%s is a preset, which cannot be changed; use another name", c.Name)
	}
	old := table.Policy(a.Number, c.Name)
	switch {
	case c.Do == "import":
		return h.importPolicy(ctx, a, old, c)
	case c.Do != "delete":
		return shown, errUnknownAction(c.Do, "a policy", "import or delete")
	case old == nil:
		return shown, errNoPolicy(table, a.Number, c.Name)
	}
	shown = policyToAdmin(table, old)
	err = h.Meta.Change(ctx, &meta.DeletePolicy{Account: a.Number, Name: c.Name})
	if errors.Is(err, api.ErrPolicyInUse) {
		err = adminapi.Errorf(adminapi.CodeConflict, "policy %s is attached to %s; detach it first: cmq policy detach %s USER",
			old.Name, strings.Join(shown.Users, ", "), old.Name)
	}
	if err == nil {
		h.Log.Info("a policy was deleted", "account", a.Number, "policy", old.Name)
	}
	return shown, err
}

func (h *accessHandlers) importPolicy(ctx context.Context, a *api.Account, old *api.Policy, c *adminapi.PolicyChange) (shown adminapi.Policy, err error) {
	if err := checkPrincipalName(c.Name, "a policy"); err != nil {
		return shown, err
	}
	if old == nil && api.FoldName(c.Name) == policy.AccountAdmin && !scopeOf(ctx).isOperator() { // see presetOf
		return shown, adminapi.Errorf(adminapi.CodeConflict, "%s is a preset, which cannot be changed; use another name", policy.AccountAdmin)
	}
	document, err := policy.Parse(c.Document, policy.Options{Account: a.Number, Lenient: c.Lenient})
	if err != nil {
		return shown, badRequest(err)
	}
	if document.Len() == 0 {
		return shown, adminapi.Errorf(adminapi.CodeInvalidRequest, "the policy has no statement about queues or topics")
	}
	if err := checkPolicyBytes(scopeOf(ctx), h.Meta.Table(), old, c.Document); err != nil {
		return shown, err
	}
	p := api.Policy{Account: a.Number, Name: c.Name, Document: c.Document, Lenient: c.Lenient, Version: 1}
	if old != nil && c.Replace {
		p.Name, p.Version = old.Name, old.Version+1
	}
	err = h.Meta.Change(ctx, &meta.PutPolicy{Policy: p})
	switch {
	case errors.Is(err, api.ErrPolicyExists) && !c.Replace:
		return shown, adminapi.Errorf(adminapi.CodeConflict, "account %s already has a policy %s; use --replace to replace it for all users that it is attached to",
			a.Number, c.Name)
	case err != nil:
		return shown, err
	}
	h.Log.Info("a policy was imported", "account", a.Number, "policy", p.Name, "version", p.Version)
	shown = policyToAdmin(h.Meta.Table(), &p)
	shown.Notes = document.Notes
	return shown, nil
}

// maxPolicyBytesOfAccount limits the documents that an account administrator can store. Every node keeps them in memory.
const maxPolicyBytesOfAccount = 1 << 20

func checkPolicyBytes(s scope, table *meta.Table, replaced *api.Policy, document string) error {
	size := len(document)
	for _, p := range table.Policies(string(s)) {
		if replaced == nil || p.Name != replaced.Name {
			size += len(p.Document)
		}
	}
	if s.isOperator() || size <= maxPolicyBytesOfAccount {
		return nil
	}
	return adminapi.Errorf(adminapi.CodeConflict, "the account's policies would have %d bytes, and its administrators can store %d; "+
		"delete an unused policy, or ask an operator to import this one", size, maxPolicyBytesOfAccount)
}
