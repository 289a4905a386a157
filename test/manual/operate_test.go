//go:build integration

package manual

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
	"github.com/opencmq/cmq/test/support/subprocess"
)

// TestOperate follows the operator's pages for three machines, on three loopback addresses. It installs a cluster, and then runs the
// later pages against it.
func TestOperate(t *testing.T) {
	t.Parallel()
	var places []string
	var taken []net.Listener
	admins := make([]string, 3)
	for i := range admins {
		for port := 7670; port < 7674; port++ {
			l, err := loopback.Listen()
			require.NoError(t, err)
			taken = append(taken, l)
			host := fmt.Sprintf("10.0.0.%d", i+1)
			if port == 7673 {
				admins[i], host = l.Addr().String(), "127.0.0.1"
			}
			if port != 7673 || i == 0 {
				places = append(places, fmt.Sprintf("%s:%d", host, port), l.Addr().String())
			}
		}
	}
	etc := t.TempDir()
	places = append(places, "/etc/cmq", etc, "10.0.0.1 10.0.0.2 10.0.0.3", loopback.Host()+" 10.0.0.2 10.0.0.3")
	places = append(places, "10.0.0.1, 10.0.0.2", loopback.Host()+", 10.0.0.2")
	s := newShell(t, build(t), places...)
	for _, l := range taken {
		require.NoError(t, l.Close())
	}
	configs := make([]string, len(admins))
	s.page(filepath.Join(operatePages, "install.md"), func(b *block) {
		switch {
		case b.language == "yaml":
			for i := range configs {
				configs[i] = filepath.Join(etc, fmt.Sprintf("node%d.yaml", i+1))
				require.NoError(t, os.WriteFile(configs[i], []byte(s.places.Replace(s.configuration(b.text, i+1))), 0o600))
			}
		case strings.Contains("\n"+b.text, "\ncmq server "):
			s.startServers(configs, admins)
		}
	})
	s.page(filepath.Join(operatePages, "security.md"), func(*block) {})
}

// configuration adapts the page's configuration to the node with this id.
func (s *shell) configuration(text string, id int) string {
	head, own, found := strings.Cut(text, "\nauth:")
	require.True(s.t, found)
	head = strings.Replace(head, "\n  id: 1\n", fmt.Sprintf("\n  id: %d\n", id), 1)
	head = strings.Replace(head, "/var/lib/cmq", filepath.Join(s.dir, fmt.Sprintf("node%d", id)), 1)
	return head + "\nauth:" + strings.ReplaceAll(own, "10.0.0.1:", fmt.Sprintf("10.0.0.%d:", id))
}

// startServers runs a node for each configuration until the test ends, and waits until all serve.
func (s *shell) startServers(configs, admins []string) {
	for i, config := range configs {
		log, err := os.Create(filepath.Join(s.dir, fmt.Sprintf("node%d.log", i+1)))
		require.NoError(s.t, err)
		node := exec.Command(s.binary, "server", "--config", config, "--admin-addr", admins[i])
		node.Env, node.Stdout, node.Stderr = s.env, log, log
		require.NoError(s.t, subprocess.Start(node))
		s.t.Cleanup(func() {
			require.NoError(s.t, node.Process.Signal(syscall.SIGTERM))
			err := node.Wait()
			log.Close()
			said, _ := os.ReadFile(log.Name())
			require.NoError(s.t, err, "%s", said)
		})
	}
	for _, admin := range admins {
		require.NoError(s.t, cluster.Eventually(waitLimit, func() error {
			_, err := cluster.Get("http://" + admin + "/readyz")
			return err
		}))
	}
}
