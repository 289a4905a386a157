package policy

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/base/nearest"
)

// RequestContext holds the properties of a request that conditions can test.
type RequestContext struct {
	Address      netip.Addr // of the client
	Time         time.Time
	ResourceTags []string // the tags of the resource, each as "key&value"
	RequestTags  []string // the tags that the request sets on a resource

	AWSService, AWSAction string // see AWSActionKey
}

// contextValue is one value that a condition key has in a request.
type contextValue struct {
	address netip.Addr
	time    time.Time
	text    string
}

const resourceTagKey = "qcs:resource_tag"

// conditionKeys lists the condition keys that apply to requests on queues and topics. valueType selects the operators that
// can compare a key.
var conditionKeys = []struct {
	name, valueType string
	values          func(c *RequestContext) []contextValue
}{
	{"qcs:ip", "ip", func(c *RequestContext) []contextValue {
		if !c.Address.IsValid() {
			return nil
		}
		return []contextValue{{address: c.Address.Unmap()}}
	}},
	{"qcs:current_time", "date", func(c *RequestContext) []contextValue {
		if c.Time.IsZero() {
			return nil
		}
		return []contextValue{{time: c.Time.Truncate(time.Second)}}
	}},
	{resourceTagKey, "string", func(c *RequestContext) []contextValue { return texts(c.ResourceTags) }},
	{"qcs:request_tag", "string", func(c *RequestContext) []contextValue { return texts(c.RequestTags) }},
	{AWSActionKey, "string", awsActionOf},
}

func texts(tags []string) (all []contextValue) {
	for _, t := range tags {
		all = append(all, contextValue{text: t})
	}
	return all
}

// test compares a value of the request with the one in the condition.
type test func(f *contextValue) bool

// operator is a comparison in a condition. A negated operator holds if none of the condition's values matches.
type operator struct {
	name, valueType string
	not             bool
	test            func(value string) (test, error)
}

var operators = []operator{
	{"string_equal", "string", false, equal},
	{"string_not_equal", "string", true, equal},
	{"string_equal_ignore_case", "string", false, equalFold},
	{"string_not_equal_ignore_case", "string", true, equalFold},
	{"string_like", "string", false, matchesGlob},
	{"string_not_like", "string", true, matchesGlob},
	{"date_equal", "date", false, compareDate(func(c int) bool { return c == 0 })},
	{"date_not_equal", "date", true, compareDate(func(c int) bool { return c == 0 })},
	{"date_less_than", "date", false, compareDate(func(c int) bool { return c < 0 })},
	{"date_less_than_equal", "date", false, compareDate(func(c int) bool { return c <= 0 })},
	{"date_greater_than", "date", false, compareDate(func(c int) bool { return c > 0 })},
	{"date_greater_than_equal", "date", false, compareDate(func(c int) bool { return c >= 0 })},
	{"ip_equal", "ip", false, inIPRange},
	{"ip_not_equal", "ip", true, inIPRange},
	{"null_equal", "", false, nil}, // tests whether the key is present in the request

	// These operators compare types that no supported key has.
	{"numeric_equal", "numeric", false, nil},
	{"numeric_not_equal", "numeric", true, nil},
	{"numeric_less_than", "numeric", false, nil},
	{"numeric_less_than_equal", "numeric", false, nil},
	{"numeric_greater_than", "numeric", false, nil},
	{"numeric_greater_than_equal", "numeric", false, nil},
	{"bool_equal", "bool", false, nil},
	{"binary_equal", "binary", false, nil},
}

func equal(value string) (test, error) {
	return func(f *contextValue) bool { return f.text == value }, nil
}

func equalFold(value string) (test, error) {
	return func(f *contextValue) bool { return strings.EqualFold(f.text, value) }, nil
}

func matchesGlob(value string) (test, error) {
	return func(f *contextValue) bool { return like(value, f.text) }, nil
}

func compareDate(holds func(order int) bool) func(string) (test, error) {
	return func(value string) (test, error) {
		for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", time.DateOnly} {
			if at, err := time.Parse(layout, value); err == nil {
				return func(f *contextValue) bool { return holds(f.time.Compare(at)) }, nil
			}
		}
		return nil, fmt.Errorf(`%s is not a valid time; write it as "2026-01-31T18:00:00Z"`, quote(value))
	}
}

