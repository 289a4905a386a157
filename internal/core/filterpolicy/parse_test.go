package filterpolicy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// repeat joins n items that format makes from their numbers.
func repeat(format string, n int) string {
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(items, ",")
}

func array(n int) string { return "[" + repeat("%d", n) + "]" }

func nested(depth int, inner string) string {
	return strings.Repeat(`{"a":`, depth) + inner + strings.Repeat("}", depth)
}

func requireRefused(t *testing.T, p api.FilterPolicy, reason string) {
	t.Helper()
	_, err := Parse(p)
	require.EqualError(t, err, api.ErrFilterPolicy("%s", reason).Error(), shorten(p.Text))
}

func TestMalformedConditionsAreRefused(t *testing.T) {
	for text, reason := range map[string]string{
		`["x"]`:                                   "an array of conditions contains another array; write its values in the outer array",
		`{}`:                                      "a condition is an empty object; give it an operator such as prefix",
		`{"regex":"x"}`:                           "there is no operator regex; use prefix, suffix, equals-ignore-case, wildcard, anything-but, numeric, cidr or exists",
		`{"prefix":"a","suffix":"b"}`:             "a condition has several operators; write each as its own object in the array",
		`{"suffix":100}`:                          "suffix takes a string",
		`{"prefix":["a"]}`:                        "prefix takes a string",
		`{"prefix":{"suffix":"a"}}`:               "prefix takes a string",
		`{"equals-ignore-case":null}`:             "equals-ignore-case takes a string",
		`{"exists":null}`:                         "exists takes true or false, without quotes",
		`{"exists":"false"}`:                      "exists takes true or false, without quotes",
		`{"wildcard":"a**b"}`:                     "a wildcard pattern has two stars in a row at byte 2; remove one",
		`{"wildcard":"a\\b"}`:                     "the backslash at byte 2 of a wildcard pattern must precede a star or another backslash",
		`{"wildcard":"*a*b*c*"}`:                  "a wildcard pattern has more than 3 stars",
		`{"cidr":["x"]}`:                          "cidr takes a string",
		`{"cidr":"10.0.0.0"}`:                     "cidr takes an address, one slash and a prefix length, such as 10.0.0.0/24",
		`{"cidr":"10.0.0.0/x"}`:                   "the prefix length of cidr is not a whole number",
		`{"cidr":"10.0.0.0/33"}`:                  "the prefix length of cidr must be from 0 to 32",
		`{"cidr":"10.x/8"}`:                       "cidr begins with 10.x, which is not an IPv4 or IPv6 address",
		`{"numeric":1}`:                           "numeric takes an array of an operator and a number",
		`{"numeric":[]}`:                          "numeric has an empty array; give it an operator and a number",
		`{"numeric":[1,"<"]}`:                     "numeric begins with 1; write the operator first",
		`{"numeric":["!=",1]}`:                    "numeric has no operator !=; use =, <, <=, > or >=",
		`{"numeric":["=","1"]}`:                   "the operator = needs a number after it, without quotes",
		`{"numeric":[">="]}`:                      "the operator >= needs a number after it, without quotes",
		`{"numeric":["<",9,">",1]}`:               "only a lower bound can be followed by a second comparison; begin the range with > or >=",
		`{"numeric":[">",1,2]}`:                   "a range has 2 after its lower bound; write < or <= there",
		`{"numeric":[">",1,">",2]}`:               "the upper bound of a range has the operator >; use < or <=",
		`{"numeric":[">",1,"<="]}`:                "the operator <= needs a number after it, without quotes",
		`{"numeric":[">=",1,"<=",1]}`:             "the lower bound of a range is not below its upper bound; for one value, use =",
		`{"numeric":[">",1,"<",2,"<",3]}`:         "a range continues after its upper bound; write further ranges as separate conditions",
		`{"numeric":[">",1e999]}`:                 "the number 1e999 is too large for an exact comparison; keep it below 2^53, or use a string",
		`9007199254740993`:                        "the number 9007199254740993 is too large for an exact comparison; keep it below 2^53, or use a string",
		`{"anything-but":[9007199254740993]}`:     "the number 9007199254740993 is too large for an exact comparison; keep it below 2^53, or use a string",
		`{"anything-but":[]}`:                     "an array is empty; give it a value, or remove its key",
		`{"anything-but":{"prefix":[]}}`:          "an array is empty; give it a value, or remove its key",
		`{"anything-but":null}`:                   string(errAnythingBut),
		`{"anything-but":{"prefix":false}}`:       string(errAnythingBut),
		`{"anything-but":[["a"]]}`:                "the array of anything-but may contain only strings and numbers",
		`{"anything-but":{}}`:                     "anything-but has an empty object; give it an operator such as prefix",
		`{"anything-but":{"exists":false}}`:       "anything-but cannot negate exists; use prefix, suffix, equals-ignore-case or wildcard",
		`{"anything-but":{"wildcard":"**"}}`:      "a wildcard pattern has two stars in a row at byte 1; remove one",
		`{"anything-but":{"prefix":"a","x":"b"}}`: "a condition has several operators; write each as its own object in the array",
	} {
		requireRefused(t, api.FilterPolicy{Text: `{"k":[` + text + `]}`}, reason)
	}
}

