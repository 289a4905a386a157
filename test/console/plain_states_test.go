//go:build integration

package console_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorsBeginWithACapitalLetterUnlessWithAName(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "orders")
	s.postAccepted("topics", "name", "t.fifo", "fifo", "true")
	require.Regexp(t, `role="alert">[A-Z]`, s.postRefused("new-queue", "name", "orders"))
	require.Contains(t, s.postRefused("topic/t.fifo/publish", "body", "x"), ">A FIFO topic needs")
	require.Contains(t, s.postRefused("queues", "queue", "missing"), ">missing: ")
	require.Contains(t, s.pageWithStatus(http.StatusNotFound, "queue/missing"), `class="said">missing<`)
}
