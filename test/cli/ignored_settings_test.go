//go:build integration

package cli_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// commandsWithExtensions have settings that another service would ignore.
var commandsWithExtensions = []string{
	"topic create t --fifo", "topic set t --dedup-by-content", "queue create q --fifo", "queue create q --delay 5s", "queue set q --dedup-window 5m",
	"queue set q --retry-delay 1s", "queue set q --max-in-flight-per-group 1", "subscription create t s --http https://example.com/ --fifo",
	"subscription set t s --max-in-flight-per-group 1",
}

func TestSettingsThatAnotherServiceWouldIgnoreAreNotSent(t *testing.T) {
	f, server := newFakeService(t)
	f.intercept = func(form url.Values) object {
		if strings.HasPrefix(form.Get("Action"), "Check") {
			return refuse(4000, 10430, "action name is not existed")
		}
		return object{}
	}
	for _, command := range commandsWithExtensions {
		requireFailure(t, server, "does not support", strings.Fields(command)...)
		require.Regexp(t, "^Check", f.last.Get("Action"), command)
	}
	mustRun(t, server, "topic", "create", "t", "--fifo=false")
	mustRun(t, server, "queue", "create", "q", "--fifo=false", "--delay", "0s")
}
