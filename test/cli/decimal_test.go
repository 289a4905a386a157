//go:build integration

package cli_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

// An integer flag reads a number with leading zeros, as scripts and tables produce them, as decimal.
func TestNumbersAreDecimal(t *testing.T) {
	f, url := newFakeService(t)
	code, _, errs := call(t, url, "", "queue", "create", "q", "--max-receives", "010", "--max-size", "0100000", "--dead-letter", "d")
	require.Equal(t, exit.OK, code, errs)
	require.Contains(t, f.last.Get("deadLetterPolicy"), `"maxReceiveCount":10`)
	require.Equal(t, "100000", f.last.Get("maxMsgSize"))
	code, _, errs = call(t, url, strings.Join(numbered(1, 12), "\n"), "send", "q", "--lines", "--from-line", "010")
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, numbered(10, 12), f.sent())
}
