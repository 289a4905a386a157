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

// maxPatternValues limits an array of an event pattern. AWS's patterns have at most this many characters.
const maxPatternValues = 4096

func maxValues(forEvents bool) int {
	if forEvents {
		return maxPatternValues
	}
	return maxCombinations
}

// maxPathKeys limits the parts of a path such as "a.b.c". Nested objects cannot exceed it, because their depth counts as combinations.
const maxPathKeys = maxCombinations

// A new policy may have freeRules rules, and one more for each bytesPerRule bytes of its text. Replicas keep about 30 bytes for each rule,
// and in a dotted key one byte can be a rule. So the limit on an account's policy texts would not limit their memory.
const (
	freeRules    = 64
	bytesPerRule = 8
)

// invalid is the reason why a policy is refused.
type invalid string

func (reason invalid) Error() string { return string(reason) }

func invalidf(format string, args ...any) error { return invalid(fmt.Sprintf(format, args...)) }

const (
	errTooManyKeys invalid = "the policy, or an alternative of $or, has more than 5 keys at its top level; remove some"
	errTooComplex  invalid = "the policy has more than 150 combinations of values and levels; use shorter arrays or less nesting"
	errEmptyArray  invalid = "an array is empty; give it a value, or remove its key"
)

// Parse checks the syntax and the limits of a policy. An empty text and an empty object give a policy that matches every message.
func Parse(p api.FilterPolicy) (*Policy, *api.Error) { return new(Budget).parse(p) }

// ParseNew is Parse for a policy that a client has just given. It also refuses a policy that needs more than MaxSteps to parse, or too
// much memory for its size. Stored policies may be older than these limits.
func ParseNew(p api.FilterPolicy) (*Policy, *api.Error) { return NewBudget().parse(p) }

// CheckCost returns the error of ParseNew if the text is too long or too costly, in either scope. It ignores all other errors.
func CheckCost(text string) *api.Error {
	budget := NewBudget()
	_, refusal := budget.parse(api.FilterPolicy{Text: text, OnBody: true})
	if refusal != nil && !budget.refusesPolicy() { // the scope of attributes does not split keys, and may get further
		budget = NewBudget()
		_, refusal = budget.parse(api.FilterPolicy{Text: text})
	}
	if budget.refusesPolicy() || len(text) > api.MaxFilterPolicyBytes {
		return refusal
	}
	return nil
}

func (b *Budget) refusesPolicy() bool { return b.exhausted() || b.tooManyRules }

func (b *Budget) parse(p api.FilterPolicy) (*Policy, *api.Error) {
	policy, err := parse(p, b, false)
	if b.exhausted() {
		err = fmt.Errorf("reading the policy needs more than the limit of %d steps; use fewer keys and values, or shorter numbers", MaxSteps)
	}
	if err != nil {
		return nil, api.ErrFilterPolicy("%v", err)
	}
	return policy, nil
}

// ParseEventPattern parses a pattern of EventBridge or of Lambda's event filters, which applies to a body. The language is
// that of a policy with two differences. Of SNS's limits only that on the alternatives of $or applies, so the text must come
// from the user of this process, and not from a client. And a null value matches "exists": true, as in EventBridge, as well as
// "exists": false, as in a policy. Users rely on either, and a message that does not match is deleted.
func ParseEventPattern(text string) (*Policy, error) {
	policy, err := parse(api.FilterPolicy{Text: text, OnBody: true}, new(Budget), true)
	if errors.Is(err, errTooComplex) {
		return nil, fmt.Errorf("the pattern has more than %d alternatives of $or, or levels, or an array with more than %d "+
			"values; split it into several patterns", maxCombinations, maxPatternValues)
	}
	return policy, err
}

func parse(source api.FilterPolicy, budget *Budget, forEvents bool) (*Policy, error) {
	policy := &Policy{onBody: source.OnBody}
	switch {
	case source.Text == "":
		return policy, nil
	case len(source.Text) > api.MaxFilterPolicyBytes:
		return nil, invalidf("the text exceeds the limit of %d bytes", api.MaxFilterPolicyBytes)
	case !utf8.ValidString(source.Text):
		return nil, errors.New("the text is not UTF-8")
	}
	document, err := parseJSON([]byte(source.Text), budget)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the text cannot be read as JSON: %w", err)
	case document.kind != kindObject:
		return nil, invalid("the policy must be a JSON object")
	case len(document.items) == 0:
		return policy, nil
	case !document.convertNumbers(budget):
		return nil, errExhausted
	}
	root := new(rule)
	p := parser{
		onBody: source.OnBody, forEvents: forEvents, budget: budget,
		rules: []*rule{root}, children: make(map[childKey]*rule), maxRules: freeRules + len(source.Text)/bytesPerRule,
	}
	whole, err := p.object(&document, place{rule: root, depth: 1})
	switch {
	case err != nil:
		return nil, err
	case p.nested && !source.OnBody:
		return nil, invalid("attributes cannot be nested; remove the inner object, or apply the policy to the body (scope MessageBody)")
	}
	policy.alternatives = whole.alternatives
	for i := range policy.alternatives {
		whole.mark(i, i)
	}
	for _, t := range p.tests {
		t.link()
	}
	for i := range policy.alternatives {
		if !forEvents && root.countChildren(i) > maxKeys {
			return nil, errTooManyKeys
		}
	}
	policy.tree = pack(p.rules)
	return policy, nil
}

