//go:build integration

package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSQSExtensionsAreExportedOnlyIfTheyAreOn(t *testing.T) {
	url, other := newHTTPServer(t), newHTTPServer(t)
	mustRun(t, url, "queue", "create", "q")
	require.NotContains(t, mustRun(t, url, "export"), "sqs-extensions", "release 0.8.0 must be able to read the file")
	require.Contains(t, collapseSpaces(mustRun(t, url, "queue", "set", "q", "--sqs-extensions")), "sqs extensions yes")

	mustRun(t, other, "apply", "-f", fileWith(t, mustRun(t, url, "export")))
	require.Contains(t, mustRun(t, other, "export"), "sqs-extensions: true")
	mustRun(t, other, "apply", "-f", fileWith(t, "queues: {q: {sqs-extensions: false}}"))
	require.NotContains(t, mustRun(t, other, "queue", "show", "q"), "sqs extensions")
}
