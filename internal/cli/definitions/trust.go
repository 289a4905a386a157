package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/yamlfile"
)

// TrustRules reads and changes the trust rules of the account, and for an operator also those of the operator's role.
type TrustRules interface {
	List(context.Context) ([]adminapi.TrustRule, error)
	Add(context.Context, adminapi.NewTrustRule) (adminapi.TrustRule, error)
	Change(ctx context.Context, do, id string) error // do is one of adminapi.TrustRuleActions
	// ConfirmRevocations returns nil when every node refuses the rules that were disabled or deleted.
	ConfirmRevocations(context.Context) error
}

// trustDefinition is an entry of the section trust. A rule has no name: its role and its conditions identify it.
type trustDefinition struct {
	definition
	add     adminapi.NewTrustRule
	enables bool // the file says enabled: true; without that, a disabled rule stays disabled
}

func describeRule(user string, c adminapi.TrustConditions) string {
	return "for " + cmp.Or(user, "operators") + " (" + c.String() + ")"
}

// trustKeys are the flags of cmq trust add, with claims as a mapping.
var trustKeys = []string{"user", "operator", "issuer", "audience", "claims", "from-user", "from-account", "external-id", "enabled"}

func (r *definitionReader) trust(path string, section *yaml.Node) {
	if section.Kind != yaml.SequenceNode {
		r.AddProblem(fmt.Sprintf("%s:%d", path, section.Line), `trust must be a list of rules that begin with "- user: NAME"; for no rules, write trust: []`)
		return
	}
	if r.all.trust == nil {
		r.all.trust = []*trustDefinition{}
	}
	for _, entry := range section.Content {
		d := new(trustDefinition)
		r.EachKey(path, "a trust rule", entry, trustKeys, func(at, key string, value *yaml.Node) {
			if err := d.set(key, value); err != nil {
				r.AddProblem(at, "%s %v", key, err)
			}
		})
		d.definition = definition{name: describeRule(d.add.User, d.add.TrustConditions), position: fmt.Sprintf("%s:%d", path, entry.Line)}
		if i := slices.IndexFunc(r.all.trust, func(other *trustDefinition) bool { return other.name == d.name }); i >= 0 {
			r.AddProblem(d.position, "the trust rule is given twice; the first is at %s", r.all.trust[i].position)
		}
		r.all.trust = append(r.all.trust, d)
	}
}

func (d *trustDefinition) set(key string, value *yaml.Node) error {
	c, value := &d.add, yamlfile.ResolveAlias(value)
	if key == "claims" {
		if value.Decode(&c.Claims) != nil {
			return errors.New(`must have lines of the form "NAME: VALUE"`)
		}
		return nil
	}
	if value.Kind != yaml.ScalarNode || value.Value == "" || value.ShortTag() == "!!null" { // leaving out a condition would widen the rule
		return errors.New("needs a single value")
	}
	texts := map[string]*string{
		"user": &c.User, "issuer": &c.Issuer, "audience": &c.Audience, "from-user": &c.FromUser, "from-account": &c.FromAccount, "external-id": &c.ExternalID,
	}
	on, err := strconv.ParseBool(value.Value)
	switch {
	case texts[key] != nil:
		*texts[key] = value.Value
	case err != nil:
		return errors.New("must be true or false")
	case key == "operator":
		c.Operator = on
	default:
		c.Disabled, d.enables = !on, on
	}
	return nil
}

// FetchTrust adds the cluster's trust rules to a result of Fetch.
func (all *Set) FetchTrust(ctx context.Context, from TrustRules) error {
	rules, err := from.List(ctx)
	for _, r := range rules {
		all.trust = append(all.trust, &trustDefinition{
			definition: definition{name: describeRule(r.User, r.TrustConditions)},
			add:        adminapi.NewTrustRule{User: r.User, Operator: r.Operator, TrustConditions: r.TrustConditions, Disabled: !r.Enabled},
		})
	}
	slices.SortFunc(all.trust, func(a, b *trustDefinition) int { return strings.Compare(a.name, b.name) })
	return err
}

