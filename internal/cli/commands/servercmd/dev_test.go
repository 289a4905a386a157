package servercmd

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/node/config"
)

// TestCertificateOfDev checks that cmq dev keeps its certificate across restarts, unless the address for clients changes.
func TestCertificateOfDev(t *testing.T) {
	d := &devCluster{dir: t.TempDir()}
	at := func(addr string) *x509.Certificate {
		d.conf.HTTP.Addr = addr
		files, err := d.certificate()
		require.NoError(t, err)
		pair, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
		require.NoError(t, err)
		return pair.Leaf
	}
	first := at("127.0.0.1:7670")
	require.Equal(t, first.SerialNumber, at("localhost:7670").SerialNumber)
	other := at("10.1.2.3:7670")
	require.NoError(t, other.VerifyHostname("10.1.2.3"))
	require.NoError(t, other.VerifyHostname("localhost"))
	require.Equal(t, first.AuthorityKeyId, other.AuthorityKeyId, "clients trust it already")
}

// TestDevTakesFreePorts checks that busy default ports are replaced by free ports.
func TestDevTakesFreePorts(t *testing.T) {
	var taken []string
	conf := config.Default()
	for _, to := range []*config.Listener{&conf.HTTP, &conf.TCP, &conf.Peer.Listener, &conf.Admin} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer l.Close()
		to.Addr = l.Addr().String()
		taken = append(taken, to.Addr)
	}
	d := &devCluster{app: new(app.App), nodes: 1, dir: "d", conf: conf, addrGiven: func(string) bool { return false }}
	options, all, err := d.listen([]config.Config{conf})
	require.NoError(t, err)
	defer options[0].Listeners.Close()
	require.Equal(t, taken, d.busyAddrs)
	require.Contains(t, d.addressesText(all), "Other programs use "+strings.Join(taken, ", ")+", so free ports were chosen.")
	require.Contains(t, d.addressesText(all), "paste the export line again")
	require.NotContains(t, taken, all[0].HTTP)
}

func TestPortsCountUp(t *testing.T) {
	d := &devCluster{nodes: 3, dir: "d", conf: config.Default()}
	d.conf.Auth.SecretID, d.conf.Auth.SecretKey = "a", "b"
	configs, err := d.configs()
	require.NoError(t, err)
	for i, want := range []string{"127.0.0.1:7670", "127.0.0.1:7680", "127.0.0.1:7690"} {
		require.Equal(t, want, configs[i].HTTP.Addr)
	}
	require.Equal(t, "127.0.0.1:7693", configs[2].Admin.Addr)
	d.conf.HTTP.Addr = "127.0.0.1:65530"
	_, err = d.configs()
	require.ErrorContains(t, err, "increase by 10")
}

// TestDevLinksTheProgram checks that the link of an earlier start is replaced. A regular file in its place is kept, and the printed
// commands then use the full path.
func TestDevLinksTheProgram(t *testing.T) {
	program, err := os.Executable()
	require.NoError(t, err)
	d := &devCluster{dir: t.TempDir()}
	link := filepath.Join(d.dir, devBin, "cmq")
	require.NoError(t, replaceLink(link, "removed-by-go-run"))
	require.Equal(t, invocation{pathSetting: " PATH='" + filepath.Dir(link) + `':"$PATH"`, command: "cmq"}, d.linkProgram())
	target, err := os.Readlink(link)
	require.NoError(t, err)
	require.Equal(t, program, target)

	require.NoError(t, os.Remove(link))
	require.NoError(t, os.WriteFile(link, []byte("the user's file"), 0o600))
	require.Equal(t, invocation{command: output.ShellQuote(program)}, d.linkProgram())
	kept, err := os.ReadFile(link)
	require.NoError(t, err)
	require.Equal(t, "the user's file", string(kept))
}

// The nodes of cmq dev start concurrently, with one list of addresses.
func TestNodesDoesNotWriteToTheSharedAddresses(t *testing.T) {
	shared := make([]NodeAddrs, 2)
	o := NodeOptions{Cluster: shared[:1]}
	o.Config.Node.ID, o.Config.Cluster.Nodes = 1, []config.Peer{{ID: 1}}
	require.Len(t, o.Nodes(), 1)
	require.Zero(t, shared[1])
}
