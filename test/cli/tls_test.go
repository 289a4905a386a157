//go:build integration

package cli_test

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/cmqtcp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// startTLSServers runs the HTTP and TCP front ends with a certificate, and returns their addresses and the file of the authority.
func startTLSServers(t *testing.T, required, clientsToo bool) (http, tcp, ca string) {
	dir := t.TempDir()
	a, pem, _, err := peerauth.NewAuthority(time.Hour)
	require.NoError(t, err)
	cert, key, err := a.IssueServer([]string{"127.0.0.1"}, time.Hour)
	require.NoError(t, err)
	files := tlsconn.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	ca = filepath.Join(dir, "ca.pem")
	for name, data := range map[string][]byte{files.Cert: cert, files.Key: key, ca: pem} {
		require.NoError(t, os.WriteFile(name, data, 0o600))
	}
	if clientsToo {
		files.ClientCA = ca
	}
	c, err := tlsconn.ReadCertificate(files)
	require.NoError(t, err)
	listen := func(refusal func([]byte) []byte) net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { l.Close() })
		return &tlsconn.Listener{Listener: l, Config: c.Config, Required: required, Refusal: refusal}
	}
	at, log, keys := frontendtest.New(t, clock.Real()), slog.New(slog.DiscardHandler), frontendtest.OneKey("AKIDa", "b", "me")
	backend, producers := frontend.NewBackend(at), frontend.NewProducers(frontendtest.Node, at, nil, log)
	t.Cleanup(producers.Close)
	web, frames := listen(cmqhttp.RefusePlaintext), listen(cmqtcp.RefusePlaintext)
	go cmqhttp.New(cmqhttp.Config{Backend: backend, Keys: keys, Logger: log}).NewHTTPServer().Serve(web)
	go cmqtcp.New(cmqtcp.Config{Backend: backend, Keys: keys, Producers: producers, Logger: log}).Serve(frames)
	return web.Addr().String(), frames.Addr().String(), ca
}

// TestWhereTLSIsRequired checks that a client without TLS gets a clear error, over both protocols.
func TestWhereTLSIsRequired(t *testing.T) {
	http, tcp, _ := startTLSServers(t, true, false)
	for endpoint, line := range map[string]string{"http://" + http: "queue list", "tcp://" + tcp: "send q x"} {
		code, _, errs := call(t, endpoint, "", strings.Fields(line)...)
		require.Equal(t, exit.Failure, code, errs)
		require.Contains(t, errs, "the server accepts only requests over TLS (code 4100/11200)")
		require.Contains(t, errs, "https:// instead of http://, and tcps:// instead of tcp://")
	}
}

// TestTLSThatFails checks that the command adds its TLS flags, or what is wrong with them, to the client's error.
func TestTLSThatFails(t *testing.T) {
	t.Parallel()
	http, tcp, ca := startTLSServers(t, false, true)
	dir := filepath.Dir(ca)
	mustRun(t, "", "cert", "ca", "--dir", dir+"/other")
	mustRun(t, "", "cert", "client", "app", "--dir", dir+"/other")
	cert, key := "--client-cert="+dir+"/other/client-app.pem", "--client-key="+dir+"/other/client-app-key.pem"
	for _, row := range []struct {
		code  int
		flags string
		says  string
	}{
		{exit.Unreachable, "", "a CA that this client does not know … with --server-ca FILE or CMQ_SERVER_CA"},
		{exit.Unreachable, "--server-ca=" + dir + "/other/ca.pem", "not signed by the CA that this client was given … --server-ca FILE"},
		{exit.Unreachable, "--server-ca=" + ca, "requires a client certificate … --client-cert FILE and --client-key FILE"},
		{exit.Unreachable, "--server-ca=" + ca + " " + cert + " " + key, "not signed by a CA that the server accepts … --client-cert FILE"},
		{exit.Usage, cert, "was given without its private key: give both"},
		{exit.Usage, key, "was given without its certificate: give both"},
		{exit.Usage, "--server-ca=" + dir + "/none.pem", "cannot read the CA certificate (--server-ca): open"},
		{exit.Usage, "--server-ca=" + dir + "/key.pem", "contains no CA certificate"},
	} {
		for _, endpoint := range []string{"https://" + http, "tcps://" + tcp} {
			code, _, errs := call(t, endpoint, "", append([]string{"send", "q", "x"}, strings.Fields(row.flags)...)...)
			require.Equal(t, row.code, code, errs)
			require.Regexp(t, `(?s)`+strings.ReplaceAll(regexp.QuoteMeta(row.says), " … ", ".*"), errs)
			require.NotContains(t, errs, "cmq doctor")
		}
	}
	_, plain := newFakeService(t)
	_, _, errs := call(t, "", "", "doctor", "--admin", strings.Replace(plain, "http", "https", 1))
	require.Contains(t, errs, "begin it with http://")
}
