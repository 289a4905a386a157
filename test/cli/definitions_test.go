//go:build integration

package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

// fileWith writes a definition file and returns its path.
func fileWith(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "defs.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

const someDefinitions = `queues:
  dead: {site-policy: async}
  orders: {retention: 7d, rewind: 1d, dead-letter: DEAD, max-receives: 5, max-size: 1M, polling-wait: 5s}
  aged: {dead-letter: dead, max-ttl: 1h, site-policy: sync, site-down: go-on}
  "on": {transactional: true, first-query: 10s, max-in-flight: 010}
topics:
  news:
    max-size: 2000
    subscriptions:
      desk: {queue: Orders, tag: [sport, 1.10], paused: true}
      hook: {http: "https://example.com/hook", push-secret: 0123456789abcdef, rate: 20, dead-letter: dead, strategy: backoff, format: cloudevents}
  routes: {site-policy: sync, filter: keys, retention: 1h, subscriptions: {eu: {queue: orders, key: "#.eu"}}}
  calls: {subscriptions: {phone: {sms: +4930123456}, post: {mail: ann@example.com}, code: {function: "http://example.com/f"}}}
`

// Applying one cluster's export to another cluster leaves no difference between them.
func TestDefinitionsRoundTrip(t *testing.T) {
	one, two := newHTTPServer(t), newHTTPServer(t)
	file := fileWith(t, someDefinitions)
	require.Equal(t, "created queue dead\ncreated queue on\ncreated queue aged\ncreated queue orders\ncreated topic calls\ncreated topic "+
		"news\ncreated topic routes\n"+
		"created subscription calls code\ncreated subscription calls phone\ncreated subscription calls post\n"+
		"created subscription news desk\ncreated subscription news hook\ncreated subscription routes eu\n", mustRun(t, one, "apply", "-f", file))
	require.Equal(t, "nothing to change\n", mustRun(t, one, "apply", "-f", file))

	exported := mustRun(t, one, "export")
	require.NotContains(t, exported, "0123456789abcdef")
	for _, line := range []string{`"on":`, "retention: 168h", "max-size: 1M", "max-size: 2000", "max-in-flight: 10", `tag: [sport, "1.10"]`, "signed: true",
		"max-receives: 5", "max-ttl: 1h",
		"site-policy: sync", "site-down: go-on", "site-down: wait"} {
		require.Contains(t, exported, line+"\n")
	}
	all := fileWith(t, exported)
	require.Empty(t, mustRun(t, one, "diff", "--prune", "-f", all))
	code, _, errs := call(t, two, "", "apply", "-f", all)
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "subscription news hook: the file says signed: true, but has no secret to sign with")
	code, out, _ := call(t, two, strings.ReplaceAll(exported, "signed: true", "push-secret: 0123456789abcdef"), "apply", "-f", "-", "-o", "json")
	require.Equal(t, exit.OK, code)
	require.Equal(t, 13, strings.Count(out, `"done":true`))
	require.Equal(t, exported, mustRun(t, two, "export"))
	require.Empty(t, mustRun(t, two, "diff", "-f", fileWith(t, mustRun(t, one, "export", "-o", "json"))))
}

// Only differences are applied, in an order that the service accepts. Nothing is deleted without --prune and a confirmation.
func TestApplyChanges(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "apply", "-f", fileWith(t, someDefinitions))
	// aged gets orders as its dead-letter queue, so orders must lose its own dead-letter queue first.
	file := fileWith(t, `queues:
  orders: {dead-letter: "", retention: 168h, visibility-timeout: 1m}
  aged: {dead-letter: orders, max-receives: 2}
  new: {dead-letter: aged2, max-receives: 1}
  aged2:
topics:
  news:
    subscriptions:
      desk: {queue: orders, tag: []}
      hook: {http: "https://example.com/hook", signed: false}
`)
	code, planned, _ := call(t, url, "", "diff", "-f", file)
	require.Equal(t, exit.Differs, code)
	require.Equal(t, planned, mustRun(t, url, "apply", "--dry-run", "-f", file))
	require.Equal(t, `create queue aged2
change queue orders: visibility-timeout 1m (was 30s), dead-letter none (was dead)
change queue aged: dead-letter orders (was dead), max-receives 2
create queue new
change subscription news desk: tag [] (was [sport, 1.10])
change subscription news hook: signed false (was true)
`, planned)
	require.Equal(t, strings.NewReplacer("create ", "created ", "change ", "changed ").Replace(planned), mustRun(t, url, "apply", "-f", file))
	require.Contains(t, mustRun(t, url, "queue", "list"), "dead ")

	code, out, errs := call(t, url, "", "apply", "--prune", "--yes", "-f", file)
	require.Equal(t, []any{exit.Usage, ""}, []any{code, out})
	require.Contains(t, errs, "queue dead: it cannot be deleted while it is the dead-letter queue of subscription news hook")
	mustRun(t, url, "subscription", "set", "news", "hook", "--dead-letter", "")
	code, out, errs = call(t, url, "yes\n", "apply", "--prune", "-f", file)
	require.Equal(t, exit.Usage, code)
	require.Empty(t, out)
	require.Contains(t, errs, `delete subscription calls code (no messages)
delete subscription calls phone (no messages)
delete subscription calls post (no messages)
delete subscription routes eu (no messages)
delete topic calls (its subscriptions have no messages)
delete topic routes (its subscriptions have no messages)
delete queue dead (no messages)
delete queue on (no messages)
Queues and subscriptions are deleted with all their messages.`)
	code, out, errs = call(t, url, "delete 8\n", "apply", "--prune", "-f", file)
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, 8, strings.Count(out, "deleted "))
	require.Empty(t, mustRun(t, url, "diff", "--prune", "-f", fileWith(t, "queues: {aged: , new: , aged2: , orders: }")), "it says nothing of topics")
}

