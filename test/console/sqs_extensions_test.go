//go:build integration

package console_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSQSExtensionsAreShownAndChanged(t *testing.T) {
	const shown = "<dt>SQS extensions</dt><dd>on</dd>"
	s := open(t)
	s.signIn(key)
	require.Contains(t, s.postAccepted("new-queue", "name", "orders", "sqsExtensions", "true"), shown)
	s.confirm("", "queue/orders/settings", "sqsExtensions", "false")
	require.NotContains(t, s.page("queue/orders"), shown)
}
