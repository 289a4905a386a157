package filterpolicy

import "strings"

// tree is the form in which a Policy keeps its rules. Every replica holds the policies of all its topics, and a few bytes of text can be
// a rule and a test. So the parser's nodes are packed into arrays, and refer to each other by index.
type tree struct {
	rules      []packedRule // the root is first; the last element only ends the ranges of the last rule
	edges      []packedEdge
	tests      []packedTest
	conditions []condition
	sets       []alternativeSet // distinct
	text       string           // the names of the rules and the sources of the tests
}

// rootRule is the index of the rule for the whole message.
const rootRule = 0

// substring is a part of tree.text.
type substring struct{ lo, hi int32 }

// packedRule is a rule. Its tests and edges end where those of the next rule begin.
type packedRule struct {
	name                 substring
	parent               int32
	firstTest, firstEdge int32
}

type packedEdge struct{ set, to int32 }

// packedTest is a test. Its counts do not exceed maxValues.
type packedTest struct {
	source                           substring
	set, rule, firstCondition, steps int32
	conditions, comparisons          uint16
	ifAbsent                         bool
}

func (t *tree) textOf(s substring) string { return t.text[s.lo:s.hi] }

func (t *tree) testsOf(r int32) []packedTest {
	return t.tests[t.rules[r].firstTest:t.rules[r+1].firstTest]
}

func (t *tree) edgesOf(r int32) []packedEdge {
	return t.edges[t.rules[r].firstEdge:t.rules[r+1].firstEdge]
}

func (t *tree) conditionsOf(of *packedTest) []condition {
	return t.conditions[of.firstCondition:][:of.conditions]
}

// pack converts linked rules, which are listed by their indexes.
func pack(rules []*rule) tree {
	var t tree
	var text strings.Builder
	addText := func(s string) substring {
		text.WriteString(s)
		return substring{int32(text.Len() - len(s)), int32(text.Len())}
	}
	sets := make(map[alternativeSet]int32)
	addSet := func(s alternativeSet) int32 {
		i, found := sets[s]
		if !found {
			i = int32(len(t.sets))
			sets[s], t.sets = i, append(t.sets, s)
		}
		return i
	}
	t.rules = make([]packedRule, len(rules)+1)
	for i, r := range rules {
		t.rules[i].name = addText(r.name)
		if r.parent != nil {
			t.rules[i].parent = r.parent.index
		}
		for _, e := range r.edges {
			t.edges = append(t.edges, packedEdge{addSet(e.in), e.to.index})
		}
		for _, one := range r.tests {
			t.tests = append(t.tests, packedTest{
				source: addText(one.source), set: addSet(one.in), rule: r.index, firstCondition: int32(len(t.conditions)), steps: int32(one.steps),
				conditions: uint16(len(one.conditions)), comparisons: uint16(one.comparisons), ifAbsent: one.ifAbsent,
			})
			t.conditions = append(t.conditions, one.conditions...)
		}
		t.rules[i+1].firstTest, t.rules[i+1].firstEdge = int32(len(t.tests)), int32(len(t.edges))
	}
	t.edges, t.tests, t.conditions, t.sets = trimmed(t.edges), trimmed(t.tests), trimmed(t.conditions), trimmed(t.sets)
	t.text = strings.Clone(text.String())
	return t
}

// trimmed returns a copy of list without spare capacity.
func trimmed[T any](list []T) []T { return append(make([]T, 0, len(list)), list...) }
