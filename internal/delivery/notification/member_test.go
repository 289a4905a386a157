package notification

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzMemberAgreesWithPackageJSON(f *testing.F) {
	for _, text := range []string{
		`{"default":"a"}`, ` {"x":{"default":"a"},"y":["default","b"]}`, `{"default":"a","default":null}`, `{"default":1,"d\u0065fault":"\"b"}`,
		`{"default":["a"],"b":"default"}`, `{"a":"default","b":"c"}`, `["default","a"]`, `{"default":"a"`, `{}`, ``, `null`,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, object []byte) {
		var members map[string]json.RawMessage
		var want *string
		wanted := json.Unmarshal(object, &members) == nil && json.Unmarshal(members["default"], &want) == nil && want != nil
		text, found := Member(object, "default")
		require.Equal(t, wanted, found)
		if found {
			require.Equal(t, *want, text)
		}
	})
}
