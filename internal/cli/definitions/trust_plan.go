package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/roles"
)

const trustKind = "trust rule"

// trustPlanner compares the section trust with the cluster.
type trustPlanner struct {
	*Plan
	cluster    *TrustRules
	issuers    []string
	ownIssuers []string
	users      []adminapi.User
	unmatched  []adminapi.TrustRule // the cluster's rules for which the files have no entry so far

	newUsers, changes, deletions []*planStep
}

// planTrust adds the steps for the section trust. New users and rules come before all other steps, and deletions after them.
func (p *Plan) planTrust(ctx context.Context, want *Set) error {
	if want.trust == nil {
		p.warnOfUnprunedRules(ctx)
		return nil
	}
	if p.config.Trust == nil {
		return errors.New("this command cannot apply the section trust; run: cmq apply")
	}
	t := &trustPlanner{Plan: p, cluster: p.config.Trust}
	list, err := t.cluster.list(ctx)
	if err == nil && p.config.Operators {
		err = t.cluster.requireOperator(ctx, "--operators")
	}
	if err == nil {
		t.users, err = t.cluster.users(ctx)
	}
	if err != nil {
		return fmt.Errorf("the trust rules cannot be compared: %w", err)
	}
	t.issuers, t.ownIssuers, t.unmatched = list.Issuers, list.OwnIssuers, list.Rules
	entries, err := t.limitScope(ctx, want)
	if err != nil {
		return err
	}
	p.revokes = p.config.Prune || slices.ContainsFunc(want.trust, func(d *trustDefinition) bool { return d.add.Disabled })
	if err := t.compareRules(ctx, entries); err != nil {
		return err
	}
	for _, r := range t.unmatched {
		if name := describeRule(r.User, r.TrustConditions); p.config.Prune {
			t.deletions = append(t.deletions, t.actionStep("delete", &definition{name: name}, "delete", &r))
		} else {
			p.warnOfKeptRule(&r, "add --prune")
		}
	}
	p.stages = slices.Concat([][]*planStep{t.newUsers, t.changes}, p.stages, [][]*planStep{t.deletions})
	return nil
}

func (p *Plan) warnOfKeptRule(r *adminapi.TrustRule, remedy string) {
	p.warnings = append(p.warnings, "the trust rule "+describeRule(r.User, r.TrustConditions)+
		" is not in the file, and stays in force; to delete it, "+remedy)
}

// warnOfUnprunedRules is for files without the section trust, which may have been removed together with its last rule.
func (p *Plan) warnOfUnprunedRules(ctx context.Context) {
	if !p.config.Prune || p.config.Trust == nil {
		return
	}
	list, _ := p.config.Trust.list(ctx) // a key that may not read the rules has not applied them either
	for _, r := range list.Rules {
		if !r.Operator || p.config.Operators {
			p.warnOfKeptRule(&r, "write trust: []")
		}
	}
}

// limitScope leaves out the rules that the files do not fully control, and returns the remaining entries.
func (t *trustPlanner) limitScope(ctx context.Context, want *Set) (ofUsers []*trustDefinition, err error) {
	var ofOperators []*trustDefinition
	for _, d := range want.trust {
		if d.add.Operator {
			ofOperators = append(ofOperators, d)
		} else {
			ofUsers = append(ofUsers, d)
		}
	}
	hasAccount := want.queues != nil || want.topics != nil || len(ofUsers) > 0
	if t.config.Operators || (!hasAccount && len(ofOperators) > 0) {
		t.unmatched = slices.DeleteFunc(t.unmatched, func(r adminapi.TrustRule) bool { return !r.Operator && !hasAccount })
		return want.trust, nil
	}
	err = t.restrictOperators(ctx, ofOperators)
	t.unmatched = slices.DeleteFunc(t.unmatched, func(r adminapi.TrustRule) bool { return r.Operator })
	return ofUsers, err
}

const operatorsRemedy = "move the rules for operators to a file of their own, or add --operators"

// restrictOperators plans the operator's rules in the files of an account. Such a file may be an outdated
// export, so it gives no access, and deletes no rule, which may be that of the current operators. If it takes
// access away, the plan does that or fails.
func (t *trustPlanner) restrictOperators(ctx context.Context, entries []*trustDefinition) error {
	restricts := func(d *trustDefinition) bool {
		return t.config.Prune || d.add.Disabled || d.add.MaxDurationSeconds != 0
	}
	if slices.ContainsFunc(entries, restricts) {
		if err := t.cluster.requireOperator(ctx, "a file that may take access away from operators"); err != nil {
			return err
		}
	}
	if len(entries) > 0 {
		t.warnings = append(t.warnings, "the trust rules for operators are skipped, except for restrictions, "+
			"because an account's file cannot grant operator access; "+operatorsRemedy)
	}
	for _, r := range t.unmatched {
		name := describeRule(r.User, r.TrustConditions)
		i := slices.IndexFunc(entries, func(d *trustDefinition) bool { return d.name == name })
		switch {
		case !r.Operator || !r.Enabled:
		case i >= 0:
			d := *entries[i]
			if d.add.MaxDurationSeconds > r.MaxDurationSeconds && r.MaxDurationSeconds != 0 {
				d.add.MaxDurationSeconds = 0 // the shorter limit stays
			}
			t.update(ctx, &d, &r)
		case t.config.Prune && len(entries) > 0:
			t.deletions = append(t.deletions, &planStep{
				verb: "delete", kind: trustKind, def: &definition{name: name},
				blocker: "the file of an account cannot delete it, because the file may be an outdated export; " +
					operatorsRemedy + ", or run: cmq trust delete " + r.ID,
			})
		case t.config.Prune || len(entries) > 0:
			t.warnOfKeptRule(&r, "run: cmq trust delete "+r.ID)
		}
	}
	return nil
}

