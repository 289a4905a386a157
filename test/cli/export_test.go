//go:build integration

package cli_test

import (
	"cmp"
	"encoding/pem"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/settings"
)

func TestExportTurnsSwitchesOffButDeletesNoWindowOrHeader(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "apply", "-f", fileWith(t, `
queues: {q: }
topics: {t: {subscriptions: {copy: {queue: q, queue-delay: false}, hook: {http: "https://a.test/"}}}}`))
	exported := mustRun(t, url, "export")
	for _, line := range []string{"sqs-extensions: false", "queue-delay: false", "standard-webhooks: false"} {
		require.Contains(t, exported, line)
	}
	file := fileWith(t, exported)
	mustRun(t, newHTTPServer(t), "apply", "-f", file)

	mustRun(t, url, "queue", "set", "q", "--sqs-extensions")
	mustRun(t, url, "topic", "set", "t", "--rewind", "1h")
	mustRun(t, url, "subscription", "set", "t", "hook", "--push-header", "Authorization=secret")
	applied := mustRun(t, url, "apply", "-f", file)
	require.Contains(t, applied, "changed queue q: sqs-extensions")
	require.NotContains(t, applied, "topic")
	require.NotContains(t, applied, "subscription")

	code, out, _ := call(t, url, "", "diff", "-f", file)
	require.Equal(t, exit.Differs, code)
	require.Equal(t, "keep topic t: rewind 1h\nkeep subscription t hook: push-headers {Authorization=***}\n", out)
	require.Contains(t, stderrOf(t, url, "apply", "--yes", "-f", file), "to remove it, add the line rewind: 0s")
	require.Contains(t, mustRun(t, url, "export"), "rewind: 1h")

	written := fileWith(t, "topics: {t: {unset: [rewind], rewind: 0s}}")
	require.Equal(t, "changed topic t: rewind 0s (was 1h)\n", mustRun(t, url, "apply", "--yes", "-f", written))
	unmanaged := fileWith(t, "topics: {t: {subscriptions: {hook: {http: 'https://a.test/'}}}}")
	require.Empty(t, mustRun(t, url, "diff", "-f", unmanaged))
	misspelt := fileWith(t, "topics: {t: {unset: [rewinds]}}")
	requireFailure(t, url, `"rewinds", which is no setting`, "diff", "-f", misspelt)
}

// A window that was never set differs from every value, also from 0s and from the 5 minutes that apply without one.
func TestDiffSeesTheFirstDedupWindowOfATopic(t *testing.T) {
	t.Parallel()
	n := memoryNode{cmqtest.Start(t), t}
	for _, window := range []string{"0s", "5m"} {
		n.Reset()
		n.run("topic", "create", "t")
		exported := fileWith(t, n.run("export"))
		n.run("topic", "set", "t", "--dedup-window", window)
		n.run("apply", "-f", exported)
		code, out, _ := n.try("", "diff", "-f", exported)
		require.Equal(t, exit.Differs, code)
		require.Equal(t, "keep topic t: dedup-window "+window+"\n", out)
		require.Empty(t, n.run("diff", "-f", fileWith(t, n.run("export"))))
	}
}

// changesOfSettings has the arguments of a flag where a switch or the default of its type does not do. Secrets and
// pauses have none, and neither has aws-rules, which is not stored.
var changesOfSettings = map[string]string{
	"push-secret": "", "paused": "", "aws-rules": "",
	"retention": "=2h", "max-size": "=2K", "max-messages": "=2000000", "site-policy": "=sync", "max-retry-delay": "=1h",
	"queue dead-letter": "=dead --max-receives=3", "queue awaited-dead-letter": "=absent --max-receives=3",
	"queue tag": "=team=shop", "topic tag": "=team=shop", "topic aws-attribute": "=DisplayName=News",
	"queue aws-attribute": `=RedriveAllowPolicy={"redrivePermission":"denyAll"}`, "rewind": "=1m", "dedup-window": "=1m",
	"subscription aws-attribute": "=CmqSigningCertHost=sns.example.com", "filter-policy": `={"a":[1]}`,
	"filter-policy-scope": "=body", "strategy": "=backoff", "format": "=cloudevents", "pacing": "=fixed",
	"agent": "=edge", "awaited-dead-letter": "=absent",
	"subscription dead-letter": "=dead", "url": "=https://127.0.0.1:40998/new", "push-header": "=Content-Type=text/xml",
}

// Each setting is changed in the first object that accepts the change.
func TestDiffWithAnExportSeesEveryChange(t *testing.T) {
	t.Parallel()
	n := memoryNode{cmqtest.Start(t), t}
	secure := httptest.NewTLSServer(nil)
	defer secure.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	objects := fileWith(t, `
queues:
  dead:
  q:
  f: {fifo: true, dedup-window: 5m, dedup-id-optional: false, retry-delay: 1s}
  tx: {transactional: true}
topics:
  f: {fifo: true}
  keyed: {filter: keys, subscriptions: {q: {queue: q, key: "#"}}}
  t:
    subscriptions:
      q: {queue: q, queue-delay: false}
      sns: {queue: dead, format: sns}
      web: {http: "https://127.0.0.1:40998/", push-secret: whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA}`)
	var exported string
	reset := func() {
		n.Reset()
		n.run("apply", "-f", objects)
		exported = fileWith(t, n.run("export"))
		require.Empty(t, n.run("diff", "-f", exported))
	}
	reset()
	for _, kind := range []struct {
		name    string
		table   api.SettingTable
		objects []string
	}{
		{"queue", settings.QueueTable(), []string{"q", "f", "tx"}},
		{"topic", settings.TopicTable(), []string{"t", "f"}},
		{"subscription", settings.SubscriptionTable(), []string{"t q", "t web", "t sns", "keyed q"}},
	} {
		for _, row := range kind.table.Changeable() {
			usual := map[api.SettingType]string{api.SwitchSetting: "=true", api.SecondsSetting: "=7s"}[row.Type]
			value, isListed := changesOfSettings[row.Flag]
			if isListed && value == "" {
				continue
			}
			value = cmp.Or(changesOfSettings[kind.name+" "+row.Flag], value, usual, "=7")
			flags := strings.Fields("--" + row.Flag + value)
			if row.Flag == "ca" {
				flags = []string{"--ca", string(ca)}
			}
			accepted := slices.IndexFunc(kind.objects, func(object string) bool {
				code, _, _ := n.try("", slices.Concat([]string{kind.name, "set"}, strings.Fields(object), flags)...)
				return code == exit.OK
			})
			require.GreaterOrEqual(t, accepted, 0, "no %s accepts %v", kind.name, flags)
			code, out, errs := n.try("", "diff", "-f", exported)
			require.Equal(t, exit.Differs, code, "%s %v: %s", kind.name, flags, errs)
			require.Contains(t, out, kind.name+" "+kind.objects[accepted]+":", flags)
			reset()
		}
	}
}