type parser struct {
	onBody         bool
	forEvents      bool // see ParseEventPattern
	budget         *Budget
	nested         bool // the policy has a nested key
	wildcardPoints int
	rules          []*rule
	children       map[childKey]*rule
	maxRules       int     // applies only to a new policy
	tests          []*test // in the order of the text
}

type childKey struct {
	parent *rule
	name   string
}

// place is the position of an object in the policy.
type place struct {
	rule  *rule
	keys  int // the length of the rule's path
	depth int // of the object's keys; unlike in a path, a dotted key counts once
}

// child returns the rule for a key below parent, and creates it if necessary.
func (p *parser) child(parent *rule, name string) *rule {
	r := p.children[childKey{parent, name}]
	if r == nil {
		r = &rule{index: int32(len(p.rules)), name: name, parent: parent}
		p.rules = append(p.rules, r)
		p.children[childKey{parent, name}] = r
	}
	return r
}

func (p *parser) object(object *value, at place) (formula, error) {
	members := distinctMembers(object)
	switch {
	case len(members) == 0:
		return formula{}, invalid("an inner object is empty; give it a key, or remove it")
	case !p.forEvents && at.depth == 1 && len(members) > maxKeys:
		return formula{}, errTooManyKeys
	}
	result := formula{alternatives: 1, combinations: 1}
	for _, member := range members {
		factor, err := p.member(member, at)
		if err != nil {
			return formula{}, err
		}
		result.members = append(result.members, factor)
		result.alternatives *= factor.alternatives
		result.combinations *= factor.combinations
		if result.combinations > maxCombinations {
			return formula{}, errTooComplex
		}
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

func (p *parser) member(member *value, at place) (formula, error) {
	if isOr(member) {
		return p.or(member, at)
	}
	keys := []string{member.key}
	if p.onBody {
		keys = strings.SplitN(member.key, ".", maxPathKeys+1)
	}
	inner := place{at.rule, at.keys + len(keys), at.depth + 1}
	switch {
	case inner.keys > maxPathKeys:
		return formula{}, errTooComplex
	case !p.budget.spend(stepsPerKey * int64(len(keys))):
		return formula{}, errExhausted
	}
	for _, name := range keys {
		inner.rule = p.child(inner.rule, name)
	}
	if p.budget.limited && len(p.children) > p.maxRules {
		p.budget.tooManyRules = true
		return formula{}, invalidf("a policy of this size may have at most %d keys, counting each part of a key with periods; use fewer levels", p.maxRules)
	}
	switch {
	case member.kind == kindObject:
		p.nested = true
		return p.object(member, inner)
	case member.kind != kindArray:
		return formula{}, invalidf("%q has a single value; put it into an array", shorten(member.key))
	}
	t, err := p.test(member, inner.rule)
	if err != nil {
		return formula{}, err
	}
	p.tests = append(p.tests, t)
	if p.forEvents {
		return formula{test: t, alternatives: 1, combinations: 1}, nil
	}
	return formula{test: t, alternatives: 1, combinations: t.comparisons * at.depth}, nil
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

func (p *parser) or(member *value, at place) (result formula, err error) {
	for i := range member.items {
		branch, err := p.object(&member.items[i], at)
		if err != nil {
			return formula{}, err
		}
		result.branches = append(result.branches, branch)
		result.alternatives += branch.alternatives
		result.combinations += branch.combinations
		if result.combinations > maxCombinations {
			return formula{}, errTooComplex
		}
	}
	return result, nil
}

func (p *parser) test(array *value, of *rule) (*test, error) {
	switch {
	case len(array.items) == 0:
		return nil, errEmptyArray
	case len(array.items) > maxValues(p.forEvents):
		return nil, errTooComplex
	}
	b := testBuilder{rule: of, source: array.text, comparisons: len(array.items), budget: p.budget, forEvents: p.forEvents}
	for i := range array.items {
		if err := b.add(&array.items[i]); err != nil {
			return nil, err
		}
	}
	if b.wildcards > 0 && !p.forEvents {
		p.wildcardPoints += b.points * b.scored
	}
	if p.wildcardPoints > maxWildcardPoints {
		return nil, invalid("the wildcard patterns cost more than 100 points; use fewer patterns or fewer stars")
	}
	return &b.test, nil
}
