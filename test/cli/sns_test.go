//go:build integration

package cli_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
)

// stderrOf runs a command that must succeed, and returns its warnings.
func stderrOf(t *testing.T, server string, args ...string) string {
	t.Helper()
	code, _, errs := call(t, server, "", args...)
	require.Zero(t, code, errs)
	return errs
}

func TestApplyAndExportWithFIFONames(t *testing.T) {
	one, two := newHTTPServer(t), newHTTPServer(t)
	require.Empty(t, stderrOf(t, one, "apply", "-f", fileWith(t, `
queues:
  dead.fifo: {fifo: true}
  q.fifo: {fifo: true, dedup-window: 5m, dead-letter: dead.fifo, max-receives: 3}
topics:
  t.fifo: {fifo: true, subscriptions: {s: {queue: q.fifo, dead-letter: dead.fifo}}}`)))
	exported := mustRun(t, one, "export")
	mustRun(t, two, "apply", "-f", fileWith(t, exported))
	require.Equal(t, exported, mustRun(t, two, "export"))
	require.Equal(t, "nothing to change\n", mustRun(t, two, "apply", "-f", fileWith(t, exported)))
	mustRun(t, two, "apply", "--prune", "--yes", "-f", fileWith(t, "queues: {}\ntopics: {}"))
	require.NotContains(t, mustRun(t, two, "export"), "fifo")

	require.Contains(t, stderrOf(t, two, "apply", "-f", fileWith(t, "topics: {t: {subscriptions: {s: {queue: later.fifo}}}}")), "there is no queue later.fifo")
	requireFailure(t, two, "needs fifo: true", "apply", "-f", fileWith(t, "queues: {q.fifo: }"))
}

func TestMessagesAboutFIFONames(t *testing.T) {
	server := newHTTPServer(t)
	mustRun(t, server, "topic", "create", "t.fifo", "--fifo")
	for command, want := range map[string]string{
		"topic create u.fifo":                         "needs --fifo",
		"queue create q.fifo":                         "needs --fifo",
		"topic show u.fifo":                           "cmq topic create u.fifo --fifo",
		"queue show q.fifo":                           "cmq queue create q.fifo --fifo",
		"subscription create t.fifo 9s --queue q":     `"9s" is not a valid name`,
		"subscription create t.fifo s.fifo --queue q": `"s.fifo" is not a valid name`,
	} {
		t.Run(command, func(t *testing.T) { requireFailure(t, server, want, strings.Fields(command)...) })
	}
	require.Contains(t, stderrOf(t, server, "subscription", "create", "t.fifo", "s", "--queue", "q.fifo"), "cmq queue create q.fifo --fifo")
}

// newServerWithSNSSubscriptions has the topic t, with the subscriptions "forward" to the missing queue q, and "letters" to a mail address.
func newServerWithSNSSubscriptions(t *testing.T) string {
	backend := frontendtest.New(t, clock.Real())
	srv := serveBuffered(cmqhttp.New(cmqhttp.Config{Backend: frontend.NewBackend(backend), Keys: frontendtest.OneKey("AKIDa", "b", "me")}))
	t.Cleanup(srv.Close)
	mustRun(t, srv.URL, "topic", "create", "t")
	for name, s := range map[string]api.SubscriptionSettings{
		"forward": {Protocol: new(api.ProtocolQueue), Endpoint: new("q")},
		"letters": {Protocol: new(api.ProtocolMail), Endpoint: new("a@example.com"), Format: new(api.FormatSNSRaw)},
	} {
		s.SNS.Identity = &api.SNSIdentity{UUID: name}
		_, err := backend.Subscribe(t.Context(), "me", "t", name, s)
		require.NoError(t, err)
	}
	return srv.URL
}

func TestWarningsAboutTheMissingQueueOfAnSNSSubscription(t *testing.T) {
	server := newServerWithSNSSubscriptions(t)
	_, tested, _ := call(t, server, "", "subscription", "test", "t", "forward")
	texts := []string{
		tested,
		stderrOf(t, server, "subscription", "set", "t", "forward", "--filter-header", "h"),
		stderrOf(t, server, "apply", "-f", fileWith(t, "topics: {t: {subscriptions: {forward: {queue: q}}}}")),
	}
	mustRun(t, server, "queue", "create", "q")
	for _, text := range append(texts, stderrOf(t, server, "apply", "--prune", "--yes", "-f", fileWith(t, "queues: {}"))) {
		require.Contains(t, text, "dead-lettered or fail")
		require.NotContains(t, text, "messages wait")
	}
}

func TestFormatOfTheQueueOfAnSNSSubscription(t *testing.T) {
	server := newServerWithSNSSubscriptions(t)
	requireFailure(t, server, "if an SNS client has created it", "apply", "-f", fileWith(t, "topics: {t: {subscriptions: {forward: {queue: q, format: json}}}}"))
	requireFailure(t, server, "keeps a format of SNS", "subscription", "set", "t", "forward", "--format", "simplified")
}

func TestFormatOfAnSNSMailSubscriptionCannotBeChanged(t *testing.T) {
	server := newServerWithSNSSubscriptions(t)
	requireFailure(t, server, "cannot be changed", "subscription", "set", "t", "letters", "--format", "sns")
	requireFailure(t, server, "cannot be changed", "diff", "-f", fileWith(t, "topics: {t: {subscriptions: {letters: {mail: a@example.com, format: sns}}}}"))
	mustRun(t, server, "subscription", "set", "t", "letters", "--format", "sns-raw", "--rate", "1")
}
