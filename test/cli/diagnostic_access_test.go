//go:build integration

package cli_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// The nodes trust no local user, so the test is like a caller on another machine.
func TestDiagnosticsNeedACredential(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte(secret.New()), 0o600))
	code, token, _ := call(t, "", "", "cluster", "secret", "--metrics-token", file)
	require.Equal(t, exit.OK, code)
	c := nodetest.Start(t, 3, nodetest.OnSockets(t), func(o *node.Options) {
		ring, err := secret.Read(file)
		require.NoError(t, err)
		o.Secret = ring
		o.UnsignedAdmin = "off"
	})
	admin := "http://" + c.Node(1).Options.Admin.Addr().String()

	status := func(path, token string) int {
		request, err := http.NewRequest(http.MethodGet, admin+path, nil)
		require.NoError(t, err)
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		return response.StatusCode
	}
	for _, via := range []string{"", "/cluster/node/1", "/cluster/node/2"} {
		require.Equal(t, http.StatusOK, status(via+"/livez", ""), via)
		require.Equal(t, http.StatusOK, status(via+"/metrics", token), via)
		require.Equal(t, http.StatusUnauthorized, status(via+"/metrics", ""), via)
		require.Equal(t, http.StatusUnauthorized, status(via+"/debug/state", token), via)
	}

	for line, says := range map[string]string{
		"doctor --all": "node 3 of cluster", "cluster status": "SETS LED", "node list": "NODE",
	} {
		args := append(strings.Fields(line), "--admin", admin)
		code, _, errs := call(t, "", "", args...)
		require.NotEqual(t, exit.OK, code, line)
		require.Contains(t, errs, "--secret-file", line)
		_, out, errs := call(t, "", "", append(args, "--secret-file", file)...)
		require.Contains(t, out, says, errs)
		require.NotContains(t, out+errs, "operator permissions", line)
	}
}

func TestMetricsTokenNeedsAnExistingSecret(t *testing.T) {
	code, _, errs := call(t, "", "", "cluster", "secret", "--metrics-token")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "needs FILE")

	missing := filepath.Join(t.TempDir(), "secret")
	code, out, _ := call(t, "", "", "cluster", "secret", "--metrics-token", missing)
	require.Equal(t, exit.Failure, code)
	require.Empty(t, out)
	require.NoFileExists(t, missing)
}
