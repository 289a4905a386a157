package filterpolicy

// An alternative is one way to choose a branch of every $or. A policy has up to 150, which share most of their tests. So all
// alternatives use one tree of keys, whose size is linear in the policy's text. Each test and each edge says to which alternatives it
// belongs:
//
//	{"a": [1], "$or": [{"b": [2]}, {"a": [3]}]}        root ─┬─ {0, 1} ─► a: [1] in {0, 1}, [3] in {1}
//	                                                         └─ {0} ────► b: [2] in {0}

// alternativeSet has one bit for each alternative.
type alternativeSet [(maxCombinations + 63) / 64]uint64

func (s *alternativeSet) add(i int)      { s[i>>6] |= 1 << (i & 63) }
func (s *alternativeSet) has(i int) bool { return s[i>>6]&(1<<(i&63)) != 0 }

func (s alternativeSet) with(t alternativeSet) alternativeSet {
	for i := range s {
		s[i] |= t[i]
	}
	return s
}

func (s alternativeSet) without(t alternativeSet) alternativeSet {
	for i := range s {
		s[i] &^= t[i]
	}
	return s
}

// rule has the requirements for one path of keys, while a policy is parsed. See tree for the form that is kept.
type rule struct {
	index  int32  // in parser.rules
	name   string // the last key of the path
	parent *rule  // nil at the root
	in     alternativeSet
	tests  []*test // all of the alternative must pass; there can be several if a key occurs both inside and outside a $or

	// edges lead to the children, which must all match the same object. A child may have several edges, but only one for each
	// alternative. Invariant: the edges of an alternative are in the order in which its tests first name the children. The number of
	// comparisons depends on that order.
	edges []edge
}

type edge struct {
	in alternativeSet
	to *rule
}

// test is a key of the policy with its array of conditions.
type test struct {
	in          alternativeSet
	rule        *rule
	source      string      // the JSON text of the array
	conditions  []condition // the test passes if any value of the message satisfies any condition
	comparisons int         // for each value
	steps       int         // for each value, beside one for each comparison, and beside searches
	ifAbsent    bool        // the array has {"exists": false}
}

// link adds a test to its rule, and the edges that lead there. Tests must be linked in the order of the policy's text.
func (t *test) link() {
	t.rule.tests = append(t.rule.tests, t)
	for r := t.rule; r.parent != nil; r = r.parent {
		added := t.in.without(r.in)
		if added == (alternativeSet{}) {
			return
		}
		r.in = r.in.with(added)
		if edges := r.parent.edges; len(edges) > 0 && edges[len(edges)-1].to == r {
			edges[len(edges)-1].in = edges[len(edges)-1].in.with(added)
		} else {
			r.parent.edges = append(edges, edge{added, r})
		}
	}
}

// countChildren returns the number of keys that an alternative has directly below r.
func (r *rule) countChildren(alternative int) (n int) {
	for i := range r.edges {
		if r.edges[i].in.has(alternative) {
			n++
		}
	}
	return n
}

// formula is a part of a policy that is being parsed: a test, the members of an object, or the branches of a $or.
type formula struct {
	test     *test
	members  []formula
	branches []formula

	alternatives int
	combinations int // the sum, over the alternatives, of the product of length and depth over the arrays of their tests
}

// mark adds an alternative of the policy to the tests of the formula's own i-th alternative. The branches of a later member vary first.
func (f *formula) mark(alternative, i int) {
	if f.test != nil {
		f.test.in.add(alternative)
	}
	for k := len(f.members) - 1; k >= 0; k-- {
		member := &f.members[k]
		member.mark(alternative, i%member.alternatives)
		i /= member.alternatives
	}
	for k := range f.branches {
		branch := &f.branches[k]
		if i < branch.alternatives {
			branch.mark(alternative, i)
			return
		}
		i -= branch.alternatives
	}
}
