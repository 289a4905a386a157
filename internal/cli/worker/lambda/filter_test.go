package lambda

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

func TestFiltersFollowEventBridge(t *testing.T) {
	many := `{"a":[` + strings.Repeat("1,", 300) + `2]}`
	for _, row := range []struct {
		pattern, body string
		accepted      bool
	}{
		{`{"a":[{"exists":true}]}`, `{"a":null}`, true},
		{`{"a":[{"exists":true}]}`, `{"a":{"b":1}}`, false},
		{`{"a":[{"exists":false}]}`, `{"a":null}`, true}, // unlike in EventBridge
		{`{"a":[{"exists":false}]}`, `{"a":[null]}`, true},
		{`{"a":[{"exists":false}]}`, `{"a":[null,1]}`, false},
		{`{"a":[{"exists":false}]}`, `{"a":0}`, false},
		{`{"a":{"b":[{"exists":false}]}}`, `{"a":[{"b":null}]}`, true},
		{`{"$or":[{"a":[{"exists":false}]},{"b":[1]}]}`, `{"a":null}`, true},
		{`{"a":[{"exists":false}],"b":[{"exists":true}]}`, `{"a":null,"b":null}`, true},
		{`{"a":[{"exists":false}],"b":[1]}`, `{"a":null,"b":2}`, false},
		{`{"a":[{"exists":false},null]}`, `{"a":null}`, true},
		{`{"a":[{"exists":false}]}`, `{}`, true},
		{`{"a":[{"anything-but":"x"}]}`, `{"a":null}`, true},
		{`{"a":[{"anything-but":"x"}]}`, `{}`, false},
		{`{"d":{"a":[1,2],"b":[1,2],"c":[1,2]}}`, `{"d":{"a":1,"b":2,"c":1}}`, true},
		{`{"d":{"a":[1,2],"b":[1,2],"c":[1,2]}}`, `{"d":{"a":1,"b":2,"c":3}}`, false},
		{`{"a":[{"wildcard":"*/*/*/*/*.png"}]}`, `{"a":"1/2/3/4/5.png"}`, true},
		{`{"$or":[{"a.b":[1]},{"c":[{"prefix":"x"}]}]}`, `{"a":{"b":1}}`, true},
		{many, `{"a":2}`, true},
		{many, `{"a":3}`, false},
		{many, `{"a":[` + strings.Repeat("3,", 4000) + `2]}`, true}, // too complex to tell
	} {
		filters, err := ParseFilters([]string{`{"body":` + row.pattern + `}`})
		require.NoError(t, err, row.pattern)
		m := &sqsclient.Message{SystemAttributes: map[string]string{}}
		m.Body = row.body
		require.Equal(t, row.accepted, filters.Accept(Source{}, m), "%.60s for %.60s", row.pattern, row.body)
	}
}
