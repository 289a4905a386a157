//go:build integration

package cli_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestPeopleGetASentenceAndProgramsThePublishedText(t *testing.T) {
	f, endpoint := newFakeService(t)
	f.intercept = func(url.Values) object { return refuse(4450, 10220, api.ErrQueueLimit.Text+": the limit is 3") }
	code, out, errs := call(t, endpoint, "", "queue", "create", "q", "-o", "json")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "the account has its maximum number of queues: the limit is 3 (code 4450/10220")
	require.Contains(t, errs, "delete some queues")
	require.Contains(t, out, "number of queues has reached the limit: the limit is 3 (code 4450, module 10220")
}

func TestCommandsNameTheFlagOfAValueWithoutEffect(t *testing.T) {
	endpoint := newHTTPServer(t)
	for _, command := range []string{
		"topic create t", "queue create q", "subscription create t q --queue q",
		"subscription create t web --http http://127.0.0.1:18080/ --agent plant --concurrency 4",
	} {
		mustRun(t, endpoint, strings.Fields(command)...)
	}
	requireFailure(t, endpoint, "--rate would have no effect", strings.Fields("subscription set t q --rate 5")...)
	requireFailure(t, endpoint, "--concurrency=0", strings.Fields("subscription set t web --ordered")...)
}
