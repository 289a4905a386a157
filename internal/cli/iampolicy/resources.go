package iampolicy

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// arn is a pattern for resources. Each part may have wildcards.
type arn struct{ partition, region, account, name string }

var (
	serviceSyntax = regexp.MustCompile(`^arn:(?:\$\{[^}]*\}|[^:]*):([a-z0-9*?-]+)(?::|$)`)
	arnSyntax     = regexp.MustCompile(`^arn:(\*|aws[a-z*?-]*):[a-z*?]+:([a-z0-9*?-]+):([0-9*?]+):([\w.:*?-]*)$`)
	accountSyntax = regexp.MustCompile(`^(\d{12})?$`)
	regionSyntax  = regexp.MustCompile(`^([a-z]+(-[a-z]+)+-\d+)?$`)
)

// parseARN returns nil for a resource of another service.
func parseARN(text string, v *service) (*arn, error) {
	if text == "*" {
		return &arn{"*", "*", "*", "*"}, nil
	}
	whole := text
	if strings.HasSuffix(text, "*") { // a final wildcard also stands for the missing parts
		whole += strings.Repeat(":*", max(0, 5-strings.Count(text, ":")))
	}
	service := serviceSyntax.FindStringSubmatch(whole)
	foreign := service != nil && !matches(service[1], v.name)
	if foreign && !strings.Contains(service[1], "*") { // a wildcard may be meant to span several parts
		return nil, nil
	}
	if strings.Contains(text, "${") {
		return nil, errVariable(text)
	}
	m := arnSyntax.FindStringSubmatch(whole)
	if m == nil || foreign {
		return nil, fmt.Errorf(`the resource %q must be "*" or have the form arn:aws:%s:REGION:ACCOUNT:NAME; `+
			"write * for any region or account", text, v.name)
	}
	return &arn{m[1], m[2], m[3], m[4]}, nil
}

func errVariable(text string) error {
	return fmt.Errorf("%q has a variable, which cmq cannot fill in; replace it with its value", text)
}

// findHome determines the AWS account and region that the account in cmq replaces. A policy that names several needs
// the user's choice, because merging them would apply the permissions for one queue to another queue of the same name.
func (c *converter) findHome(o Options) error {
	if !accountSyntax.MatchString(o.Account) {
		return fmt.Errorf("--aws-account is %q, and must have 12 digits", o.Account)
	}
	if !regionSyntax.MatchString(o.Region) {
		return fmt.Errorf("--aws-region is %q, and must be a region such as eu-west-1", o.Region)
	}
	var partitions, regions, accounts []string
	for _, s := range c.statements {
		for _, v := range services {
			if len(s.actionsOf(v)) == 0 {
				continue
			}
			for _, text := range s.resources {
				if a, _ := parseARN(text, v); a != nil { // names reports the error
					partitions = union(partitions, []string{a.partition})
					regions = union(regions, []string{a.region})
					accounts = union(accounts, []string{a.account})
				}
			}
		}
	}
	c.home = arn{
		partition: narrowest(partitions),
		region:    cmp.Or(o.Region, narrowest(regions)),
		account:   cmp.Or(o.Account, narrowest(accounts)),
	}
	const several = "it names several AWS %ss (%s); choose the one that cmq replaces with --aws-%[1]s"
	switch {
	case c.home.partition == "":
		return fmt.Errorf("it names several AWS partitions (%s); keep the resources of one", strings.Join(partitions, ", "))
	case c.home.account == "":
		return fmt.Errorf(several, "account", strings.Join(accounts, ", "))
	case c.home.region == "":
		return fmt.Errorf(several, "region", strings.Join(regions, ", "))
	case c.home.account != "*" || c.home.region != "*":
		c.note("resources of AWS account %s in region %s now mean the queues and topics of the policy's account in cmq",
			c.home.account, c.home.region)
	}
	return nil
}

// narrowest returns the pattern that all the others match, or "" if there is none.
func narrowest(patterns []string) string {
	for _, candidate := range union(patterns, []string{"*"}) {
		if !slices.ContainsFunc(patterns, func(p string) bool { return !matches(p, candidate) }) {
			return candidate
		}
	}
	return ""
}

// names returns the patterns for the names of the queues or topics to which a statement applies. The empty name is the
// account itself, against which AWS checks the accountWide actions.
func (c *converter) names(s *statement, v *service) (names []string, _ error) {
	for _, text := range s.resources {
		a, err := parseARN(text, v)
		switch {
		case err != nil:
			return nil, err
		case a == nil:
		case !matches(a.account, c.home.account) || !matches(a.region, c.home.region):
			c.note("%s: skipped %s, which is in another account or region", s.label, text)
		case strings.Contains(a.name, ":") && (s.deny || s.notResource):
			return nil, fmt.Errorf("%s has a part after the name; write the ARN of the queue or topic", text)
		case strings.Contains(a.name, ":"):
			c.note("%s: skipped %s; permissions on subscriptions need the ARN of their topic", s.label, text)
		case strings.Contains(a.name, "?"):
			return nil, fmt.Errorf("%s has the wildcard ?, and cmq has only *; list the names", text)
		case a.name != "" && strings.Trim(a.name, "*") == "":
			names = union(names, []string{"*"})
		default:
			names = union(names, []string{a.name})
		}
	}
	switch {
	case !s.notResource:
		return names, c.checkCase(v, names)
	case len(names) == 0:
		return []string{"*"}, nil
	case slices.Contains(names, "*"):
		return nil, nil
	case s.deny:
		return nil, errors.New("cmq has no NotResource; remove the statement, and allow only these resources")
	}
	return nil, errors.New(`cmq has no NotResource; allow "*", and add a Deny statement for the exceptions`)
}

// checkCase refuses a policy that tells resources apart by the case of their names.
func (c *converter) checkCase(v *service, names []string) error {
	for _, name := range without(names, []string{"", "*"}) {
		key := v.name + ":" + strings.ToLower(name)
		if other := c.spellings[key]; other != "" && other != name {
			return fmt.Errorf("%s and %s differ only in case, so they are the same name in cmq; rename one", other, name)
		}
		c.spellings[key] = name
		c.note("unlike AWS, cmq compares the names of queues and topics without regard to case")
	}
	return nil
}
