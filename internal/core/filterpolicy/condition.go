package filterpolicy

import (
	"cmp"
	"math"
	"math/bits"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// condition reports whether a string, a number or a keyword of a message satisfies an element of an array in the policy. It
// charges the budget only for work that depends on the value; the rest is in test.steps.
type condition func(*value, *Budget) bool

// The operators.
const (
	opPrefix      = "prefix"
	opSuffix      = "suffix"
	opIgnoreCase  = "equals-ignore-case"
	opWildcard    = "wildcard"
	opAnythingBut = "anything-but"
	opNumeric     = "numeric"
	opCIDR        = "cidr"
	opExists      = "exists"
)

func isStringOperator(key string) bool {
	return key == opPrefix || key == opSuffix || key == opIgnoreCase || key == opWildcard
}

func isOperator(key string) bool {
	return isStringOperator(key) || key == opAnythingBut || key == opNumeric || key == opCIDR || key == opExists
}

const (
	errOneKey      invalid = "a condition has several operators; write each as its own object in the array"
	errAnythingBut invalid = "anything-but takes a string, a number, an array of these, or an operator with strings"
)

// testBuilder parses the conditions of one key.
type testBuilder struct {
	test
	budget    *Budget
	forEvents bool // see ParseEventPattern
	wildcards int  // the number of wildcard patterns
	scored    int  // the number of patterns that have points: wildcard and anything-but
	points    int  // the sum of their points
}

func (b *testBuilder) add(v *value) error {
	switch {
	case v.kind == kindArray:
		return invalid("an array of conditions contains another array; write its values in the outer array")
	case v.kind != kindObject:
		b.steps += len(v.text) / bytesPerStep
		b.conditions = append(b.conditions, equalTo(v))
		return checkNumber(v)
	case len(v.items) == 0:
		return invalid("a condition is an empty object; give it an operator such as prefix")
	case len(v.items) > 1:
		return errOneKey
	}
	operand := &v.items[0]
	if operand.key == opExists && operand.kind == kindKeyword && operand.text == "false" {
		b.ifAbsent = true
		return nil
	}
	c, err := b.operator(operand)
	b.conditions = append(b.conditions, c)
	return err
}

func (b *testBuilder) operator(operand *value) (condition, error) {
	switch operand.key {
	case opPrefix, opSuffix, opIgnoreCase, opWildcard:
		return b.stringCondition(operand.key, operand)
	case opAnythingBut:
		return b.anythingBut(operand)
	case opNumeric:
		return numeric(operand)
	case opCIDR:
		b.steps += stepsPerAddress
		return cidr(operand)
	case opExists:
		if operand.kind != kindKeyword || operand.isNull() {
			return nil, invalid("exists takes true or false, without quotes")
		}
		if b.forEvents {
			return func(*value, *Budget) bool { return true }, nil
		}
		return func(v *value, _ *Budget) bool { return !v.isNull() }, nil
	}
	return nil, invalidf("there is no operator %s; use prefix, suffix, equals-ignore-case, wildcard, anything-but, numeric, cidr or exists", shorten(operand.key))
}

// equalTo returns the condition for a string, a number or a keyword. Each function captures as little as it can, because it is kept.
func equalTo(want *value) condition {
	number, text := want.number, want.text
	switch want.kind {
	case kindNumber:
		return func(v *value, _ *Budget) bool { return v.kind == kindNumber && v.number == number }
	case kindString:
		return func(v *value, _ *Budget) bool { return v.kind == kindString && v.text == text }
	}
	return func(v *value, _ *Budget) bool { return v.kind == kindKeyword && v.text == text }
}

// checkNumber refuses a number that is too large to be compared exactly. Such a number, for example a 64-bit id, would also match
// its neighbours.
func checkNumber(v *value) error {
	if v.kind == kindNumber && math.Abs(v.number) >= 1<<53 {
		return invalidf("the number %s is too large for an exact comparison; keep it below 2^53, or use a string", v)
	}
	return nil
}

func (b *testBuilder) anythingBut(operand *value) (condition, error) {
	if operand.kind == kindObject {
		return b.anythingButPattern(operand)
	}
	b.score(1)
	list := listOf(operand)
	if len(list) == 0 {
		return nil, errEmptyArray
	}
	if !b.budget.spend(stepsPerExcluded * int64(len(list))) {
		return nil, errExhausted
	}
	var numbers []float64
	var texts []string
	longest := 0
	for i := range list {
		v := &list[i]
		if v.kind != kindString && v.kind != kindNumber {
			if operand.kind == kindArray {
				return nil, invalid("the array of anything-but may contain only strings and numbers")
			}
			return nil, errAnythingBut
		}
		if err := checkNumber(v); err != nil {
			return nil, err
		}
		if v.kind == kindNumber {
			numbers = append(numbers, v.number)
		} else {
			texts, longest = append(texts, v.text), max(longest, len(v.text))
		}
	}
	b.steps += stepsPerLookup + bits.Len(uint(len(list)))*(2+longest/bytesPerStep)
	return noneOf(sortedSet(numbers), sortedSet(texts)), nil
}

func sortedSet[T cmp.Ordered](list []T) []T {
	slices.Sort(list)
	return trimmed(slices.Compact(list))
}

// noneOf searches sorted lists. A map would take several times their memory.
func noneOf(numbers []float64, texts []string) condition {
	return func(v *value, _ *Budget) bool {
		found := false
		switch v.kind {
		case kindNumber:
			_, found = slices.BinarySearch(numbers, v.number)
		case kindString:
			_, found = slices.BinarySearch(texts, v.text)
		}
		return !found
	}
}

func (b *testBuilder) anythingButPattern(object *value) (condition, error) {
	switch {
	case len(object.items) == 0:
		return nil, invalid("anything-but has an empty object; give it an operator such as prefix")
	case len(object.items) > 1:
		return nil, errOneKey
	}
	operand := &object.items[0]
	list := listOf(operand)
	switch {
	case !isStringOperator(operand.key):
		return nil, invalidf("anything-but cannot negate %s; use prefix, suffix, equals-ignore-case or wildcard", shorten(operand.key))
	case len(list) == 0:
		return nil, errEmptyArray
	case operand.key != opWildcard:
		b.score(1)
	}
	// Unlike exact values, patterns are tried one by one, so each counts as a value of the array.
	b.comparisons += len(list) - 1
	if b.comparisons > maxValues(b.forEvents) {
		return nil, errTooComplex
	}
	excluded := make([]condition, len(list))
	for i := range list {
		if list[i].kind != kindString {
			return nil, errAnythingBut
		}
		c, err := b.stringCondition(operand.key, &list[i])
		if err != nil {
			return nil, err
		}
		excluded[i] = c
	}
	return func(v *value, budget *Budget) bool {
		return !slices.ContainsFunc(excluded, func(c condition) bool { return c(v, budget) })
	}, nil
}

// listOf returns the elements of an array, or any other value as a list of one.
func listOf(v *value) []value {
	if v.kind == kindArray {
		return v.items
	}
	return []value{*v}
}

func (b *testBuilder) score(points int) {
	b.scored++
	b.points += points
}

// numeric parses [OPERATOR, NUMBER], or a lower bound followed by an upper bound.
func numeric(operand *value) (condition, error) {
	terms := operand.items
	switch {
	case operand.kind != kindArray:
		return nil, invalid("numeric takes an array of an operator and a number")
	case len(terms) == 0:
		return nil, invalid("numeric has an empty array; give it an operator and a number")
	case terms[0].kind != kindString:
		return nil, invalidf("numeric begins with %s; write the operator first", &terms[0])
	case !slices.Contains([]string{"=", "<", "<=", ">", ">="}, terms[0].text):
		return nil, invalidf("numeric has no operator %s; use =, <, <=, > or >=", shorten(terms[0].text))
	}
	first, err := comparison(terms)
	switch {
	case err != nil || len(terms) == 2:
		return first, err
	case terms[0].text[0] != '>':
		return nil, invalid("only a lower bound can be followed by a second comparison; begin the range with > or >=")
	case terms[2].kind != kindString:
		return nil, invalidf("a range has %s after its lower bound; write < or <= there", &terms[2])
	case terms[2].text != "<" && terms[2].text != "<=":
		return nil, invalidf("the upper bound of a range has the operator %s; use < or <=", shorten(terms[2].text))
	}
	second, err := comparison(terms[2:])
	switch {
	case err != nil:
		return nil, err
	case terms[1].number >= terms[3].number:
		return nil, invalid("the lower bound of a range is not below its upper bound; for one value, use =")
	case len(terms) > 4:
		return nil, invalid("a range continues after its upper bound; write further ranges as separate conditions")
	}
	return func(v *value, budget *Budget) bool { return first(v, budget) && second(v, budget) }, nil
}

// comparison parses the first two terms. The first is known to be a valid operator.
func comparison(terms []value) (condition, error) {
	operator := terms[0].text
	if len(terms) < 2 || terms[1].kind != kindNumber {
		return nil, invalidf("the operator %s needs a number after it, without quotes", operator)
	}
	bound := terms[1].number
	below, equal, above := operator[0] == '<', strings.HasSuffix(operator, "="), operator[0] == '>'
	return func(v *value, _ *Budget) bool {
		return v.kind == kindNumber && (below && v.number < bound || equal && v.number == bound || above && v.number > bound)
	}, checkNumber(&terms[1])
}

// maxAddressLength is the length of the longest text of an IPv6 address.
const maxAddressLength = len("0000:0000:0000:0000:0000:ffff:255.255.255.255")

func cidr(operand *value) (condition, error) {
	if operand.kind != kindString {
		return nil, invalid("cidr takes a string")
	}
	if strings.Count(operand.text, "/") != 1 {
		return nil, invalid("cidr takes an address, one slash and a prefix length, such as 10.0.0.0/24")
	}
	addressText, bitsText, _ := strings.Cut(operand.text, "/")
	length, err := strconv.Atoi(bitsText)
	if err != nil {
		return nil, invalid("the prefix length of cidr is not a whole number")
	}
	address, err := netip.ParseAddr(addressText)
	if err != nil || address.Zone() != "" {
		return nil, invalidf("cidr begins with %s, which is not an IPv4 or IPv6 address", shorten(addressText))
	}
	network, err := address.Prefix(length)
	if err != nil {
		return nil, invalidf("the prefix length of cidr must be from 0 to %d", address.BitLen())
	}
	return func(v *value, _ *Budget) bool {
		if v.kind != kindString || len(v.text) > maxAddressLength {
			return false
		}
		address, err := netip.ParseAddr(v.text)
		return err == nil && network.Contains(address)
	}, nil
}