// compareRules first pairs the entries with equal rules, so that only a rule which the files lack is widened.
func (t *trustPlanner) compareRules(ctx context.Context, entries []*trustDefinition) error {
	var additions []func()
	for _, d := range entries {
		add := d.add
		isUnknown := add.Issuer != "" && !slices.Contains(t.issuers, add.Issuer)
		add.AllowUnknownIssuer = isUnknown && (len(t.issuers) == 0 || t.config.Development)
		if isUnknown && t.config.Development && !roles.NeedsAllowOpen(new(add.Trust()), true) {
			add.AllowOpen = true // the file may be right for the cluster that has the issuer
		}
		noCaller := t.cluster.missingCaller(ctx, &add.TrustConditions)
		if noCaller != nil && t.config.Development {
			t.warnings = append(t.warnings, "the trust rule "+d.name+" is skipped: "+noCaller.Error())
			continue
		}
		if t.createUsers(d) {
			t.create(d, add, cmp.Or(noCaller, t.checkLocally(&add)))
			continue
		}
		rule, err := t.resolve(ctx, d, add)
		switch {
		case err != nil && adminapi.CodeOf(err) == "":
			return err
		case err != nil:
			t.create(d, add, err)
		case rule.ID == "":
			additions = append(additions, func() { t.widenOrCreate(ctx, d, add, &rule) })
		default:
			t.unmatched = slices.DeleteFunc(t.unmatched, func(r adminapi.TrustRule) bool { return r.ID == rule.ID })
			t.update(ctx, d, &rule)
		}
	}
	for _, plan := range additions {
		plan()
	}
	return nil
}

// resolve returns an entry as the server spells it. The id is empty unless the rule exists.
func (t *trustPlanner) resolve(ctx context.Context, d *trustDefinition, add adminapi.NewTrustRule) (adminapi.TrustRule, error) {
	for _, r := range t.unmatched {
		if r.Operator == add.Operator && describeRule(r.User, r.TrustConditions) == d.name {
			return r, nil
		}
	}
	add.DryRun = true
	return t.cluster.add(ctx, add)
}

// createUsers adds a step for each user of the account that an entry needs, and reports whether any is missing.
func (t *trustPlanner) createUsers(d *trustDefinition) (missing bool) {
	names := []string{d.add.User}
	if d.add.FromAccount == "" {
		names = append(names, d.add.FromUser)
	}
	if d.add.Operator || d.add.User == "" || strings.EqualFold(d.add.User, "root") {
		return false // the server refuses such an entry if it names a user
	}
	for _, name := range names {
		exists := slices.ContainsFunc(t.users, func(u adminapi.User) bool { return strings.EqualFold(u.Name, name) })
		if exists || !api.ValidUserName(name) || strings.EqualFold(name, "root") {
			continue
		}
		missing = true
		if slices.ContainsFunc(t.newUsers, func(s *planStep) bool { return strings.EqualFold(s.def.name, name) }) {
			continue
		}
		t.warnings = append(t.warnings, "the account has no user "+name+"; the new user has no permissions until: cmq user grant")
		t.newUsers = append(t.newUsers, &planStep{
			verb: "create", kind: "user", def: &definition{name: name, position: d.position},
			run: func(ctx context.Context, _ *client.Client) error { return t.cluster.createUser(ctx, name) },
		})
	}
	return missing
}

// checkLocally checks a rule that the server cannot check before its users exist.
func (t *trustPlanner) checkLocally(add *adminapi.NewTrustRule) error {
	if err := roles.CheckLimit(add.MaxDurationSeconds); err != nil && add.MaxDurationSeconds != 0 {
		return err
	}
	trust := add.Trust()
	trust.FromAccount = cmp.Or(trust.FromAccount, trust.FromUser)
	switch err := roles.Check(&trust); {
	case err != nil:
		return err
	case roles.NeedsAllowOpen(&trust, slices.Contains(t.ownIssuers, add.Issuer)) && !add.AllowOpen:
		return roles.ErrOpen
	case add.Issuer != "" && !add.AllowUnknownIssuer && !slices.Contains(t.issuers, add.Issuer):
		return fmt.Errorf("there is no issuer %.64q; the setting auth.issuers has: %s", add.Issuer, strings.Join(t.issuers, ", "))
	}
	return nil
}

