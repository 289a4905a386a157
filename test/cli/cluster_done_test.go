//go:build integration

package cli_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/localfile"
)

// fixedAdminServer returns the address of an admin API that always gives the same response.
func fixedAdminServer(t *testing.T, answer any) string {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { json.NewEncoder(w).Encode(answer) }))
	t.Cleanup(srv.Close)
	return srv.URL
}

func TestResealFailsWhileSecretsAreLeft(t *testing.T) {
	admin := fixedAdminServer(t, adminapi.EncryptionStatus{Key: "new", Encrypted: []adminapi.EncryptedWith{{Key: "old", Secrets: 2}}})
	code, _, errs := call(t, "", "", "cluster", "reseal", "--admin", admin)
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "still not encrypted with the key new: 2")
	require.Contains(t, errs, "keep the old line")
	mustRun(t, "", "cluster", "reseal", "--show", "--admin", admin)
}

func TestFinalizeFailsWhileASetIsBelowTheLevel(t *testing.T) {
	admin := fixedAdminServer(t, adminapi.Levels{Level: 10, Next: 10, Behind: []api.SetID{2}})
	code, out, errs := call(t, "", "", "cluster", "version", "--finalize", "--admin", admin, "-o", "json")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "level 10 has not been confirmed by set 2")
	require.True(t, json.Valid([]byte(out)), out)
	mustRun(t, "", "cluster", "version", "--admin", admin)
}

func TestFinalizeFailsWhileAllNodesRunAnOlderRelease(t *testing.T) {
	admin := fixedAdminServer(t, adminapi.Levels{Level: api.NewestLevel - 1, Next: api.NewestLevel - 1})
	code, _, errs := call(t, "", "", "cluster", "version", "--finalize", "--admin", admin)
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "nothing was finalized")
	require.Contains(t, errs, "install cmq "+api.Level(api.NewestLevel).Release())
	mustRun(t, "", "cluster", "version", "--finalize", "--admin", fixedAdminServer(t, adminapi.Levels{Level: api.NewestLevel, Next: api.NewestLevel}))
}

func TestHelpOfTheSecretNamesAllSteps(t *testing.T) {
	for _, command := range []string{"secret", "reseal"} {
		_, out, _ := call(t, "", "", "cluster", command, "--help")
		require.Regexp(t, `(?s)1\. .*at the end.*2\. .*to the top.*3\. Run cmq cluster reseal.*4\. Remove the old line`, out)
	}
}

func TestUnfinalizedUpgradeIsDistinguishedFromUnknownAction(t *testing.T) {
	for refusal, says := range map[*api.Error]string{
		api.ErrUpgradePending:        "not available until the upgrade of the cluster is finalized",
		api.ErrAction("SendMessage"): "does not support this request",
	} {
		f, endpoint := newFakeService(t)
		f.intercept = func(url.Values) object { return refuse(refusal.Code, refusal.Module, refusal.Text) }
		code, _, errs := call(t, endpoint, "", "send", "q", "x", "--header", "a=b")
		require.Equal(t, exit.Failure, code)
		require.Contains(t, errs, says)
		require.Contains(t, errs, "cmq cluster version --finalize")
	}
}

func TestCertCAFinishesAKilledRunAndKeepsEveryOtherKey(t *testing.T) {
	dir := t.TempDir()
	mustRun(t, "", "cert", "ca", "--dir", dir)
	cert := filepath.Join(dir, "ca.pem")
	made, err := os.ReadFile(cert)
	require.NoError(t, err)

	require.NoError(t, os.Remove(cert))
	code, _, errs := call(t, "", "", "cert", "ca", "--dir", dir)
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "ca-key.pem already exists")

	require.NoError(t, os.WriteFile(localfile.StagedPath(cert), made, 0o644)) // simulates a crash between the two renames
	mustRun(t, "", "cert", "ca", "--dir", dir)
	finished, err := os.ReadFile(cert)
	require.NoError(t, err)
	require.Equal(t, made, finished)
	mustRun(t, "", "cert", "node", "1", "--dir", dir)
}

func TestNodeStatusWaitsThroughAnElection(t *testing.T) {
	var requests atomic.Int64
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) <= 3 {
			http.Error(w, "no leader", http.StatusServiceUnavailable)
			return
		}
		json.NewEncoder(w).Encode(adminapi.Nodes{Nodes: []adminapi.Member{{Node: 1}}})
	}))
	defer srv.Close()
	code, _, errs := call(t, "", "", "node", "status", "--admin", srv.URL)
	require.Equal(t, exit.Failure, code, errs)
	mustRun(t, "", "node", "status", "--wait", "--admin", srv.URL)
}
