package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/quantity"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/yamlfile"
	"github.com/opencmq/cmq/internal/iam/roles"
)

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
var trustKeys = []string{
	"user", "operator", "issuer", "audience", "claims", "from-user", "from-account", "external-id", "allow-open", "max-duration",
	"enabled",
}

// limitText formats adminapi.TrustRule.MaxDurationSeconds.
func limitText(seconds int64) string {
	return output.Duration(cmp.Or(time.Duration(seconds)*time.Second, roles.MaxDuration))
}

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
	case key == "max-duration":
		limit, _ := quantity.ParseDuration(value.Value) // 0 after an error
		c.MaxDurationSeconds = int64(limit.Seconds())
		if c.MaxDurationSeconds <= 0 { // the server checks the range
			return errors.New("must be from 15m to 12h")
		}
	case err != nil:
		return errors.New("must be true or false")
	case key == "operator":
		c.Operator = on
	case key == "allow-open":
		c.AllowOpen = on
	default:
		c.Disabled, d.enables = !on, on
	}
	return nil
}

// FetchOperators returns the definitions of the operator's role, which has only trust rules.
func FetchOperators(ctx context.Context, from *TrustRules) (*Set, error) {
	all := &Set{ofOperators: true}
	if err := all.FetchTrust(ctx, from); err != nil {
		return nil, err
	}
	return all, from.requireOperator(ctx, "--operators")
}

// FetchTrust adds the account's trust rules to a result of Fetch.
func (all *Set) FetchTrust(ctx context.Context, from *TrustRules) error {
	list, err := from.list(ctx)
	for _, r := range list.Rules {
		if r.Operator != all.ofOperators {
			continue
		}
		all.trust = append(all.trust, &trustDefinition{
			name: describeRule(r.User, r.TrustConditions),
			add: adminapi.NewTrustRule{
				User: r.User, Operator: r.Operator, TrustConditions: r.TrustConditions, Disabled: !r.Enabled,
				MaxDurationSeconds: r.MaxDurationSeconds, AllowOpen: r.Open,
			},
		})
	}
	slices.SortFunc(all.trust, func(a, b *trustDefinition) int { return strings.Compare(a.name, b.name) })
	return err
}

func trustNode(rules []*trustDefinition) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, d := range rules {
		c, entry := &d.add, newMapping()
		values := []any{c.User, c.Operator, c.Issuer, c.Audience, c.Claims, c.FromUser, c.FromAccount, c.ExternalID, c.AllowOpen}
		if c.MaxDurationSeconds != 0 {
			values = append(values, limitText(c.MaxDurationSeconds))
		}
		for i, value := range values {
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
