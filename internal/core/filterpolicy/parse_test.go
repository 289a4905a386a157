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
	require.Equal(t, api.ErrFilterPolicy(reason), err, shorten(p.Text))
}

func TestMalformedConditionsAreRefused(t *testing.T) {
	for text, reason := range map[string]string{
		`["x"]`:                                   "Match value must be String, number, true, false, or null",
		`{}`:                                      "Match expression name not found",
		`{"regex":"x"}`:                           "Unrecognized match type regex",
		`{"prefix":"a","suffix":"b"}`:             "Only one key allowed in match expression",
		`{"suffix":100}`:                          "suffix match pattern must be a string",
		`{"prefix":["a"]}`:                        "prefix match pattern must be a string",
		`{"prefix":{"suffix":"a"}}`:               "prefix match pattern must be a string",
		`{"equals-ignore-case":null}`:             "equals-ignore-case match pattern must be a string",
		`{"exists":null}`:                         "exists match pattern must be either true or false.",
		`{"exists":"false"}`:                      "exists match pattern must be either true or false.",
		`{"wildcard":"a**b"}`:                     "Consecutive wildcard characters at pos 2",
		`{"wildcard":"a\\b"}`:                     "Invalid escape character at pos 2",
		`{"wildcard":"*a*b*c*"}`:                  "Wildcard complexity too high: pattern exceeds maximum allowed wildcards",
		`{"cidr":["x"]}`:                          "prefix match pattern must be a string",
		`{"cidr":"10.0.0.0"}`:                     "Malformed CIDR, one '/' required",
		`{"cidr":"10.0.0.0/x"}`:                   "Malformed CIDR, mask bits must be an integer",
		`{"cidr":"10.0.0.0/33"}`:                  "Malformed CIDR, mask bits must be from 0 to 32",
		`{"cidr":"10.x/8"}`:                       "Nonstandard IP address: 10.x",
		`{"numeric":1}`:                           "Value of numeric must be an array.",
		`{"numeric":[]}`:                          "Invalid member in numeric match: ]",
		`{"numeric":[1,"<"]}`:                     "Invalid member in numeric match: 1",
		`{"numeric":["!=",1]}`:                    "Unrecognized numeric range operator: !=",
		`{"numeric":["=","1"]}`:                   "Value of equals must be numeric",
		`{"numeric":[">="]}`:                      "Value of >= must be numeric",
		`{"numeric":["<",9,">",1]}`:               "Too many elements in numeric expression",
		`{"numeric":[">",1,2]}`:                   "Bad value in numeric range: 2",
		`{"numeric":[">",1,">",2]}`:               "Bad numeric range operator: >",
		`{"numeric":[">",1,"<="]}`:                "Value of <= must be numeric",
		`{"numeric":[">=",1,"<=",1]}`:             "Bottom must be less than top",
		`{"numeric":[">",1,"<",2,"<",3]}`:         "Too many terms in numeric range expression",
		`{"numeric":[">",1e999]}`:                 "Cannot compare number : 1e999",
		`9007199254740993`:                        "Cannot compare number : 9007199254740993",
		`{"anything-but":[9007199254740993]}`:     "Cannot compare number : 9007199254740993",
		`{"anything-but":[]}`:                     "Empty arrays are not allowed",
		`{"anything-but":{"prefix":[]}}`:          "Empty arrays are not allowed",
		`{"anything-but":null}`:                   string(errAnythingBut),
		`{"anything-but":{"prefix":false}}`:       string(errAnythingBut),
		`{"anything-but":[["a"]]}`:                "Inside anything but list, start|null|boolean is not supported.",
		`{"anything-but":{}}`:                     "Anything-But expression name not found",
		`{"anything-but":{"exists":false}}`:       "Unsupported anything-but pattern: exists",
		`{"anything-but":{"wildcard":"**"}}`:      "Consecutive wildcard characters at pos 1",
		`{"anything-but":{"prefix":"a","x":"b"}}`: "Only one key allowed in match expression",
	} {
		requireRefused(t, api.FilterPolicy{Text: `{"k":[` + text + `]}`}, reason)
	}
}

func TestMalformedPoliciesAreRefused(t *testing.T) {
	for text, reason := range map[string]string{
		`{"a":`:                    "failed to parse JSON. unexpected end of JSON input",
		"{\"a\":[\"\xff\"]}":       "failed to parse JSON. The text is not valid UTF-8",
		nested(1001, "1"):          "failed to parse JSON. arrays and objects are nested more than 1000 levels deep",
		`["a"]`:                    "Filter is not an object",
		`{"a":"x"}`:                `"a" must be an object or an array`,
		`{"a":{"suffix":"x"}}`:     `"suffix" must be an object or an array`,
		`{"a":[]}`:                 "Empty arrays are not allowed",
		`{"a":{}}`:                 "Empty objects are not allowed",
		`{"$or":[{"a":[1]},{}]}`:   "Empty objects are not allowed",
		`{"$or":[{"a":[1]}]}`:      "Unrecognized match type a",
		`{"a":{"b":[1]}}`:          "Filter policy scope MessageAttributes does not support nested filter policy",
		`{"z":[],"a":1,"b":[[1]]}`: "Empty arrays are not allowed", // the first mistake is reported
	} {
		requireRefused(t, api.FilterPolicy{Text: text}, reason)
	}
}

func TestLimitsAreExact(t *testing.T) {
	const wildcards = "Wildcard complexity too high"
	for name, row := range map[string]struct {
		policy func(n int) string
		limit  int
		reason invalid
	}{
		"bytes": {
			func(n int) string { return `{"a":["` + strings.Repeat("x", n-10) + `"]}` }, 256 << 10, "must be at most 262144 bytes long in UTF-8 encoding",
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
