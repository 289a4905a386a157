//go:build integration

package cli_test

import (
	"context"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/node/config"
)

// runInContainer runs a command with only these variables.
func runInContainer(environ []string, args ...string) (code int, output string) {
	out := new(syncBuffer)
	code = cli.Run(context.Background(), &app.App{Stdout: out, Stderr: out, Environ: environ}, cli.StartNode, args)
	return code, out.String()
}

func directoryWith(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func TestDefaultVariablesRankBelowEveryOtherSource(t *testing.T) {
	for _, row := range []struct{ file, variable, flag, want string }{
		{want: ":1111"},
		{file: "http: {advertise: 'a:1'}", want: ":1111"},
		{file: "http: {addr: '127.0.0.1:7670'}", want: "127.0.0.1:7670"},
		{file: "http: {addr: ':2222'}", variable: "CMQ_HTTP_ADDR=:3333", want: ":3333"},
		{flag: "--http-addr=:4444", want: ":4444"},
	} {
		file := filepath.Join(directoryWith(t, map[string]string{"cmq.yaml": row.file}), "cmq.yaml")
		environ := strings.Fields("CMQ_SECRET_ID=a CMQ_SECRET_KEY=b CMQ_DEFAULT_HTTP_ADDR=:1111 " + row.variable)
		code, out := runInContainer(environ, append([]string{"server", "--print-config", "--config", file}, strings.Fields(row.flag)...)...)
		require.Equal(t, exit.OK, code, out)
		require.Contains(t, out, row.want, row)
	}
}

func TestReadyFailsOnlyWithExitCode1(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "[+] disk ok\n[!] contact too few other nodes answer this node", http.StatusServiceUnavailable)
	}))
	code, out := runInContainer(nil, "ready", "--admin", node.URL)
	require.Equal(t, exit.Failure, code)
	require.Contains(t, out, "too few other nodes")
	require.NotContains(t, out, "disk ok")
	node.Close()
	code, out = runInContainer(nil, "ready", "--admin", node.URL)
	require.Equal(t, exit.Failure, code, out)
}

func TestNodeConfigHasTheIDAndTheZoneOfThePod(t *testing.T) {
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/nodes/machine-1" || r.Header.Get("Authorization") != "Bearer secret" {
			http.Error(w, `{"message":"forbidden"}`, http.StatusForbidden)
			return
		}
		io.WriteString(w, `{"metadata":{"labels":{"topology.kubernetes.io/zone":"eu-1b"}}}`)
	}))
	defer api.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	dir := directoryWith(t, map[string]string{"token": "secret", "namespace": "queues", "ca.crt": string(ca)})
	host, port, err := net.SplitHostPort(api.Listener.Addr().String())
	require.NoError(t, err)
	file := filepath.Join(dir, "node.yaml")
	run := func(pod, machine string) (int, string) {
		return runInContainer([]string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port},
			"kubernetes", "node-config", file, "--service-account-dir", dir, "--node-ids", "1,2,3,6", "--pod", pod, "--machine", machine)
	}
	code, out := run("4", "machine-2")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, out, "reading the zone of machine machine-2: forbidden (status 403)")
	code, out = run("5", "machine-1")
	require.Equal(t, exit.Usage, code, out)
	require.NoFileExists(t, file)

	code, out = run("4", "machine-1")
	require.Equal(t, exit.OK, code, out)
	c, err := config.Load(config.Sources{File: file, Environ: []string{"CMQ_SECRET_ID=a", "CMQ_SECRET_KEY=b"}})
	require.NoError(t, err)
	require.Equal(t, config.Node{ID: 6, Zone: "eu-1b"}, c.Node)
}