func TestMalformedPoliciesAreRefused(t *testing.T) {
	for text, reason := range map[string]string{
		`{"a":`:                    "the text cannot be read as JSON: unexpected end of JSON input",
		"{\"a\":[\"\xff\"]}":       "the text is not UTF-8",
		nested(1001, "1"):          "the text cannot be read as JSON: arrays and objects are nested more than 1000 levels deep",
		`["a"]`:                    "the policy must be a JSON object",
		`{"a":"x"}`:                `"a" has a single value; put it into an array`,
		`{"a":{"suffix":"x"}}`:     `"suffix" has a single value; put it into an array`,
		`{"a":[]}`:                 "an array is empty; give it a value, or remove its key",
		`{"a":{}}`:                 "an inner object is empty; give it a key, or remove it",
		`{"$or":[{"a":[1]},{}]}`:   "an inner object is empty; give it a key, or remove it",
		`{"$or":[{"a":[1]}]}`:      "there is no operator a; use prefix, suffix, equals-ignore-case, wildcard, anything-but, numeric, cidr or exists",
		`{"a":{"b":[1]}}`:          "attributes cannot be nested; remove the inner object, or apply the policy to the body (scope MessageBody)",
		`{"z":[],"a":1,"b":[[1]]}`: "an array is empty; give it a value, or remove its key", // the first mistake is reported
	} {
		requireRefused(t, api.FilterPolicy{Text: text}, reason)
	}
}

func TestLimitsAreExact(t *testing.T) {
	const wildcards = "the wildcard patterns cost more than 100 points; use fewer patterns or fewer stars"
	for name, row := range map[string]struct {
		policy func(n int) string
		limit  int
		reason invalid
	}{
		"bytes": {
			func(n int) string { return `{"a":["` + strings.Repeat("x", n-10) + `"]}` }, 256 << 10, "the text exceeds the limit of 262144 bytes",
		},
		"keys": {func(n int) string { return "{" + repeat(`"k%d":[1]`, n) + "}" }, 5, errTooManyKeys},
		"keys of an alternative": {
			func(n int) string { return `{"a":[1],"$or":[{"b":[1]},{` + repeat(`"k%d":[1]`, n) + `}]}` }, 4, errTooManyKeys,
		},
		"values":   {func(n int) string { return `{"a":` + array(n) + `}` }, 150, errTooComplex},
		"product":  {func(n int) string { return `{"a":[1,2,3],"b":` + array(n) + `}` }, 50, errTooComplex},
		"depth":    {func(n int) string { return nested(n, "[1]") }, 150, errTooComplex},
		"periods":  {func(n int) string { return `{"a` + strings.Repeat(".a", n-1) + `":[1]}` }, 150, errTooComplex},
		"nested":   {func(n int) string { return `{"a":{"b":{"c":` + array(n) + `}},"d":{"e":[1]}}` }, 25, errTooComplex},
		"branches": {func(n int) string { return `{"a":[1,2],"$or":[` + repeat(`{"k%d":[1]}`, n) + `]}` }, 75, errTooComplex},
		"excluded prefixes": {
			func(n int) string { return `{"a":[{"anything-but":{"prefix":[` + repeat(`"%d"`, n) + `]}}]}` }, 150, errTooComplex,
		},
		"patterns with a star":    {func(n int) string { return `{"a":[` + repeat(`{"wildcard":"%d*"}`, n) + `]}` }, 10, wildcards},
		"patterns with two stars": {func(n int) string { return `{"a":[` + repeat(`{"wildcard":"*%d*"}`, n) + `]}` }, 4, wildcards},
		"patterns of all keys":    {func(n int) string { return `{"$or":[` + repeat(`{"a":[{"wildcard":"%d*"}]}`, n) + `]}` }, 100, wildcards},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Parse(api.FilterPolicy{Text: row.policy(row.limit), OnBody: true})
			require.Nil(t, err)
			requireRefused(t, api.FilterPolicy{Text: row.policy(row.limit + 1), OnBody: true}, string(row.reason))
		})
	}
}

// Multiplying this policy out would give 2 to the power of 4,000 alternatives.
func TestLimitIsCheckedBeforeAlternativesAreMultiplied(t *testing.T) {
	text := `{"a":{` + repeat(`"k%d":{"$or":[{"a":[1]},{"b":[1]}]}`, 4000) + `}}`
	requireRefused(t, api.FilterPolicy{Text: text, OnBody: true}, string(errTooComplex))
}
