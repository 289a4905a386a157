//go:build integration

package cli_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// runLine runs a command whose arguments are separated by single spaces, so that an argument may be empty.
func runLine(line, stdin string) (code int, output string) {
	var text bytes.Buffer
	a := &app.App{Stdin: strings.NewReader(stdin), Stdout: &text, Stderr: &text}
	code = cli.Run(context.Background(), a, cli.StartNode, strings.Split(line, " "))
	return code, text.String()
}

// TestEmptyNameGrantsNothing: an unset shell variable must not stand for the first account, its root user, or all queues.
func TestEmptyNameGrantsNothing(t *testing.T) {
	admin := httptest.NewServer(http.NotFoundHandler())
	defer admin.Close()
	for _, line := range []string{
		"share add orders consumer --account shop", "share add orders consumer --account shop --with=", "share add orders consumer --account= --with partner",
		"key create --account=", "key create ", "user create anna --account=", "user create anna --guest-of=", "policy attach sender anna --account=",
		"user grant anna manager --account=", "user grant anna manager --queue=", "user grant anna manager --queue a --topic=",
	} {
		code, output := runLine(line+" --admin "+admin.URL, "")
		assert.Equal(t, exit.Usage, code, line)
		assert.Regexp(t, "is empty|name the account", output, line)
	}
}

func TestErrorsMaskPasswordsOfMalformedAddresses(t *testing.T) {
	endpoint := newHTTPServer(t)
	mustRun(t, endpoint, "topic", "create", "t")
	for _, address := range []string{
		"http://u:marker/x@127.0.0.1:1/", "u:marker@127.0.0.1:1/", "http://u:marker?x@127.0.0.1:1/", "http://u:/marker@127.0.0.1:1/%",
	} {
		for _, line := range []string{"queue list --endpoint ", "queue list -o json --endpoint ", "subscription create t s --endpoint " + endpoint + " --http "} {
			code, output := runLine(line+address+" --secret-id AKIDa --secret-key b", "")
			assert.NotEqual(t, exit.OK, code, line+address)
			assert.NotContains(t, output, "marker", line+address)
		}
	}
	for _, text := range []string{"ops@example.com", "http://example.com:81/a@b", "http://[::1]:81/?to=a@b", "https://example.com/a:b@c"} {
		assert.Equal(t, text, advice.MaskPasswords(text))
	}
}

// TestExportHasNoCredentialsOrHiddenNames complements the tests in test/scenarios that search all output for marker strings.
func TestExportHasNoCredentialsOrHiddenNames(t *testing.T) {
	t.Parallel()
	withDev(t, filepath.Join(t.TempDir(), "d"), func(p servercmd.NodeAddrs, _ *devRun) {
		must := func(line string) string {
			code, output := runLine(line, "")
			require.Equal(t, exit.OK, code, "%s\n%s", line, output)
			return output
		}
		admin := " --admin " + p.Admin
		newKey := func(user string) string {
			var key printedKey
			require.NoError(t, json.Unmarshal([]byte(must("key create "+user+" -o json"+admin)), &key))
			return " --endpoint http://" + p.HTTP + " --secret-id " + key.SecretID + " --secret-key " + key.SecretKey
		}
		root := newKey("root")
		for _, line := range []string{
			"queue create payroll", "queue create open --dead-letter payroll --max-receives 3", "topic create news",
			"subscription create news forward --queue payroll-in --dead-letter payroll",
			"subscription create news web -o json --agent plant --http http://shop:marker@127.0.0.1:1/?token=marker --push-secret marker-0123456789",
		} {
			assert.NotContains(t, must(line+root), "marker")
		}
		for address, want := range map[string]string{"http://***@127.0.0.1:1/": "write the real credential", "ftp://shop:marker@127.0.0.1:1/": "ftp://***@"} {
			code, output := runLine("subscription create news refused --agent plant --http "+address+root, "")
			assert.Equal(t, exit.Failure, code)
			assert.Contains(t, output, want)
		}
		for _, preset := range []string{"consumer", "producer", "manager", "viewer"} {
			must("user create " + preset + admin)
			must("user grant " + preset + " " + preset + " --queue open --topic news" + admin)
			user := newKey(preset)
			for _, line := range []string{"export", "export -o json", "subscription list news", "subscription show news web"} {
				output := must(line + user)
				assert.Contains(t, output, "127.0.0.1:1/", line)
				assert.NotRegexp(t, "marker|payroll", output, "%s as %s", line, preset)
			}
			code, output := runLine("apply -f -"+user, must("export"+user))
			assert.Equal(t, exit.OK, code, "%s applies their own export: %s", preset, output)
			assert.NotContains(t, output, "changed")
		}
	})
}
