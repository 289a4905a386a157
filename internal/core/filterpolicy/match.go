package filterpolicy

import (
	"fmt"
	"slices"
	"strings"
)

// maxSteps limits the work for one policy and one message, because the state machine serves no other request meanwhile. A step is a
// comparison of a value with a condition, or the lookup of a key. Only a message with very long arrays can reach the limit. It then
// does not match.
const maxSteps = 1_000_000

// Policy is a parsed filter policy. It is immutable.
type Policy struct {
	onBody       bool
	alternatives []*rule // one must match; none: the policy matches every message
}

// rule has the requirements of one alternative for one path of keys.
type rule struct {
	name     string  // the last key of the path
	tests    []*test // all must pass; there can be several if a key occurs both inside and outside a $or
	children []*rule // all must match the same object
}

// test is a key of the policy with its array of conditions.
type test struct {
	path       []string
	source     string      // the JSON text of the array
	conditions []condition // the test passes if any value of the message satisfies any condition
	cost       int         // steps for each value
	ifAbsent   bool        // the array has {"exists": false}
}

// ReadsBody reports whether Match needs the body of the message.
func (p *Policy) ReadsBody() bool { return p.onBody && len(p.alternatives) > 0 }

// Match reports whether the policy accepts the message.
func (p *Policy) Match(m *Message) bool {
	if len(p.alternatives) == 0 {
		return true
	}
	root, err := p.root(m)
	if err != nil {
		return false
	}
	var e evaluation
	return slices.ContainsFunc(p.alternatives, func(r *rule) bool { return e.match(r, root) })
}

// Explain returns the reason why the policy does not accept the message, or "" if it does.
func (p *Policy) Explain(m *Message) string {
	if len(p.alternatives) == 0 {
		return ""
	}
	root, err := p.root(m)
	if err != nil {
		return err.Error()
	}
	var e evaluation
	var reasons []string
	for _, r := range p.alternatives {
		if e.match(r, root) {
			return ""
		}
		if e.steps > maxSteps {
			return fmt.Sprintf("the arrays of the message are too long: the policy needs more than %d comparisons", maxSteps)
		}
		if reason := p.describe(e.failed, e.failedAt); !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	if len(reasons) == 1 {
		return reasons[0]
	}
	return "no alternative of $or matches: " + joinFirst(reasons, "; ")
}

func (p *Policy) root(m *Message) (*node, error) {
	if p.onBody {
		return m.bodyNode()
	}
	return m.attributeNode(), nil
}

func (p *Policy) describe(t *test, n *node) string {
	noun := "attribute"
	if p.onBody {
		noun = "key"
	}
	found := "is missing"
	switch {
	case n != nil && len(n.scalars) > 0:
		values := make([]string, len(n.scalars))
		for i, v := range n.scalars {
			values[i] = v.String()
		}
		found = "is " + joinFirst(values, ", ")
	case n != nil:
		found = "has only objects or an empty array"
	}
	wanted := shorten(strings.Join(strings.Fields(t.source), " "))
	return fmt.Sprintf("%s %q %s, but the policy requires %s", noun, shorten(strings.Join(t.path, ".")), found, wanted)
}

// joinFirst joins the first items of a list, and counts the others.
func joinFirst(items []string, separator string) string {
	const shown = 5
	if len(items) <= shown {
		return strings.Join(items, separator)
	}
	return fmt.Sprintf("%s%sand %d more", strings.Join(items[:shown], separator), separator, len(items)-shown)
}

// evaluation is the state of applying one policy to one message.
type evaluation struct {
	steps    int   // does not depend on what the Message has cached
	failed   *test // the last test that failed
	failedAt *node
}

func (e *evaluation) spend(steps int) bool {
	e.steps += steps
	return e.steps <= maxSteps
}

// match applies a rule to a node, which is nil if the message does not have the path.
func (e *evaluation) match(r *rule, n *node) bool {
	for _, t := range r.tests {
		if !e.passes(t, n) {
			e.failed, e.failedAt = t, n
			return false
		}
	}
	if len(r.children) == 0 {
		return true
	}
	if n == nil || len(n.elements) == 0 {
		return e.matchChildren(r, n)
	}
	for _, element := range n.elements {
		if e.matchChildren(r, element) {
			return true
		}
		if e.steps > maxSteps {
			return false
		}
	}
	return len(n.fields) > 0 && e.matchChildren(r, n)
}

func (e *evaluation) matchChildren(r *rule, n *node) bool {
	for _, child := range r.children {
		if !e.spend(1) || !e.match(child, n.child(child.name)) {
			return false
		}
	}
	return true
}

func (e *evaluation) passes(t *test, n *node) bool {
	if n == nil {
		return t.ifAbsent
	}
	present := false
	for _, v := range n.scalars {
		if !e.spend(t.cost) {
			return false
		}
		for _, satisfies := range t.conditions {
			if satisfies(v) {
				return true
			}
		}
		present = present || !v.isNull()
	}
	return t.ifAbsent && !present
}
