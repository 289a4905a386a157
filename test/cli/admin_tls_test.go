//go:build integration

package cli_test

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// Node 1 requires TLS at its admin address, node 2 offers it, and node 3 has no certificate. The certificate names only
// localhost, and clients need one of their own.
func TestCommandsUseTLSAtTheAdminAddress(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, data []byte) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
		return filepath.Join(dir, name)
	}
	authority, ca, _, err := peerauth.NewAuthority(time.Hour)
	require.NoError(t, err)
	_, otherCA, _, err := peerauth.NewAuthority(time.Hour)
	require.NoError(t, err)
	cert, key, err := authority.IssueServer([]string{"localhost"}, 19*time.Minute) // it began an hour ago
	require.NoError(t, err)
	files := tlsconn.Files{Cert: write("cert", cert), Key: write("key", key), ClientCA: write("ca", ca)}
	c := nodetest.Start(t, 3, nodetest.OnSockets(t), func(o *node.Options) {
		if o.ID != 3 {
			o.ClientTLS, o.AdminTLSRequired = files, o.ID == 1
		}
	})
	address := func(n *nodetest.Node) string { return n.Options.Admin.Addr().String() }
	named := func(n *nodetest.Node) string { return strings.Replace(address(n), "127.0.0.1", "localhost", 1) }
	expand := strings.NewReplacer("$required", named(c.Node(1)), "$offered", named(c.Node(2)), "$plain", named(c.Node(3)),
		"$unnamed", address(c.Node(1)), "$ca", files.ClientCA, "$other", write("other", otherCA), "$dir", dir).Replace

	for _, row := range []struct {
		env, line string
		fails     bool
		says      string
	}{
		{line: "key create --operator --admin https://$required --server-ca $ca"},
		{line: "key list --admin $required --server-ca $ca"},
		{line: "key list --admin https://$offered --server-ca $ca"},
		{line: "key list --admin http://$offered"},
		{line: "backup create $dir/backup --admin https://$required --server-ca $ca"},
		{env: "CMQ_SERVER_CA=$ca", line: "key list --admin http://$unnamed"},
		{env: "CMQ_SERVER_CA=$ca", line: "key list --admin $plain"},
		{env: "CMQ_SERVER_CA=$dir/none", line: "key list --admin $plain", says: "warning: cannot read the CA"},
		{line: "key list --admin http://$plain --server-ca $ca", says: "is not encrypted, although a CA was given"},
		{line: "key list --admin $plain --server-ca $ca", says: "is not encrypted"}, // the CA may be for the endpoint
		{line: "node list --admin $plain --server-ca $ca", fails: true, says: "does not use TLS"},
		{line: "key list --admin http://$required", fails: true, says: "tls.admin_required"},
		{line: "doctor --admin http://$required", fails: true, says: "tls.admin_required"},
		{line: "key list --admin https://$offered", fails: true, says: "--server-ca FILE"},
		{line: "key list --admin https://$offered --server-ca $other", fails: true, says: "unknown authority"},
		{line: "key create --operator --admin $offered --server-ca $other", fails: true, says: "unknown authority"},
		{line: "doctor --admin http://$offered --server-ca $other", fails: true, says: "unknown authority"},
		{env: "CMQ_SERVER_CA=$other", line: "backup create $dir/b --admin $offered", fails: true, says: "unknown authority"},
		{env: "CMQ_SERVER_CA=$dir/none", line: "key list --admin $offered", fails: true, says: "unknown authority"},
		{line: "key list --admin https://$unnamed --server-ca $ca", fails: true, says: "that the certificate names"},
		{line: "key list --admin $offered --server-ca $dir/none", fails: true, says: "cannot read the CA"},
		// These two fail because the certificate is in the last quarter of its lifetime.
		{line: "doctor --all --admin https://$required --server-ca $ca", fails: true, says: "node 3 of cluster"},
		{line: "cluster status --admin https://$required --server-ca $ca", fails: true, says: "  REPLICAS  "},
	} {
		var out bytes.Buffer
		a := &app.App{Stdout: &out, Stderr: &out, Environ: []string{"HOME=" + dir, expand(row.env)}}
		code := cli.Run(t.Context(), a, cli.StartNode, strings.Fields(expand(row.line)))
		require.Equal(t, row.fails, code != 0, "%s\n%s", row.line, &out)
		require.Contains(t, out.String(), row.says, row.line)
		if row.says == "" {
			require.NotContains(t, out.String(), "although a CA", row.line)
		}
	}

	for path, refused := range map[string]bool{"/livez": false, "/readyz": false, "/metrics": true, "/cluster/node/2/livez": true} {
		response, err := http.Get("http://" + address(c.Node(1)) + path)
		require.NoError(t, err)
		response.Body.Close()
		require.Equal(t, refused, response.StatusCode == http.StatusForbidden, path)
	}

	// A command that continues at another node accepts the name that the user gave, and never gives up TLS.
	o := &app.Operator{App: new(app.App), Admin: named(c.Node(2)), ResponderAnnounced: true}
	o.App.Target.CA = files.ClientCA
	_, err = app.Get(t.Context(), o.At(address(c.Node(1))), adminapi.GetState, nil)
	require.NoError(t, err)
	_, err = app.Get(t.Context(), o.At(address(c.Node(3))), adminapi.GetState, nil)
	require.ErrorContains(t, err, "does not use TLS")

	// A backup job trusts the node's own certificate, which may be renewed just before the job, or while it runs.
	startJob := func() *adminapi.Client {
		job := &app.Operator{App: new(app.App)}
		job.UseLocalNode(address(c.Node(1)), files.Cert)
		admin, err := job.UnsignedClient()
		require.NoError(t, err)
		return admin
	}
	running := startJob()
	cert, key, err = authority.IssueServer([]string{"localhost"}, time.Hour)
	require.NoError(t, err)
	write("cert", cert)
	write("key", key)
	for _, admin := range []*adminapi.Client{startJob(), running} {
		_, err = adminapi.GetState.Call(t.Context(), admin, nil)
		require.NoError(t, err)
	}
}
