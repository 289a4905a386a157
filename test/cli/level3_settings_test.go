//go:build integration

package cli_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
)

// level3Commands have settings that release 0.2.0 would ignore.
var level3Commands = []string{
	"topic create t --fifo", "topic set t --dedup-by-content", "queue create q --fifo", "queue create q --delay 5s", "queue set q --dedup-window 5m",
	"queue set q --retry-delay 1s", "queue set q --max-in-flight-per-group 1", "subscription create t s --http https://example.com/ --fifo",
	"subscription set t s --max-in-flight-per-group 1",
}

func TestSettingsThatAnOlderServerWouldIgnoreAreNotSent(t *testing.T) {
	f, server := newFakeService(t)
	f.intercept = func(form url.Values) object {
		if strings.HasPrefix(form.Get("Action"), "Check") {
			return refuse(4000, 10430, "action name is not existed")
		}
		return object{}
	}
	for _, command := range level3Commands {
		requireFailure(t, server, "does not support", strings.Fields(command)...)
		require.Regexp(t, "^Check", f.last.Get("Action"), command)
	}
	mustRun(t, server, "topic", "create", "t", "--fifo=false")
	mustRun(t, server, "queue", "create", "q", "--fifo=false", "--delay", "0s")
}

// unfinalized reports the feature level of release 0.2.0, and executes every request.
type unfinalized struct{ frontend.Unguarded }

func (unfinalized) SharedLevel() api.SharedLevel { return api.Level2 }

// During an upgrade, the check may reach a new node and the request itself an old node. So the check must fail too.
func TestSettingsAreNotSentBeforeTheUpgradeIsFinalized(t *testing.T) {
	backend := frontend.NewBackend(unfinalized{frontendtest.New(t, clock.Real())})
	srv := serveBuffered(cmqhttp.New(cmqhttp.Config{Backend: backend, Keys: frontendtest.OneKey("AKIDa", "b", "me"),
		Protocols: []api.Protocol{api.ProtocolQueue, api.ProtocolHTTP}}))
	t.Cleanup(srv.Close)
	for _, command := range level3Commands {
		requireFailure(t, srv.URL, "--finalize", strings.Fields(command)...)
	}
	requireFailure(t, srv.URL, "--finalize", "apply", "-f", fileWith(t, "queues: {q: }\ntopics: {t: {fifo: true}}"))
	require.NotContains(t, mustRun(t, srv.URL, "export"), "q:", "nothing was created")
	mustRun(t, srv.URL, "apply", "-f", fileWith(t, "queues: {q: {fifo: false, delay: 0s}}\ntopics: {t: {fifo: false}}"))
}
