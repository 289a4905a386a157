//go:build integration

package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

// TestHeaders sends headers from flags, and from the output of cmq receive.
func TestHeaders(t *testing.T) {
	f, endpoint := newFakeService(t)
	call(t, endpoint, "", "queue", "create", "q")
	code, _, errs := call(t, endpoint, "", "send", "q", "x", "--header", "trace-id=7=8", "--header", "to=")
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, `{"to":"","trace-id":"7=8"}`, f.last.Get("msgHeaders"))
	code, _, errs = call(t, endpoint, `{"msgBody":"x","msgHeaders":{"b":"2","a":"订"}}`, "send", "q", "--jsonl", "--header", "c=d")
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, `{"a":"订","b":"2"}`, f.last.Get("msgHeaders"))
	for _, wrong := range []string{"a", "=x", "a b=c", "a=\n"} {
		code, _, _ = call(t, endpoint, "", "send", "q", "x", "--header", wrong)
		require.Equal(t, exit.Usage, code, wrong)
	}
	code, _, errs = call(t, endpoint, `{"msgBody":"x","msgHeaders":{"a":1}}`, "send", "q", "--jsonl")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "a value is text")
	call(t, endpoint, "", "queue", "peek", "q", "--header", "a=b=c")
	require.Equal(t, []string{"a", "b=c"}, []string{f.last.Get("headerName"), f.last.Get("headerValue")})
}