// Invalid definitions are reported with line and reason before anything is changed.
func TestInvalidDefinitions(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "apply", "-f", fileWith(t, someDefinitions))
	for text, want := range map[string][]string{
		"queues:\n  a:\n    retention: 4 days\n    max_size: 10K\n    dlq: b\n    transactional: yes\n    max-in-flight: 1.5\n    rewind:\n": {
			`yaml:3: retention "4 days": durations are written as`, `yaml:4: a queue has no setting "max_size"; did you mean max-size?`, "did you mean dead-letter?",
			`yaml:6: transactional "yes" is neither true nor false`, `yaml:7: max-in-flight "1.5" is not a whole number`, "yaml:8: rewind has no value"},
		"queues:\n  a: {retention: 0s}\n  A:\n  1.10:\n": {"yaml:2: retention 0s is out of range", "yaml:3: A is given twice; the first is in line 2",
			`yaml:4: "1.10" is not a valid name`},
		"// exported\n{\"queues\": {}}\n": {"yaml:1: ", "a comment that neither JSON nor YAML allows"},
		"queues:\n\ta:\n":                 {"yaml:2: is indented with a tab"},
		"q\x00u\x00\n\x00":                {"yaml:1: contains NUL bytes; save the file as UTF-8"},
		"queues: [a]\n":                   {`yaml:1: queues must have lines of the form "NAME: …"; this is a list`},
		"topics:\n  t:\n    subscriptions:\n      s:\n        key: *.paid\n": {"yaml:5: has a value that starts with *"},
		"topics:\n  t:\n    subscriptions:\n      s:\n        key: #\n":      {"yaml:5: key has no value; # starts a comment"},
		"":                                    {"has neither queues nor topics"},
		"queue:\n  a:\n":                      {`the file has no setting "queue"; did you mean queues?`},
		"queues:\n  a:\n---\nqueues:\n  a:\n": {"yaml:5: the queue a is given twice; the first is at"},
		"queues:\n  a: {dead-letter: b}\n":    {"yaml:2: a: dead-letter NAME must be given together with max-receives N or max-ttl TIME"},
		"queues:\n  a: {dead-letter: b, max-receives: 3}\n":                     {"yaml:2: queue a: its dead-letter queue b is neither in the cluster nor in the file"},
		"queues:\n  orders: {retention: 1h}\n":                                  {"yaml:2: queue orders: rewind 24h is longer than its retention, 1h"},
		"topics:\n  news: {filter: keys}\n":                                     {"yaml:2: topic news: the filter type of a topic cannot be changed"},
		"topics: {routes: {subscriptions: {us: {queue: orders}}}}\n":            {"its topic filters by keys, so it needs a key"},
		"topics: {news: {subscriptions: {desk: {queue: aged}}}}\n":              {"the endpoint of a subscription cannot be changed"},
		"topics: {news: {subscriptions: {x: {tag: a}, y: {queue: a, ca: }}}}\n": {"x: the subscription needs a destination: queue QUEUE"},
	} {
		code, out, errs := call(t, url, "", "apply", "-f", fileWith(t, text))
		require.Equal(t, exit.Usage, code, text)
		require.Empty(t, out)
		for _, part := range want {
			require.Contains(t, errs, part, text)
		}
	}
}

// Definition files are accepted in the forms in which editors and programs save them.
func TestDefinitionFileFormats(t *testing.T) {
	url := newHTTPServer(t)
	const text = "queues:\r\n  dead:\r\n  a: &usual\r\n    dead-letter: dead\r\n    max-receives: 3\r\n    retention: 1h\r\n  b: {<<: *usual, " +
		"retention: 2h}\r\n  null: *usual\r\n"
	wide := []byte{0xff, 0xfe}
	for _, c := range []byte(text) {
		wide = append(wide, c, 0)
	}
	mustRun(t, url, "apply", "-f", fileWith(t, string(wide)))
	require.Empty(t, mustRun(t, url, "diff", fileWith(t, "\xef\xbb\xbf"+text)), "shells write a.yaml b.yaml for *.yaml")
	require.Contains(t, collapseSpaces(mustRun(t, url, "queue", "show", "b")),
		"retention 2h0m0s rewind 0s max in flight 120000 delay 0s dead-letter queue dead after 3 receives")
	require.Contains(t, mustRun(t, url, "export"), "\n  \"null\":\n")
}

func TestPruneRefusesASectionWithoutAValue(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "orders")
	code, _, errs := call(t, url, "", "apply", "--prune", "--yes", "-f", fileWith(t, "queues:\n"))
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "write queues: {}")
	mustRun(t, url, "queue", "show", "orders")
	mustRun(t, url, "apply", "--prune", "--yes", "-f", fileWith(t, "queues: {}\n"))
	require.NotContains(t, mustRun(t, url, "queue", "list"), "orders")
}
