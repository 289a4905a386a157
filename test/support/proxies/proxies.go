// Package proxies reads the manual's recipes for HAProxy and nginx, and runs those programs for the tests in test/proxy
// and test/faults. test/aws adapts a recipe with it.
package proxies

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// Recipe returns the first code block below a heading of the manual. The test must be in a folder directly below test.
func Recipe(t *testing.T, page, heading string) string {
	text, err := os.ReadFile(filepath.Join("../../docs", page))
	require.NoError(t, err)
	block := regexp.MustCompile("(?ms)^###? " + regexp.QuoteMeta(heading) + "\n.*?^```\\w*\n(.*?)^```$").FindSubmatch(text)
	require.NotNil(t, block, "%s has no code block below the heading %q", page, heading)
	return string(block[1])
}

// WithoutTLS changes a recipe for HAProxy as docs/operate/cluster.md says for nodes and clients without TLS.
func WithoutTLS(recipe string) string {
	return regexp.MustCompile(`(?m)^ *default-server ssl .*\n| ssl crt .*`).ReplaceAllString(recipe, "")
}

// HAProxy runs a configuration until the test ends. It does not wait until the program accepts connections.
func HAProxy(t *testing.T, config string) (exited <-chan struct{}) {
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	require.NoError(t, os.WriteFile(file, []byte("global\n    maxconn 400\n"+config), 0o600))
	return start(t, "haproxy", "-db", "-f", file)
}

// nginxFrame keeps all files of nginx in its prefix directory, so that it runs without root.
const nginxFrame = `daemon off;
pid nginx.pid;
error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
%s
}
`

// Nginx is like HAProxy, with a configuration for the http block. If the test runs as root, the workers of nginx run as
// the user nobody.
func Nginx(t *testing.T, config string) (exited <-chan struct{}) {
	dir, err := os.MkdirTemp("", "cmq-nginx") // the workers could not enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	require.NoError(t, os.Chmod(dir, 0o755))
	file := filepath.Join(dir, "nginx.conf")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, nginxFrame, config), 0o600))
	return start(t, "nginx", "-e", "stderr", "-p", dir, "-c", file)
}

func start(t *testing.T, name string, args ...string) <-chan struct{} {
	path, err := exec.LookPath(name)
	if err != nil {
		path, err = exec.LookPath("/usr/sbin/" + name) // only root has this directory in PATH
	}
	require.NoError(t, err, "install the Debian package %s, as .ci/run does", name)
	cmd := exec.CommandContext(t.Context(), path, args...)
	// SIGKILL would leave the workers of nginx running.
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stderr = t.Output()
	require.NoError(t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		cmd.Wait() // the signal is the expected result
		close(exited)
	}()
	t.Cleanup(func() { <-exited })
	return exited
}
