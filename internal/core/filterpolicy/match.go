package filterpolicy

import (
	"fmt"
	"slices"
	"strings"
)

// maxComparisons limits the comparisons of a value with a condition, and the lookups of a key, for one policy and one message. Only a
// message with very long arrays can reach the limit. It then does not match, so the way of counting is a replicated rule.
const maxComparisons = 1_000_000

var errComparisons = fmt.Errorf("the arrays of the message are too long: the policy needs more than %d comparisons", maxComparisons)

// Policy is a parsed filter policy. It is immutable.
type Policy struct {
	onBody       bool
	alternatives int // one must match; 0: the policy matches every message
	tree
}

// Match reports whether the policy accepts the message.
func (p *Policy) Match(m *Message) bool {
	if p.alternatives == 0 {
		return true
	}
	root, err := p.root(m)
	if err != nil {
		return false
	}
	e := evaluation{budget: m.budget}
	matches := e.matchAny(p, root, nil)
	if p.onBody && e.comparisons > maxComparisons {
		m.budget.body = errComparisons
	}
	return matches
}

// Explain returns the reason why the policy does not accept the message, or "" if it does.
func (p *Policy) Explain(m *Message) string {
	reason := p.explain(m)
	if m.budget.exhausted() {
		return m.budget.Err().Text
	}
	return reason
}

func (p *Policy) explain(m *Message) string {
	if p.alternatives == 0 {
		return ""
	}
	root, err := p.root(m)
	if err != nil {
		return err.Error()
	}
	e := evaluation{budget: m.budget}
	var reasons []string
	described := make(map[testAt]bool)
	matches := e.matchAny(p, root, func(failed testAt) {
		if described[failed] {
			return
		}
		described[failed] = true
		if reason := p.describe(failed.test, failed.node); !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	})
	switch {
	case matches:
		return ""
	case e.comparisons > maxComparisons:
		return errComparisons.Error()
	case len(reasons) == 1:
		return reasons[0]
	}
	return "no alternative of $or matches: " + joinFirst(reasons, len(reasons), "; ")
}

func (p *Policy) root(m *Message) (*node, error) {
	if p.onBody {
		return m.bodyNode()
	}
	return m.attributeNode(), nil
}

func (p *Policy) describe(t *packedTest, n *node) string {
	noun := "attribute"
	if p.onBody {
		noun = "key"
	}
	found := "is missing"
	switch {
	case n != nil && len(n.scalars) > 0:
		values := make([]string, min(len(n.scalars), shownItems))
		for i := range values {
			values[i] = n.scalars[i].String()
		}
		found = "is " + joinFirst(values, len(n.scalars), ", ")
	case n != nil:
		found = "has only objects or an empty array"
	}
	wanted := shorten(strings.Join(strings.Fields(p.textOf(t.source)), " "))
	var path []string
	for r := t.rule; r != rootRule; r = p.rules[r].parent {
		path = append(path, shorten(p.textOf(p.rules[r].name)))
	}
	slices.Reverse(path)
	return fmt.Sprintf("%s %q %s, but the policy requires %s", noun, shorten(strings.Join(path, ".")), found, wanted)
}

// shownItems is how many items of a list a reason shows.
const shownItems = 5

// joinFirst joins the first items of a list that has total items, and counts the others.
func joinFirst(items []string, total int, separator string) string {
	if total <= shownItems {
		return strings.Join(items, separator)
	}
	return fmt.Sprintf("%s%sand %d more", strings.Join(items[:shownItems], separator), separator, total-shownItems)
}
