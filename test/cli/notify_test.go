//go:build integration && unix

package cli_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// serviceManager listens on a socket as systemd does. The socket's path is short, because systems allow only about 100 bytes.
func serviceManager(t *testing.T) (socket string, next func() string) {
	dir, err := os.MkdirTemp("", "cmq")
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket = filepath.Join(dir, "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return socket, func() string {
		b := make([]byte, 4096)
		n, err := conn.Read(b)
		require.NoError(t, err)
		return string(b[:n])
	}
}

func TestServerNotifiesTheServiceManager(t *testing.T) {
	socket, next := serviceManager(t)
	dir := filepath.Join(t.TempDir(), "d")
	node := &fakeNode{failed: make(chan struct{}), ready: make(chan struct{})}
	a := &app.App{Stdout: new(syncBuffer), Stderr: new(syncBuffer), Environ: withFirstKey("NOTIFY_SOCKET=" + socket)}
	start := func(_ context.Context, o servercmd.NodeOptions) (servercmd.Process, error) {
		node.options = o
		return node, nil
	}
	ended := make(chan int)
	go func() {
		ended <- cli.Run(t.Context(), a, start, strings.Fields("server --http-addr 127.0.0.1:0 --tcp-addr off --peer-addr off --admin-addr off --shutdown-deadline 2m "+
			"--data-dir "+dir))
	}()
	require.Equal(t, "STATUS=reading the data in "+dir, next())
	require.Equal(t, "STATUS=not ready: set 3 has no leader", next())
	close(node.ready)
	require.Equal(t, "READY=1\nSTATUS=serving", next())
	sendInterrupt(t)
	require.Equal(t, "STOPPING=1\nSTATUS=stopping\nEXTEND_TIMEOUT_USEC=135000000", next())
	require.Equal(t, exit.OK, <-ended)
}

// TestServerRunsWithoutAServiceManager checks that a missing notification socket does not keep the node from serving.
func TestServerRunsWithoutAServiceManager(t *testing.T) {
	environ := withFirstKey("NOTIFY_SOCKET=/nowhere/notify")
	code, errs := runServer(t, environ, "--data-dir", filepath.Join(t.TempDir(), "d"))
	require.Equal(t, exit.OK, code, errs)
	require.Contains(t, errs, "NOTIFY_SOCKET")
}
