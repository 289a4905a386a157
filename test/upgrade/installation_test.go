//go:build integration

package upgrade

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
)

// upgradeManualInstallation takes the changelog's steps on the cluster of the last release's installation page. That
// page printed a first key, left it in a readable file, and served the network without TLS.
func upgradeManualInstallation(t *testing.T) {
	// The nodes listen on loopback, so only the check gets the addresses of the page.
	u := startManualInstallation(t, settings)
	u.takeSteps("http.addr is 10.0.0.1:7670", "--http-addr", "10.0.0.1:7670", "--tcp-addr", "10.0.0.1:7671")

	n := u.c.Nodes[2]
	u.canStop(n, "")
	stop(t, u.c, n)
	require.NoError(t, os.RemoveAll(n.Dir))
	start(u.c, n, u.this) // with the weak key, which only a new cluster refuses
	u.finish("the secret of the first access key is too short, or is the example")
}

// upgradeManualInstallationWithCertificate does the same for nodes that had a certificate, but also plain clients.
func upgradeManualInstallationWithCertificate(t *testing.T) {
	released, _ := binaries(t)
	dir := t.TempDir()
	for _, args := range [][]string{{"ca"}, {"server", "cmq.example.com"}} {
		_, err := command(released, append([]string{"cert", "--dir", dir}, args...)...)
		require.NoError(t, err)
	}
	tls := fmt.Sprintf("\ntls: {cert_file: %s/server.pem, key_file: %[1]s/server-key.pem}", dir)
	u := startManualInstallation(t, settings+tls)

	const cause = "tls.required is not set"
	n := u.c.Nodes[0]
	stop(t, u.c, n)
	require.False(t, requireExit(t, u.c, n, u.this, cause), "a refused start changes no file")
	start(u.c, n, u.released)

	u.takeSteps(cause)
	u.finish("the node has a certificate, but tls.required is false")
}

// manualInstallation is a cluster whose clients do not use TLS.
type manualInstallation struct {
	upgrade
	traffic *traffic
}

func startManualInstallation(t *testing.T, config string) *manualInstallation {
	u := new(manualInstallation)
	u.t = t
	u.released, u.this = binaries(t)
	u.c = cluster.Start(t, cluster.Options{Binary: u.released, Config: config, SecretKey: "choose-a-long-random-text"})
	for _, n := range u.c.Nodes {
		require.NoError(t, os.Chmod(n.Config(), 0o644))
	}
	u.traffic = startTraffic(t, u.c, "traffic")
	return u
}

// takeSteps applies the cures that the new program's --check-config names, and restarts each node with the release and
// then with the new program. cause is the expected complaint about TLS.
func (u *manualInstallation) takeSteps(cause string, checkFlags ...string) {
	t := u.t
	const line = "tls.required: false"
	for _, n := range u.c.Nodes {
		check := append([]string{"server", "--config", n.Config(), "--check-config"}, checkFlags...)
		_, err := command(u.this, check...)
		for _, want := range []string{"has 2 problems", cause, "add this line: " + line, "chmod 600 " + n.Config()} {
			require.ErrorContains(t, err, want)
		}
		require.NoError(t, os.Chmod(n.Config(), 0o600))
		u.c.Edit(n, func(yaml string) string { return yaml + line + "\n" })
		_, err = command(u.this, check...)
		require.NoError(t, err)
	}
	for _, binary := range []string{u.released, u.this} {
		for _, n := range u.c.Nodes {
			operate(t, n, "node", "can-stop", fmt.Sprint(n.ID))
			stop(t, u.c, n)
			start(u.c, n, binary)
			u.traffic.requireProgress()
		}
	}
	finalize(t, u.c)
}

// finish checks that the cluster is healthy, that the doctor has the notice, and that no message is lost.
func (u *manualInstallation) finish(notice string) {
	u.traffic.requireProgress()
	report := operate(u.t, u.c.Nodes[0], "doctor", "--all")
	require.Contains(u.t, strings.Join(strings.Fields(report), " "), notice)
	u.traffic.nothingIsLost()
}
