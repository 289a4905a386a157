package filterpolicy

import (
	"strings"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
)

// stringCondition parses the operand of an operator for which isStringOperator is true.
func (b *testBuilder) stringCondition(operator string, operand *value) (condition, error) {
	// prefix and suffix also take {"equals-ignore-case": TEXT}.
	ignoreCase := (operator == opPrefix || operator == opSuffix) && operand.kind == kindObject &&
		len(operand.items) == 1 && operand.items[0].key == opIgnoreCase
	if ignoreCase {
		operand = &operand.items[0]
	}
	if operand.kind != kindString {
		return nil, invalidf("%s takes a string", operator)
	}
	want := operand.text
	length := utf8.RuneCountInString(want)
	var matches func(text string) bool
	switch {
	case operator == opWildcard:
		parts, err := b.wildcard(want)
		if err != nil {
			return nil, err
		}
		b.steps += stepsToCompare(want, false)
		return func(v *value, budget *Budget) bool { return v.kind == kindString && parts.match(v, budget) }, nil
	case operator == opIgnoreCase:
		matches = func(text string) bool { return api.StableEqualFold(text, want) }
	case operator == opPrefix && ignoreCase:
		matches = func(text string) bool { return api.StableEqualFold(firstRunes(text, length), want) }
	case operator == opSuffix && ignoreCase:
		matches = func(text string) bool { return api.StableEqualFold(lastRunes(text, length), want) }
	case operator == opPrefix:
		matches = func(text string) bool { return strings.HasPrefix(text, want) }
	default:
		matches = func(text string) bool { return strings.HasSuffix(text, want) }
	}
	b.steps += stepsToCompare(want, ignoreCase || operator == opIgnoreCase)
	return func(v *value, _ *Budget) bool { return v.kind == kindString && matches(v.text) }, nil
}

// stepsToCompare returns the cost of comparing want with a text of any length.
func stepsToCompare(want string, ignoreCase bool) int {
	switch {
	case !ignoreCase:
		return 1 + len(want)/bytesPerStep
	case utf8.RuneCountInString(want) == len(want):
		return 1 + 3*len(want) // the text may have other forms of ASCII letters, such as the Kelvin sign
	}
	return 8 * len(want) // the case of each character is looked up in tables
}

func firstRunes(text string, n int) string {
	for offset := range text {
		if n == 0 {
			return text[:offset]
		}
		n--
	}
	return text
}

func lastRunes(text string, n int) string {
	start := len(text)
	for ; n > 0 && start > 0; n-- {
		_, size := utf8.DecodeLastRuneInString(text[:start])
		start -= size
	}
	return text[start:]
}

// wildcardPattern has the literal parts of a pattern. There is a star between each two.
type wildcardPattern []string

// wildcard parses a pattern and counts its points. Positions in errors start at 1.
func (b *testBuilder) wildcard(pattern string) (parts wildcardPattern, err error) {
	var part []byte
	for i := 0; i < len(pattern); i++ {
		switch rest := pattern[i:]; {
		case strings.HasPrefix(rest, "**"):
			return nil, invalidf("a wildcard pattern has two stars in a row at byte %d; remove one", i+1)
		case rest[0] == '*' && len(parts) == maxStars && !b.forEvents:
			return nil, invalid("a wildcard pattern has more than 3 stars")
		case rest[0] == '*':
			parts = append(parts, string(part))
			part = nil
		case strings.HasPrefix(rest, `\*`) || strings.HasPrefix(rest, `\\`):
			part = append(part, rest[1])
			i++
		case rest[0] == '\\':
			return nil, invalidf("the backslash at byte %d of a wildcard pattern must precede a star or another backslash", i+1)
		default:
			part = append(part, rest[0])
		}
	}
	b.wildcards++
	if stars := len(parts); stars > 1 {
		b.score(3 * stars)
	} else {
		b.score(1)
	}
	return append(parts, string(part)), nil
}

// match takes the earliest occurrence of each inner part. That leaves the most text for the following parts, so it never backtracks.
func (parts wildcardPattern) match(v *value, budget *Budget) bool {
	if len(parts) == 1 {
		return v.text == parts[0]
	}
	text, ok := strings.CutPrefix(v.text, parts[0])
	if !ok {
		return false
	}
	for _, part := range parts[1 : len(parts)-1] {
		at := budget.search(v, text, part)
		if at < 0 {
			return false
		}
		text = text[at+len(part):]
	}
	return strings.HasSuffix(text, parts[len(parts)-1])
}
