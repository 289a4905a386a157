//go:build integration

package cli_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/certchain"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func firstCertificate(t *testing.T, path string) *x509.Certificate {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return certchain.Parse(text)[0]
}

func TestRenewalKeepsTheNamesAndLastsAsLongAsTheCA(t *testing.T) {
	dir := t.TempDir()
	mustRun(t, "", "cert", "ca", "--dir", dir)
	ca := firstCertificate(t, dir+"/ca.pem")
	server := func(line string) (int, string) {
		code, _, notes := call(t, "", "", append([]string{"cert", "server", "--dir", dir}, strings.Fields(line)...)...)
		return code, notes
	}
	for _, line := range []string{"", "--only", "a --days 0"} {
		code, notes := server(line)
		require.Equal(t, exit.Usage, code, notes)
	}
	for _, step := range []struct {
		line, names string
		days        int // 0: until the CA expires
		says        string
	}{
		{"a 10.0.0.1", "a 10.0.0.1", 0, "when its CA expires\nIf Safari"},
		{"b A", "a b 10.0.0.1", 0, "names: a, b, 10.0.0.1 (kept)\n"},
		{"--days 825", "a b 10.0.0.1", 825, "a (kept)"},
		{"", "a b 10.0.0.1", 0, "when its CA expires"},
		{"b --only", "b", 0, "names: b\n"},
		{"--days 9999", "b", 0, "when its CA expires"},
		{"", "b", 0, "when its CA expires"},
	} {
		code, notes := server(step.line)
		require.Equal(t, exit.OK, code, notes)
		require.Contains(t, notes, step.says)
		leaf := firstCertificate(t, dir+"/server.pem")
		require.Contains(t, notes, "valid until "+leaf.NotAfter.Format(time.RFC3339))
		require.Equal(t, strings.Fields(step.names), certchain.Names(leaf), step.line)
		if step.days == 0 {
			require.Equal(t, ca.NotAfter, leaf.NotAfter)
			continue
		}
		require.Equal(t, time.Duration(step.days)*24*time.Hour, leaf.NotAfter.Sub(leaf.NotBefore)+time.Second)
		require.NotContains(t, notes, "Safari")
	}

	// The names and the new lifetime also hold with a new CA.
	next := t.TempDir()
	mustRun(t, "", "cert", "ca", "--dir", next, "--days", "5000")
	require.NoError(t, os.Rename(dir+"/server.pem", next+"/server.pem"))
	mustRun(t, "", "cert", "server", "--dir", next)
	require.Equal(t, firstCertificate(t, next+"/ca.pem").NotAfter, firstCertificate(t, next+"/server.pem").NotAfter)

	require.NoError(t, os.WriteFile(dir+"/server.pem", []byte("damaged"), 0o600))
	code, notes := server("a")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, notes, "give all names with --only")
	code, notes = server("a --only")
	require.Equal(t, exit.OK, code, notes)
}

func TestDoctorJudgesTheCertificateForClients(t *testing.T) {
	const long = 1000 * time.Hour
	for name, row := range map[string]struct {
		host, env string
		ca, leaf  time.Duration // both began an hour ago
		level     string        // of the finding about the certificate
		says      string
	}{
		"healthy":    {"127.0.0.1", "CMQ_ENDPOINT=https://$http", long, long, "", ""},
		"CA ends":    {"127.0.0.1", "", 10 * time.Minute, long, "warning", `expires with its CA "CN=cmq nodes"`},
		"expired":    {"127.0.0.1", "CMQ_SERVER_CA=$ca", long, -time.Minute, "error", "expired at"},
		"proxy":      {"proxy", "CMQ_ENDPOINT=https://proxy:7670", long, long, "notice", "is for proxy, not for its"},
		"wrong name": {"b", "CMQ_ENDPOINT=https://$http", long, long, "warning", "is for b, not for its address $http"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			authority, ca, _, err := peerauth.NewAuthority(row.ca)
			require.NoError(t, err)
			cert, key, err := authority.IssueServer([]string{row.host}, row.leaf)
			require.NoError(t, err)
			for name, data := range map[string][]byte{"cert": slices.Concat(cert, ca), "key": key, "ca": ca} {
				require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
			}
			n := nodetest.Start(t, 1, nodetest.OnSockets(t), func(o *node.Options) {
				o.ClientTLS = tlsconn.Files{Cert: dir + "/cert", Key: dir + "/key"}
			}).Node(1)
			expand := strings.NewReplacer("$http", n.Options.HTTP.Addr().String(), "$ca", dir+"/ca").Replace
			var out bytes.Buffer
			a := &app.App{Stdout: &out, Stderr: &out, Environ: []string{"HOME=" + dir, expand(row.env)}}
			admin := n.Options.Admin.Addr().String()
			code := cli.Run(t.Context(), a, cli.StartNode, []string{"doctor", "--admin", admin})
			if row.level == "" { // a busy machine may cause other findings
				require.Contains(t, out.String(), "checked: /livez")
				require.NotContains(t, out.String(), "TLS certificate")
				return
			}
			finding := row.level + ": .*\n +the node's TLS certificate for clients " + expand(row.says)
			require.Regexp(t, finding, out.String())
			if row.level != "notice" {
				require.Equal(t, exit.Failure, code)
			}
		})
	}
}

// Requests that do not use the SDK, such as those of cmq receive --lambda, follow a new CA and client certificate.
func TestCommandsReadTheirTLSFilesAgain(t *testing.T) {
	dir := t.TempDir()
	target := connection.Target{CA: dir + "/ca", Cert: dir + "/cert", CertKey: dir + "/key"}
	// serve starts a server with a new CA, and gives the client that CA and a certificate from it.
	serve := func(host string) string {
		authority, ca, _, err := peerauth.NewAuthority(time.Hour)
		require.NoError(t, err)
		cert, key, err := authority.IssueClient("app", time.Hour)
		require.NoError(t, err)
		for path, data := range map[string][]byte{target.CA: ca, target.Cert: cert, target.CertKey: key} {
			require.NoError(t, os.WriteFile(path, data, 0o600))
		}
		cert, key, err = authority.IssueServer([]string{host}, time.Hour)
		require.NoError(t, err)
		pair, err := tls.X509KeyPair(cert, key)
		require.NoError(t, err)
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.TLS = &tls.Config{
			Certificates: []tls.Certificate{pair}, ClientCAs: x509.NewCertPool(),
			ClientAuth: tls.RequireAndVerifyClientCert,
		}
		s.TLS.ClientCAs.AppendCertsFromPEM(ca)
		s.StartTLS()
		t.Cleanup(s.Close)
		return s.URL
	}
	old := serve("127.0.0.1")
	target.Endpoints = []string{old}
	config, err := target.TLSConfig()
	require.NoError(t, err)
	get := func(url string) error {
		transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}
		response, err := (&http.Client{Transport: transport}).Get(url)
		if err == nil {
			response.Body.Close()
		}
		return err
	}
	require.NoError(t, get(old))
	renewed := serve("127.0.0.1")
	require.NoError(t, get(renewed))
	require.ErrorContains(t, get(old), "unknown authority")
	require.NoError(t, os.Remove(target.CA))
	require.NoError(t, os.WriteFile(target.CertKey, nil, 0o600))
	require.NoError(t, get(renewed), "the last usable files stay in use")
	require.ErrorAs(t, get(serve("10.0.0.1")), new(x509.HostnameError))
}