// create adds the step for a new rule. refusal is nil if the rule can be created.
func (t *trustPlanner) create(d *trustDefinition, add adminapi.NewTrustRule, refusal error) {
	s := &planStep{verb: "create", kind: trustKind, def: &d.definition, run: func(ctx context.Context, _ *client.Client) error {
		_, err := t.cluster.add(ctx, add)
		return err
	}}
	if refusal != nil {
		s.blocker = refusal.Error()
	} else if add.AllowUnknownIssuer {
		t.warnings = append(t.warnings, "the trust rule "+d.name+" admits nobody until its issuer is in the setting auth.issuers")
	} else {
		t.warnIfOpen(d)
	}
	t.changes = append(t.changes, s)
}

func (t *trustPlanner) warnIfOpen(d *trustDefinition) {
	if roles.IsOpen(new(d.add.Trust())) && !d.add.AllowOpen {
		t.warnings = append(t.warnings, "the trust rule "+d.name+": "+roles.OpenWarning)
	}
}

// widenOrCreate changes a narrower rule of the same role if the cluster can do that, which keeps that rule's credentials.
func (t *trustPlanner) widenOrCreate(ctx context.Context, d *trustDefinition, add adminapi.NewTrustRule, to *adminapi.TrustRule) {
	for i, old := range t.unmatched {
		if old.RoleARN != to.RoleARN || old.Enabled != to.Enabled || !roles.Includes(trustOf(to), trustOf(&old)) {
			continue
		}
		if s := t.setStep(ctx, d, &old); s.blocker == "" {
			s.changes = append(s.changes, difference{"trusts", to.TrustConditions.String(), old.TrustConditions.String()})
			t.changes, t.unmatched = append(t.changes, s), slices.Delete(t.unmatched, i, i+1)
			t.warnIfOpen(d)
			return
		}
	}
	t.create(d, add, nil)
}

func trustOf(r *adminapi.TrustRule) *api.Trust {
	trust := r.Trust()
	trust.FromAccount = cmp.Or(trust.FromAccount, r.Account)
	return &trust
}

// update adds the steps for a rule that has the conditions of an entry.
func (t *trustPlanner) update(ctx context.Context, d *trustDefinition, old *adminapi.TrustRule) {
	if d.changesLimit(old) {
		t.changes = append(t.changes, t.setStep(ctx, d, old))
	}
	switch {
	case !old.Enabled && !d.add.Disabled && !d.enables:
		t.warnings = append(t.warnings, "the trust rule "+d.name+" stays disabled; to enable it, write enabled: true")
	case old.Enabled == d.add.Disabled:
		do := "enable"
		if d.add.Disabled {
			do = "disable"
		}
		s := t.actionStep("change", &d.definition, do, old)
		s.changes = []difference{{Setting: "enabled", Value: !old.Enabled, Was: old.Enabled}}
		t.changes = append(t.changes, s)
	}
}

func (d *trustDefinition) changesLimit(old *adminapi.TrustRule) bool {
	return d.add.MaxDurationSeconds != 0 && limitText(d.add.MaxDurationSeconds) != limitText(old.MaxDurationSeconds)
}

// setStep returns the step that changes a rule in place.
func (t *trustPlanner) setStep(ctx context.Context, d *trustDefinition, old *adminapi.TrustRule) *planStep {
	set := func(ctx context.Context, dryRun bool) error {
		_, err := postAdmin(ctx, t.cluster, adminapi.SetTrustRule, &adminapi.TrustRuleChange{
			ID: old.ID, TrustConditions: d.add.TrustConditions, MaxDurationSeconds: d.add.MaxDurationSeconds,
			AllowOpen: d.add.AllowOpen, DryRun: dryRun,
		})
		return err
	}
	s := &planStep{verb: "change", kind: trustKind, def: &d.definition}
	s.run = func(ctx context.Context, _ *client.Client) error { return set(ctx, false) }
	if d.changesLimit(old) {
		s.changes = []difference{{"max-duration", limitText(d.add.MaxDurationSeconds), limitText(old.MaxDurationSeconds)}}
	}
	if err := set(ctx, true); err != nil {
		s.blocker = err.Error()
	}
	return s
}

// actionStep returns the step that enables, disables or deletes a rule.
func (t *trustPlanner) actionStep(verb string, def *definition, do string, old *adminapi.TrustRule) *planStep {
	if old.Enabled {
		t.warnings = append(t.warnings, "this ends the credentials and console sessions of the trust rule "+def.name+
			"; even if another rule admits its clients, they fail until they renew or restart")
	}
	return &planStep{verb: verb, kind: trustKind, def: def, run: func(ctx context.Context, _ *client.Client) error {
		_, err := postAdmin(ctx, t.cluster, adminapi.TrustRuleActions[do], &adminapi.TrustRuleID{ID: old.ID})
		return err
	}}
}
