//go:build integration

package cli_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/test/support/loopback"
)

// TestOnlyKeysOfAdministratorsPreventRunningAsOperator runs commands with a key in the environment that the endpoint does not confirm.
func TestOnlyKeysOfAdministratorsPreventRunningAsOperator(t *testing.T) {
	t.Parallel()
	withDev(t, filepath.Join(t.TempDir(), "d"), func(p servercmd.NodeAddrs, _ *devRun) {
		admin := p.Admin
		runIn := func(environ []string, code int, line string) (stdout, stderr string) {
			t.Helper()
			var out, errs bytes.Buffer
			a := &app.App{Stdout: &out, Stderr: &errs, Environ: environ, AdminAddr: admin}
			require.Equal(t, code, cli.Run(t.Context(), a, cli.StartNode, strings.Fields(line)), "%s with %s: %s", line, environ, &errs)
			return out.String(), errs.String()
		}
		operator := func(line string) string {
			out, _ := runIn(nil, exit.OK, line)
			return out
		}
		newKey := func(user string) (k printedKey) {
			require.NoError(t, json.Unmarshal([]byte(operator("key create -o json --account shop "+user)), &k))
			return k
		}
		check := func(endpoint, id, secret string, code int, want ...string) {
			t.Helper()
			out, errs := runIn([]string{"CMQ_ENDPOINT=" + endpoint, "CMQ_SECRET_ID=" + id, "CMQ_SECRET_KEY=" + secret}, code, "account list")
			require.Equal(t, code == exit.OK, strings.Contains(out, "other"), "only an operator sees the other account")
			for _, text := range want {
				require.Contains(t, errs, text)
			}
		}
		notice := "running as an operator on node 1 of cluster"
		throttling := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "over quota", http.StatusTooManyRequests) }))
		defer throttling.Close()
		unused, err := loopback.Reserve()
		require.NoError(t, err)
		up, down := "http://"+p.HTTP, "http://"+unused

		for _, line := range []string{"account create shop", "account create other", "user create lead --account shop", "user create app --account shop"} {
			operator(line)
		}
		lead, ordinary := newKey("lead"), newKey("app")
		check(up, "AKIDunknown", "x", exit.OK, notice) // the cluster has no administrator yet
		operator("user grant lead account-admin --account shop")

		check(up, lead.SecretID, "mistyped", exit.Failure, "its secret is incorrect", "user lead, an administrator", "--admin")
		check(up, lead.SecretID, "", exit.Usage, "no access key", "--admin")
		check(throttling.URL, lead.SecretID, lead.SecretKey, exit.Failure, "over quota", "--admin")
		check(down, lead.SecretID, lead.SecretKey, exit.Unreachable, down+" cannot be reached", "--admin")

		// These run as an operator. The key may also be an administrator's key of another cluster.
		check(up, "AKIDunknown", "x", exit.OK, notice)
		check(throttling.URL, "AKIDunknown", "x", exit.OK, notice, "over quota")
		check(down, "AKIDunknown", "x", exit.OK, notice, down+" cannot be reached")
		for _, environ := range [][]string{{"CMQ_CONTEXT=mistyped", "HOME=" + t.TempDir()}, {"CMQ_SECRET_ID=AKIDunknown"}, {"CMQ_SECRET_KEY=x"}} {
			out, errs := runIn(environ, exit.OK, "account list")
			require.Contains(t, out, "other")
			require.Regexp(t, "^cmq: "+notice+".*"+admin+".*\n$", errs, "exactly one line")
		}
		_, errs := runIn([]string{"HOME=" + t.TempDir()}, exit.OK, "account list")
		require.NotContains(t, errs, notice)

		for _, key := range []printedKey{lead, ordinary} {
			id := key.SecretID
			for _, damaged := range []string{
				id[:len(id)-1], id[:11], id[:8], id[4:], id + "0", id + "\r", " " + id, `"` + id + `"`, strings.ToLower(id), "AKDI" + id[4:],
				id[:8] + "OO" + id[10:], id[:9] + id[11:], id + ":" + key.SecretKey,
			} {
				check(up, damaged, key.SecretKey, exit.Failure, "a mistyped form of key "+id)
			}
			check(up, key.SecretKey, id, exit.Failure, "a mistyped form of key "+id)
		}
		check(down, lead.SecretID[1:], lead.SecretKey, exit.Unreachable, "a mistyped form")
		check(up, "AKID0123456789abcdef", "x", exit.OK, notice)

		keys := operator("key list -o json")
		runIn([]string{"CMQ_ENDPOINT=" + up, "CMQ_SECRET_ID=" + lead.SecretID[1:], "CMQ_SECRET_KEY=" + lead.SecretKey}, exit.Failure, "key create")
		runIn(nil, exit.Failure, "key create --secret-id AKIDunknown --secret-key x --endpoint "+up)
		runIn(nil, exit.Usage, "key create --secret-id AKIDunknown --secret-key x --admin "+admin)
		runIn(nil, exit.OK, "key list --secret-id "+ordinary.SecretID+" --admin "+admin)
		home := "HOME=" + t.TempDir()
		runIn([]string{home}, exit.OK, "context add shop-admin --endpoint "+up+" --secret-id "+lead.SecretID+" --secret-key "+lead.SecretKey)
		_, errs = runIn([]string{home, "CMQ_CONTEXT=shop-amdin"}, exit.Usage, "key create")
		require.Contains(t, errs, `a mistyped "shop-admin"`)
		require.Equal(t, strings.Count(keys, "AKID"), strings.Count(operator("key list -o json"), "AKID"), "a refused command has created a key")

		check(up, ordinary.SecretID, "stale", exit.OK)
		check(throttling.URL, ordinary.SecretID, ordinary.SecretKey, exit.OK)
		check(down, ordinary.SecretID, ordinary.SecretKey, exit.OK)
		for _, change := range []string{"key disable ", "key delete --yes "} {
			operator(change + ordinary.SecretID)
			check(up, ordinary.SecretID, ordinary.SecretKey, exit.OK)
			operator(change + lead.SecretID)
			check(up, lead.SecretID, lead.SecretKey, exit.Failure, "user lead, an administrator")
		}

		file := filepath.Join(t.TempDir(), "policy.json")
		require.NoError(t, os.WriteFile(file, []byte(`{"version":"2.0","statement":[{"effect":"allow","action":"*","resource":"*"}]}`), 0o600))
		operator("policy import account-admin " + file + " --account shop")
		_, warning := runIn(nil, exit.OK, "user grant app account-admin --account shop")
		require.Contains(t, warning, "does not appoint an administrator")

		admin = down
		check(throttling.URL, lead.SecretID, lead.SecretKey, exit.Failure, "over quota", down+" cannot be reached")
	})
}
