package filterpolicy

// evaluation is the state of applying one policy to one message.
type evaluation struct {
	budget      *Budget
	tree        *tree
	alternative int
	comparisons int    // does not depend on what the Message or the evaluation has cached
	failed      testAt // the last test that failed

	// remembered has the outcomes of costly tests, so that a test outside a $or does not run again for each branch.
	remembered map[testAt]outcome
}

// testAt is a test applied to a node, which is nil if the message does not have the path.
type testAt struct {
	test *packedTest
	node *node
}

type outcome struct {
	passed      bool
	comparisons int
}

// minRememberedSteps is the cost of a test from which remembering its outcome is clearly cheaper than repeating it.
const minRememberedSteps = 256

// spend counts comparisons and steps. It returns false if the evaluation must stop.
func (e *evaluation) spend(comparisons int, steps int64) bool {
	e.comparisons += comparisons
	return e.budget.spend(steps) && e.comparisons <= maxComparisons
}

func (e *evaluation) stopped() bool { return !e.spend(0, 0) }

// matchAny tries the alternatives in order. onMismatch, unless it is nil, gets the reason for each that does not match.
func (e *evaluation) matchAny(p *Policy, root *node, onMismatch func(testAt)) bool {
	e.tree = &p.tree
	for e.alternative = range p.alternatives {
		if e.match(rootRule, root) {
			return true
		}
		if e.stopped() {
			return false
		}
		if onMismatch != nil {
			onMismatch(e.failed)
		}
	}
	return false
}

// match applies a rule to a node, which is nil if the message does not have the path.
func (e *evaluation) match(r int32, n *node) bool {
	tests := e.tree.testsOf(r)
	e.spend(0, int64(len(tests)/skipsPerStep))
	for i := range tests {
		t := &tests[i]
		if e.tree.sets[t.set].has(e.alternative) && !e.passes(testAt{t, n}) {
			e.failed = testAt{t, n}
			return false
		}
	}
	if len(e.tree.edgesOf(r)) == 0 {
		return true
	}
	if n == nil || len(n.elements) == 0 {
		return e.matchChildren(r, n)
	}
	for _, element := range n.elements {
		if e.matchChildren(r, element) {
			return true
		}
		if e.stopped() {
			return false
		}
	}
	return len(n.fields) > 0 && e.matchChildren(r, n)
}

// matchChildren is true, without any comparison, if the alternative has no children below r.
func (e *evaluation) matchChildren(r int32, n *node) bool {
	edges := e.tree.edgesOf(r)
	e.spend(0, int64(len(edges)/skipsPerStep))
	for _, edge := range edges {
		if !e.tree.sets[edge.set].has(e.alternative) {
			continue
		}
		name := e.tree.textOf(e.tree.rules[edge.to].name)
		if !e.spend(1, stepsPerLookup) || !e.match(edge.to, n.child(name, e.budget)) {
			return false
		}
	}
	return true
}

func (e *evaluation) passes(at testAt) bool {
	if at.node == nil {
		return at.test.ifAbsent
	}
	if known, found := e.remembered[at]; found {
		return e.spend(known.comparisons, stepsPerLookup) && known.passed
	}
	comparisons, steps := e.comparisons, e.budget.steps
	passed := e.compare(at.test, at.node.scalars)
	if e.budget.steps-steps >= minRememberedSteps {
		if e.remembered == nil {
			e.remembered = make(map[testAt]outcome)
		}
		e.remembered[at] = outcome{passed, e.comparisons - comparisons}
	}
	return passed
}

func (e *evaluation) compare(t *packedTest, values []*value) bool {
	present := false
	steps := stepsPerTest + int64(t.comparisons) + int64(t.steps)
	conditions := e.tree.conditionsOf(t)
	for _, v := range values {
		if !e.spend(int(t.comparisons), steps) || (v.isUnconverted() && !v.convertNumbers(e.budget)) {
			return false
		}
		for _, satisfies := range conditions {
			if satisfies(v, e.budget) {
				return true
			}
		}
		present = present || !v.isNull()
	}
	return t.ifAbsent && !present
}
