package filterpolicy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
)

// The limits of SNS.
const (
	maxKeys           = 5 // at the top level of each alternative
	maxCombinations   = 150
	maxWildcardPoints = 100
	maxStars          = 3 // in one wildcard pattern
)

// maxPathKeys limits the parts of a path such as "a.b.c". Nested objects cannot exceed it, because their depth counts as combinations.
const maxPathKeys = maxCombinations

// invalid is the reason why a policy is refused. The texts are those of SNS where they are known, including their capital letters.
type invalid string

func (reason invalid) Error() string { return string(reason) }

func invalidf(format string, args ...any) error { return invalid(fmt.Sprintf(format, args...)) }

const (
	errTooManyKeys invalid = "Filter policy can not have more than 5 keys"
	errTooComplex  invalid = "Filter policy is too complex"
	errEmptyArray  invalid = "Empty arrays are not allowed"
)

// Parse checks the syntax and the limits of a policy. An empty text and an empty object give a policy that matches every message.
func Parse(p api.FilterPolicy) (*Policy, *api.Error) {
	policy, err := parse(p)
	if err != nil {
		return nil, api.ErrFilterPolicy(err.Error())
	}
	return policy, nil
}

func parse(source api.FilterPolicy) (*Policy, error) {
	policy := &Policy{onBody: source.OnBody}
	switch {
	case source.Text == "":
		return policy, nil
	case len(source.Text) > api.MaxFilterPolicyBytes:
		return nil, invalidf("must be at most %d bytes long in UTF-8 encoding", api.MaxFilterPolicyBytes)
	case !utf8.ValidString(source.Text):
		return nil, errors.New("failed to parse JSON. The text is not valid UTF-8")
	}
	document, err := parseJSON([]byte(source.Text))
	switch {
	case err != nil:
		return nil, fmt.Errorf("failed to parse JSON. %w", err)
	case document.kind != kindObject:
		return nil, invalid("Filter is not an object")
	case len(document.items) == 0:
		return policy, nil
	}
	p := parser{onBody: source.OnBody}
	alternatives, err := p.object(&document, nil, 1)
	switch {
	case err != nil:
		return nil, err
	case p.nested && !source.OnBody:
		return nil, invalid("Filter policy scope MessageAttributes does not support nested filter policy")
	}
	for _, a := range alternatives {
		root := a.tree()
		if len(root.children) > maxKeys {
			return nil, errTooManyKeys
		}
		policy.alternatives = append(policy.alternatives, root)
	}
	return policy, nil
}

type parser struct {
	onBody         bool
	nested         bool // the policy has a nested key
	wildcardPoints int
}

// alternative is one way to choose a branch of every $or.
type alternative struct {
	tests        []*test
	combinations int // the product of length and depth over the arrays of the tests
}

func (a alternative) tree() *rule {
	root := new(rule)
	for _, t := range a.tests {
		r := root
		for _, name := range t.path {
			i := slices.IndexFunc(r.children, func(child *rule) bool { return child.name == name })
			if i < 0 {
				i = len(r.children)
				r.children = append(r.children, &rule{name: name})
			}
			r = r.children[i]
		}
		r.tests = append(r.tests, t)
	}
	return root
}

func combinations(alternatives []alternative) (sum int) {
	for _, a := range alternatives {
		sum += a.combinations
	}
	return sum
}

// object returns the alternatives of an object whose keys are at the given depth. It checks the limits before it multiplies, so the
// result and the work stay small.
func (p *parser) object(object *value, path []string, depth int) ([]alternative, error) {
	members := distinctMembers(object)
	switch {
	case len(members) == 0:
		return nil, invalid("Empty objects are not allowed")
	case depth == 1 && len(members) > maxKeys:
		return nil, errTooManyKeys
	}
	result := []alternative{{combinations: 1}}
	for _, member := range members {
		factors, err := p.member(member, path, depth)
		if err != nil {
			return nil, err
		}
		if combinations(result)*combinations(factors) > maxCombinations {
			return nil, errTooComplex
		}
		var product []alternative
		for _, a := range result {
			for _, b := range factors {
				product = append(product, alternative{slices.Concat(a.tests, b.tests), a.combinations * b.combinations})
			}
		}
		result = product
	}
	return result, nil
}

// distinctMembers returns the members of an object. Of members with equal keys it keeps the last, as most JSON parsers do.
func distinctMembers(object *value) (members []*value) {
	last := make(map[string]int, len(object.items))
	for i := range object.items {
		last[object.items[i].key] = i
	}
	for i := range object.items {
		if last[object.items[i].key] == i {
			members = append(members, &object.items[i])
		}
	}
	return members
}

func (p *parser) member(member *value, parent []string, depth int) ([]alternative, error) {
	if isOr(member) {
		return p.or(member, parent, depth)
	}
	keys := []string{member.key}
	if p.onBody {
		keys = strings.SplitN(member.key, ".", maxPathKeys+1)
	}
	path := slices.Concat(parent, keys)
	switch {
	case len(path) > maxPathKeys:
		return nil, errTooComplex
	case member.kind == kindObject:
		p.nested = true
		return p.object(member, path, depth+1)
	case member.kind != kindArray:
		return nil, invalidf("%q must be an object or an array", shorten(member.key))
	}
	t, err := p.test(member, path)
	if err != nil {
		return nil, err
	}
	return []alternative{{[]*test{t}, t.cost * depth}}, nil
}

// isOr reports whether a member is the operator $or. With fewer than two objects, or with operators in them, "$or" is an ordinary key.
func isOr(member *value) bool {
	if member.key != "$or" || member.kind != kindArray || len(member.items) < 2 {
		return false
	}
	return !slices.ContainsFunc(member.items, func(branch value) bool {
		return branch.kind != kindObject || slices.ContainsFunc(branch.items, func(v value) bool { return isOperator(v.key) })
	})
}

func (p *parser) or(member *value, path []string, depth int) (result []alternative, err error) {
	for i := range member.items {
		branch, err := p.object(&member.items[i], path, depth)
		if err != nil {
			return nil, err
		}
		result = append(result, branch...)
		if combinations(result) > maxCombinations {
			return nil, errTooComplex
		}
	}
	return result, nil
}

func (p *parser) test(array *value, path []string) (*test, error) {
	switch {
	case len(array.items) == 0:
		return nil, errEmptyArray
	case len(array.items) > maxCombinations:
		return nil, errTooComplex
	}
	b := testBuilder{test: test{path: path, source: array.text, cost: len(array.items)}}
	for i := range array.items {
		if err := b.add(&array.items[i]); err != nil {
			return nil, err
		}
	}
	if b.wildcards > 0 {
		p.wildcardPoints += b.points * b.scored
	}
	if p.wildcardPoints > maxWildcardPoints {
		return nil, invalid("Wildcard complexity too high")
	}
	return &b.test, nil
}
