package awswire

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Runs of quotes and backslashes meet every other kind of character at every position in a word.
func TestTextsWithManyQuotesMatchPackageJSON(t *testing.T) {
	pieces := []string{`"`, `"`, `"`, `\`, `\"`, "a", "!#[]", "0123456", "\x7f", "\n", "é"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		var texts struct{ List []string }
		for range 3 { // a later string must not change an earlier one
			var text strings.Builder
			for range random.IntN(40) {
				text.WriteString(pieces[random.IntN(len(pieces))])
			}
			texts.List = append(texts.List, text.String())
		}
		encoded, err := json.Marshal(texts)
		require.NoError(t, err)
		require.Equal(t, string(encoded), string(EncodeJSON(&texts)))

		var decoded struct{ List []string }
		require.True(t, decodeFast(encoded, reflect.ValueOf(&decoded).Elem()), "%s", encoded)
		require.False(t, decodeFast(encoded[:random.IntN(len(encoded))], reflect.New(reflect.TypeOf(texts)).Elem()))
		clear(encoded)
		require.Equal(t, texts, decoded)
	}
}

func TestEscapedQuotesDoNotEndARun(t *testing.T) {
	const text, escaped = `"a":["b",""],"cdefgh":"",`, `\"a\":[\"b\",\"\"],\"cdefgh\":\"\",`
	out, n := addBackslashes(nil, strings.Repeat(text, 8))
	require.Equal(t, []any{strings.Repeat(escaped, 8), 8 * len(text)}, []any{string(out), n})
	out, n = removeBackslashes(nil, []byte(`\"`+strings.Repeat(escaped, 8)))
	require.Equal(t, []any{`"` + strings.Repeat(text, 8), 2 + 8*len(escaped)}, []any{string(out), n})
}