func trustNode(rules []*trustDefinition) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, d := range rules {
		c, entry := &d.add, newMapping()
		for i, value := range []any{c.User, c.Operator, c.Issuer, c.Audience, c.Claims, c.FromUser, c.FromAccount, c.ExternalID} {
			if claims, isMap := value.(map[string]string); isMap && len(claims) > 0 || !isMap && value != "" && value != false {
				addMapping(entry, trustKeys[i], valueNode(value))
			}
		}
		if c.Disabled {
			addMapping(entry, "enabled", valueNode(false))
		}
		list.Content = append(list.Content, entry)
	}
	return list
}

// planTrust adds the steps for the section trust. New rules come before all other steps, and deletions after them.
func (p *Plan) planTrust(ctx context.Context, want []*trustDefinition) error {
	if want == nil {
		return nil
	}
	if p.config.Trust == nil {
		return errors.New("this command cannot apply the section trust; create the users, and then run: cmq apply")
	}
	others, err := p.config.Trust.List(ctx)
	if err != nil {
		return fmt.Errorf("the trust rules cannot be compared: %w", err)
	}
	p.revokes = p.config.Prune || slices.ContainsFunc(want, func(d *trustDefinition) bool { return d.add.Disabled })
	current := slices.Clone(others)
	var changes, deletions []*planStep
	for _, d := range want {
		s, id, err := p.trustStep(ctx, d, current)
		if err != nil {
			return err
		}
		if s != nil {
			changes = append(changes, s)
		}
		others = slices.DeleteFunc(others, func(r adminapi.TrustRule) bool { return r.ID == id })
	}
	hasOperatorRules := slices.ContainsFunc(want, func(d *trustDefinition) bool { return d.add.Operator })
	for _, r := range others {
		switch name := describeRule(r.User, r.TrustConditions); {
		case r.Operator && !hasOperatorRules: // they belong to no account, so the file of an account does not replace them
		case p.config.Prune:
			deletions = append(deletions, p.newTrustStep("delete", &definition{name: name}, "delete", r.ID))
		case slices.ContainsFunc(want, func(d *trustDefinition) bool { return strings.EqualFold(d.add.User, r.User) }):
			p.warnings = append(p.warnings, "the trust rule "+name+" is not in the file, and stays in force; to delete it, add --prune")
		}
	}
	p.stages = slices.Concat([][]*planStep{changes}, p.stages, [][]*planStep{deletions})
	return nil
}

// trustStep returns the step for one rule, or nil, and the id of the rule if it exists. The server is asked about a rule that is not listed
// with the same spelling.
func (p *Plan) trustStep(ctx context.Context, d *trustDefinition, current []adminapi.TrustRule) (s *planStep, id string, err error) {
	var old adminapi.TrustRule
	if i := slices.IndexFunc(current, func(r adminapi.TrustRule) bool {
		return r.Operator == d.add.Operator && describeRule(r.User, r.TrustConditions) == d.name
	}); i >= 0 {
		old = current[i]
	} else {
		check := d.add
		check.DryRun = true
		old, err = p.config.Trust.Add(ctx, check)
	}
	switch {
	case err != nil && adminapi.CodeOf(err) == "":
		return nil, "", err
	case old.ID == "":
		s = &planStep{verb: "create", kind: trustKind, def: &d.definition, run: func(ctx context.Context, _ *client.Client) error {
			_, err := p.config.Trust.Add(ctx, d.add)
			return err
		}}
		if err != nil {
			s.blocker = err.Error()
		}
	case !old.Enabled && !d.add.Disabled && !d.enables:
		p.warnings = append(p.warnings, "the trust rule "+d.name+" stays disabled; to enable it, write enabled: true")
	case old.Enabled == d.add.Disabled:
		do := "enable"
		if d.add.Disabled {
			do = "disable"
		}
		s = p.newTrustStep("change", &d.definition, do, old.ID)
		s.changes = []difference{{Setting: "enabled", Value: !old.Enabled, Was: old.Enabled}}
	}
	return s, old.ID, nil
}

const trustKind = "trust rule"

// newTrustStep returns a step that changes an existing rule.
func (p *Plan) newTrustStep(verb string, def *definition, do, id string) *planStep {
	return &planStep{verb: verb, kind: trustKind, def: def, run: func(ctx context.Context, _ *client.Client) error { return p.config.Trust.Change(ctx, do, id) }}
}
