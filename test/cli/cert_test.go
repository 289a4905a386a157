//go:build integration

package cli_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

func TestCert(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs") // the command creates it
	code, _, errs := call(t, "", "", "cert", "node", "2", "--dir", dir)
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "create a certificate authority first")
	code, out, _ := call(t, "", "", "cert", "ca", "--dir", dir)
	require.Equal(t, exit.OK, code)
	require.Contains(t, out, filepath.Join(dir, "ca-key.pem"))
	code, _, errs = call(t, "", "", "cert", "ca", "--dir", dir)
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "already exists and was not overwritten")

	code, _, _ = call(t, "", "", "cert", "node", "2", "--dir", dir, "--cluster", "a shop: ours", "--days", "30")
	require.Equal(t, exit.OK, code)
	files := peerauth.Files{Cert: filepath.Join(dir, "node-2.pem"), Key: filepath.Join(dir, "node-2-key.pem"), CA: filepath.Join(dir, "ca.pem")}
	c, err := peerauth.ReadCertificate(files, peerauth.Name{Cluster: "a shop: ours", Node: 2})
	require.NoError(t, err)
	require.WithinDuration(t, time.Now().Add(30*24*time.Hour), c.Expires(), time.Minute)
	st, err := os.Stat(files.Key)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), st.Mode())

	for _, args := range [][]string{{"cert", "node", "x"}, {"cert", "node", "0"}, {"cert", "node", "1", "--days", "0"}, {"cert", "ca", "--days=99999999"}} {
		code, _, _ = call(t, "", "", append(args, "--dir", dir)...)
		require.Equal(t, exit.Usage, code, args)
	}
}

// TestCertOfServer checks that invalid host names are rejected, and that client certificates can be issued.
func TestCertOfServer(t *testing.T) {
	dir := t.TempDir()
	mustRun(t, "", "cert", "ca", "--dir", dir)
	for _, row := range []struct{ hosts, want string }{
		{"10.0.0.1,CMQ.example.com. [::1]", "give it without scheme, port and brackets"},
		{"https://cmq.example.com", "without scheme"},
		{"localhost:7670", "without scheme, port"},
		{"b\u00fccher.example", "begins with xn--"},
		{"10.0.0.256", "a host name cannot end in a number"},
		{"-x", "unknown"},
		{"a..b", "not a valid host name"},
		{"x-.example", "not a valid host name"},
		{"a.*.b", "not a valid host name"},
		{",", "contains no host name"},
		{"10.0.0.1,CMQ.example.com. ::1 *.cmq.example xn--bcher-kva.example cmq_1", ""},
	} {
		code, _, errs := call(t, "", "", append([]string{"cert", "server", "--dir", dir}, strings.Fields(row.hosts)...)...)
		if row.want != "" {
			require.Equal(t, exit.Usage, code, row.hosts)
			require.Contains(t, errs, row.want)
			continue
		}
		require.Equal(t, exit.OK, code, errs)
		pair, err := tls.LoadX509KeyPair(dir+"/server.pem", dir+"/server-key.pem")
		require.NoError(t, err)
		require.Equal(t, []string{"cmq.example.com", "*.cmq.example", "xn--bcher-kva.example", "cmq_1"}, pair.Leaf.DNSNames)
		require.Len(t, pair.Leaf.IPAddresses, 2)
	}
	mustRun(t, "", "cert", "client", "app-1", "--dir", dir)
	pair, err := tls.LoadX509KeyPair(dir+"/client-app-1.pem", dir+"/client-app-1-key.pem")
	require.NoError(t, err)
	require.Equal(t, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, pair.Leaf.ExtKeyUsage)
	code, _, errs := call(t, "", "", "cert", "client", "../x", "--dir", dir)
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "is not a valid client name")
}
