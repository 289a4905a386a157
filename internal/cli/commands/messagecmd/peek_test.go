package messagecmd

import (
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/app"
)

// TestPathWithValue checks that PATH=VALUE is split after the path, whatever characters the path contains.
func TestPathWithValue(t *testing.T) {
	for given, want := range map[string][2]string{
		"a.b=c=d": {"a.b", "c=d"}, "['a=b']=c": {"['a=b']", "c"}, `["a=b"].c[0]=`: {`["a=b"].c[0]`, ""}, "['a=b']": {"['a=b']", "none"}, "a": {"a", "none"},
	} {
		p := peekOptions{path: given}
		require.NoError(t, p.parseFilters(pflag.NewFlagSet("", pflag.ContinueOnError), new(app.App)), given)
		value := "none"
		if p.JSONValue != nil {
			value = *p.JSONValue
		}
		require.Equal(t, want, [2]string{p.JSONPath, value}, given)
	}
	for _, wrong := range []string{"=c", "a.=c", "['a=c"} {
		require.Error(t, (&peekOptions{path: wrong}).parseFilters(pflag.NewFlagSet("", pflag.ContinueOnError), new(app.App)), wrong)
	}
}
