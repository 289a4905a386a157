//go:build integration

package cli_test

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// The server masks the credentials in a URL. Neither the file with the credentials nor the export with the mask differs from the cluster, and no
// output shows the credentials.
func TestDefinitionsWithCredentialsInAURL(t *testing.T) {
	endpoint := newHTTPServer(t)
	const file = `topics: {news: {subscriptions: {hook: {http: "https://shop:marker@example.com/in?token=marker", rate: 1}}}}`
	run := func(text, command string, want int) (stdout, stderr string) {
		code, out, errs := call(t, endpoint, text, strings.Fields(command+" -f -")...)
		require.Equal(t, want, code, "%s: %s%s", command, out, errs)
		require.NotContains(t, out+errs, "marker", command)
		return out, errs
	}
	run(file, "apply -o json", exit.OK)
	_, errs := run(file, "diff", exit.OK)
	require.Contains(t, errs, "the credentials in its URL cannot be compared")
	exported := mustRun(t, endpoint, "export")
	_, errs = run(exported, "diff", exit.OK)
	require.Empty(t, errs)
	out, _ := run(strings.Replace(exported, "rate: 1", "rate: 2", 1), "apply", exit.OK)
	require.Equal(t, "changed subscription news hook: rate 2 (was 1)\n", out)

	out, _ = run(strings.Replace(file, "/in", "/other", 1), "diff", exit.Differs)
	require.Contains(t, out, "http https://***@example.com/other?token=*** (was https://***@example.com/in?token=***)")
	_, errs = run(strings.Replace(exported, "/in", "/other", 1), "apply", exit.Usage)
	require.Contains(t, errs, "write the real credential there")
	_, errs = run(strings.Replace(exported, "hook:", "copy:", 1), "apply", exit.Usage)
	require.Contains(t, errs, "write the real credential there")
	_, errs = run(strings.NewReplacer("hook", "bad", "https", "ftp").Replace(file), "apply", exit.Usage)
	require.Contains(t, errs, "ftp://***@example.com")
}

func TestDefinitionsWithAHiddenPath(t *testing.T) {
	t.Parallel()
	withDev(t, filepath.Join(t.TempDir(), "d"), func(p servercmd.NodeAddrs, _ *devRun) {
		run := func(line, input string, want int) string {
			code, output := runLine(line, input)
			require.Equal(t, want, code, "%s\n%s", line, output)
			return output
		}
		keyOf := func(preset string) string {
			admin := " --admin " + p.Admin
			run("user create "+preset+admin, "", exit.OK)
			run("user grant "+preset+" "+preset+admin, "", exit.OK)
			var key printedKey
			require.NoError(t, json.Unmarshal([]byte(run("key create "+preset+" -o json"+admin, "", exit.OK)), &key))
			return " --endpoint http://" + p.HTTP + " --secret-id " + key.SecretID + " --secret-key " + key.SecretKey
		}
		manager, viewer := keyOf("manager"), keyOf("viewer")
		const file = `topics: {news: {subscriptions: {
  hook: {http: "http://127.0.0.1:8/marker", rate: 1},
  envelopes: {http: "http://127.0.0.1:8/marker2", format: sns, confirmation: confirmed}}}}`
		run("apply -f -"+manager, file, exit.OK)
		require.Contains(t, run("diff -f -"+viewer, file, exit.OK), "could not be compared, because only a key")

		exported := run("export"+viewer, "", exit.OK)
		require.NotContains(t, exported, "marker")
		require.Contains(t, exported, "# the paths of 2 URL(s) are hidden")
		require.Contains(t, run("diff -f -"+manager, exported, exit.OK), "could not be compared, because the file")
		changed := run("apply -f -"+manager, strings.Replace(exported, "rate: 1", "rate: 2", 1), exit.OK)
		require.Contains(t, changed, "changed subscription news hook: rate 2 (was 1)\n")
		require.Contains(t, run("subscription show news hook"+manager, "", exit.OK), "http://127.0.0.1:8/marker")

		for old, edited := range map[string]string{":8/": ":18/", "hook:": "copy:", "envelopes:": "copy:"} {
			refusal := run("apply -f -"+manager, strings.ReplaceAll(exported, old, edited), exit.Usage)
			require.Contains(t, refusal, "write the whole URL there", edited)
		}
	})
}
