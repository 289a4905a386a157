//go:build integration

package cli_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestSQSExtensionsAreExportedAndApplied(t *testing.T) {
	url, other := newHTTPServer(t), newHTTPServer(t)
	mustRun(t, url, "queue", "create", "q")
	require.Contains(t, mustRun(t, url, "export"), "sqs-extensions: false")
	require.Contains(t, collapseSpaces(mustRun(t, url, "queue", "set", "q", "--sqs-extensions")), "sqs extensions yes")

	mustRun(t, other, "apply", "-f", fileWith(t, mustRun(t, url, "export")))
	require.Contains(t, mustRun(t, other, "export"), "sqs-extensions: true")
	off := fileWith(t, "queues: {q: {sqs-extensions: false}}")
	_, differences, _ := call(t, other, "", "diff", "-f", off)
	require.Contains(t, differences, "change queue q: sqs-extensions")
	mustRun(t, other, "apply", "-f", off)
	require.NotContains(t, mustRun(t, other, "queue", "show", "q"), "sqs extensions")
}

// During an upgrade, an old node ignores a parameter that it does not know, also in a dry run.
func TestNothingIsChangedAtAServerThatIgnoresASetting(t *testing.T) {
	f, endpoint := newFakeService(t)
	f.lists = map[string]object{"ListTopic": {}}
	f.intercept = func(form url.Values) object {
		action := form.Get("Action")
		if strings.HasPrefix(action, "Check") {
			return object{"maxQueues": 10, "maxTopics": 10, "maxSubscriptions": 10}
		}
		if !strings.HasPrefix(action, "List") && !strings.HasPrefix(action, "Get") {
			t.Errorf("the command has sent %s", action)
		}
		return nil
	}
	for setting, file := range map[string]string{
		"sqsExtensions": "queues: {first: , q: {sqs-extensions: true}}",
		"rewindSeconds": "queues: {first: }\ntopics: {t: {rewind: 1h}}",
		"queueDelay":    "queues: {first: }\ntopics: {t: {subscriptions: {s: {queue: first, queue-delay: true}}}}",
	} {
		want := "the server does not support the setting " + setting
		code, out, errs := call(t, endpoint, file, "apply", "-f", "-")
		require.Equal(t, exit.Usage, code, errs)
		require.Empty(t, out)
		require.Contains(t, errs, want)
		_, out, _ = call(t, endpoint, file, "diff", "-f", "-")
		require.Contains(t, out, "cannot be done: "+want)
	}
	for _, verb := range []string{"create", "set"} {
		code, _, errs := call(t, endpoint, "", "queue", verb, "q", "--sqs-extensions")
		require.Equal(t, exit.Failure, code)
		require.Contains(t, errs, "the server does not support the setting --sqs-extensions")
	}
}

func TestThePriorityAttributeGetsANoteThatNamesTheFlag(t *testing.T) {
	endpoint := newHTTPServer(t)
	mustRun(t, endpoint, "apply", "-f", fileWith(t, "queues: {q: {sqs-extensions: true}}\ntopics: {t: {rewind: 1h}}"))
	for command, noted := range map[string]bool{
		"send q a --attribute cmq.priority=urgent":                   true,
		"send q a --attribute cmq.priority:String=urgent":            true,
		"send q a --header cmq.priority=urgent":                      true,
		"topic publish t a --attribute cmq.priority=urgent":          true,
		"send q a --attribute cmq.priority=urgent --priority urgent": false,
		"send q a --attribute cmq.priority2=urgent":                  false,
	} {
		code, _, errs := call(t, endpoint, "", strings.Fields(command)...)
		require.Equal(t, exit.OK, code, errs)
		require.Equal(t, noted, strings.Contains(errs, "add --priority"), command)
	}
}