func inIPRange(value string) (test, error) {
	if address, err := netip.ParseAddr(value); err == nil {
		return func(f *contextValue) bool { return f.address == address.Unmap() }, nil
	}
	prefix, err := netip.ParsePrefix(value)
	if err != nil {
		return nil, fmt.Errorf(`%s is not an IP address or range; write "10.1.2.3" or "10.1.0.0/16"`, quote(value))
	}
	return func(f *contextValue) bool { return prefix.Contains(f.address) }, nil
}

// condition is one key compared by one operator.
type condition struct {
	text   string // "ip_equal qcs:ip"
	key    int    // index in conditionKeys
	not    bool
	all    bool // every value in the request must match, not just one
	absent bool // the result if the request does not have the key
	null   bool // the condition tests only whether the key is present
	tests  []test
}

func (c *condition) holds(in *RequestContext) bool {
	values := conditionKeys[c.key].values(in)
	if len(values) == 0 || c.null {
		return c.absent == (len(values) == 0)
	}
	matches := func(f contextValue) bool {
		return slices.ContainsFunc(c.tests, func(t test) bool { return t(&f) }) != c.not
	}
	if c.all {
		return !slices.ContainsFunc(values, func(f contextValue) bool { return !matches(f) })
	}
	return slices.ContainsFunc(values, matches)
}

// conditions parses {OPERATOR: {KEY: VALUE or [VALUES]}}. A statement applies only if all its conditions hold.
func (p *parser) conditions(n *node) (all []condition) {
	if n.kind != isObject {
		p.refuse(n.at, badCondition, "a condition must be an object, not %s", n.describe())
		return nil
	}
	for _, m := range n.members {
		c, op := p.operator(&m.name)
		if op == nil {
			continue
		}
		if m.value.kind != isObject || len(m.value.members) == 0 {
			p.refuse(m.value.at, badCondition, `%s needs an object of keys and values, such as {"qcs:ip": "10.1.2.3"}`, op.name)
			continue
		}
		for _, of := range m.value.members {
			c := c
			if p.compare(&c, op, &of) {
				all = append(all, c)
			}
		}
	}
	return all
}

// operator parses the name of an operator, with its optional prefix (for_any_value:, for_all_value:) and suffix (_if_exist).
func (p *parser) operator(n *node) (c condition, found *operator) {
	name, any := strings.CutPrefix(n.text, "for_any_value:")
	name, every := strings.CutPrefix(name, "for_all_value:")
	name, c.absent = strings.CutSuffix(strings.TrimSpace(name), "_if_exist")
	names := make([]string, len(operators))
	for i := range operators {
		names[i] = operators[i].name
		if name == names[i] {
			found = &operators[i]
		}
	}
	if found == nil {
		p.refuse(n.at, badOperator, "there is no operator %s%s", quote(n.text), nearest.Hint(name, names))
		return c, nil
	}
	c.not = found.not
	c.all = every || found.not && !any
	return c, found
}

func (p *parser) compare(c *condition, op *operator, m *member) bool {
	names := make([]string, len(conditionKeys))
	for i := range conditionKeys {
		names[i] = conditionKeys[i].name
	}
	c.key = slices.Index(names, m.name.text)
	if c.key < 0 {
		p.refuse(m.name.at, badCondition, "requests to queues and topics have no condition key %s%s", quote(m.name.text), nearest.Hint(m.name.text, names))
		return false
	}
	c.text = op.name + " " + m.name.text
	if valueType := conditionKeys[c.key].valueType; op.name != "null_equal" && op.valueType != valueType {
		p.refuse(m.name.at, badOperator, "%s cannot compare %s; use %s_equal or another operator that begins with %s_", op.name, m.name.text, valueType, valueType)
		return false
	}
	values := m.value.items
	if m.value.kind != isList {
		values = []node{m.value}
	}
	if len(values) == 0 {
		p.refuse(m.value.at, badCondition, "the list of values is empty")
		return false
	}
	for _, v := range values {
		if op.name == "null_equal" {
			c.null, c.absent = true, v.text == "true"
			if !c.absent && v.text != "false" || len(values) > 1 {
				p.refuse(v.at, badCondition, "null_equal takes true (the request lacks the key) or false (the request has the key)")
				return false
			}
			continue
		}
		if v.kind != isText {
			p.refuse(v.at, badCondition, "the condition's value must be a string, not %s", v.describe())
			return false
		}
		t, err := op.test(v.text)
		if err != nil {
			p.refuse(v.at, badCondition, "%s", err)
			return false
		}
		c.tests = append(c.tests, t)
	}
	return true
}
