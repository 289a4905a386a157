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
	errOneKey      invalid = "Only one key allowed in match expression"
	errAnythingBut invalid = "Value of anything-but must be an array or single string/number value."
)

// testBuilder parses the conditions of one key.
type testBuilder struct {
	test
	budget    *Budget
	wildcards int // the number of wildcard patterns
	scored    int // the number of patterns that have points: wildcard and anything-but
	points    int // the sum of their points
}

func (b *testBuilder) add(v *value) error {
	switch {
	case v.kind == kindArray:
		return invalid("Match value must be String, number, true, false, or null")
	case v.kind != kindObject:
		b.steps += len(v.text) / bytesPerStep
		b.conditions = append(b.conditions, equalTo(v))
		return checkNumber(v)
	case len(v.items) == 0:
		return invalid("Match expression name not found")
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
			return nil, invalid("exists match pattern must be either true or false.")
		}
		return func(v *value, _ *Budget) bool { return !v.isNull() }, nil
	}
	return nil, invalidf("Unrecognized match type %s", shorten(operand.key))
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
		return invalidf("Cannot compare number : %s", v)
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
				return nil, invalid("Inside anything but list, start|null|boolean is not supported.")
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
		return nil, invalid("Anything-But expression name not found")
	case len(object.items) > 1:
		return nil, errOneKey
	}
	operand := &object.items[0]
	list := listOf(operand)
	switch {
	case !isStringOperator(operand.key):
		return nil, invalidf("Unsupported anything-but pattern: %s", shorten(operand.key))
	case len(list) == 0:
		return nil, errEmptyArray
	case operand.key != opWildcard:
		b.score(1)
	}
	// Unlike exact values, patterns are tried one by one, so each counts as a value of the array.
	b.comparisons += len(list) - 1
	if b.comparisons > maxCombinations {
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
		return nil, invalid("Value of numeric must be an array.")
	case len(terms) == 0:
		return nil, invalid("Invalid member in numeric match: ]")
	case terms[0].kind != kindString:
		return nil, invalidf("Invalid member in numeric match: %s", &terms[0])
	case !slices.Contains([]string{"=", "<", "<=", ">", ">="}, terms[0].text):
		return nil, invalidf("Unrecognized numeric range operator: %s", shorten(terms[0].text))
	}
	first, err := comparison(terms)
	switch {
	case err != nil || len(terms) == 2:
		return first, err
	case terms[0].text[0] != '>':
		return nil, invalid("Too many elements in numeric expression")
	case terms[2].kind != kindString:
		return nil, invalidf("Bad value in numeric range: %s", &terms[2])
	case terms[2].text != "<" && terms[2].text != "<=":
		return nil, invalidf("Bad numeric range operator: %s", shorten(terms[2].text))
	}
	second, err := comparison(terms[2:])
	switch {
	case err != nil:
		return nil, err
	case terms[1].number >= terms[3].number:
		return nil, invalid("Bottom must be less than top")
	case len(terms) > 4:
		return nil, invalid("Too many terms in numeric range expression")
	}
	return func(v *value, budget *Budget) bool { return first(v, budget) && second(v, budget) }, nil
}

// comparison parses the first two terms. The first is known to be a valid operator.
func comparison(terms []value) (condition, error) {
	operator := terms[0].text
	if len(terms) < 2 || terms[1].kind != kindNumber {
		if operator == "=" {
			operator = "equals"
		}
		return nil, invalidf("Value of %s must be numeric", operator)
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
		return nil, invalid("prefix match pattern must be a string") // SNS names the wrong operator here
	}
	if strings.Count(operand.text, "/") != 1 {
		return nil, invalid("Malformed CIDR, one '/' required")
	}
	addressText, bitsText, _ := strings.Cut(operand.text, "/")
	length, err := strconv.Atoi(bitsText)
	if err != nil {
		return nil, invalid("Malformed CIDR, mask bits must be an integer")
	}
	address, err := netip.ParseAddr(addressText)
	if err != nil || address.Zone() != "" {
		return nil, invalidf("Nonstandard IP address: %s", shorten(addressText))
	}
	network, err := address.Prefix(length)
	if err != nil {
		return nil, invalidf("Malformed CIDR, mask bits must be from 0 to %d", address.BitLen())
	}
	return func(v *value, _ *Budget) bool {
		if v.kind != kindString || len(v.text) > maxAddressLength {
			return false
		}
		address, err := netip.ParseAddr(v.text)
		return err == nil && network.Contains(address)
	}, nil
}
