//go:build integration

package cli_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/credentials"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestClusterVersion(t *testing.T) {
	node := adminapi.NodeLevel{Node: 1, Reachable: true, Version: "0.10.0", Level: 10}
	old := adminapi.Levels{Level: 9, Release: "0.9.0", Next: 10, Nodes: []adminapi.NodeLevel{node}}
	current := adminapi.Levels{Level: 10, Release: "0.10.0", Next: 10, Nodes: []adminapi.NodeLevel{node}}
	waiting := adminapi.Levels{Level: 9, Release: "0.9.0", Next: 9, Nodes: []adminapi.NodeLevel{node, {Node: 2, Replicas: 3}}, Waits: []string{"node 2 is asleep"}}
	answer := func(status int, l adminapi.Levels) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) {
			w.WriteHeader(status)
			json.NewEncoder(w).Encode(l)
		}
	}
	for name, row := range map[string]struct {
		answer      func(http.ResponseWriter)
		finalize    bool
		code        int
		stdout, err string
	}{
		"a newer one is possible": {answer(200, old), false, exit.OK, "can be raised to feature level 10", ""},
		"it has to wait":          {answer(200, waiting), false, exit.OK, "cannot be raised yet: node 2 is asleep", ""},
		"in force now":            {answer(200, current), true, exit.OK, "is at feature level 10 (needs cmq 0.10.0 or later)", ""},
		"one has gone":            {answer(200, waiting), false, exit.OK, "2     3         no         unknown  unknown", ""},
		"refused":                 {answer(409, waiting), true, exit.Failure, "", "node 2 is asleep"},
		"another program":         {func(w http.ResponseWriter) { w.WriteHeader(404) }, false, exit.Failure, "", "is this the admin address"},
		"not a node":              {answer(200, adminapi.Levels{}), false, exit.Failure, "", "is this the admin address"},
		"without a leader":        {func(w http.ResponseWriter) { http.Error(w, "no leader", http.StatusServiceUnavailable) }, true, exit.Failure, "", "no leader"},
	} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path != adminapi.GetLevels.Path:
			case (r.Method == http.MethodPost) == row.finalize:
				row.answer(w)
			case row.finalize:
				answer(200, old)(w)
			}
		}))
		args := []string{"cluster", "version", "--admin", srv.URL}
		if row.finalize {
			args = append(args, "--finalize")
		}
		code, out, errs := call(t, "", "", args...)
		srv.Close()
		require.Equal(t, row.code, code, name)
		require.Contains(t, out, row.stdout, name)
		require.Contains(t, errs, row.err, name)
	}
	code, _, errs := call(t, "", "", "cluster", "version", "--admin", "127.0.0.1:1")
	require.Equal(t, exit.Unreachable, code)
	require.Contains(t, errs, "is the node running")
	code, _, errs = call(t, "", "", "cluster", "version", "--admin", "ftp://x")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "is not an admin address")
}

// TestWhileAClusterWaitsForItsNodes starts one of two real nodes. Every command must report that the cluster waits for a node, and
// not that data was lost.
func TestWhileAClusterWaitsForItsNodes(t *testing.T) {
	dir := t.TempDir()
	errs, code := newStderrWatcher(), make(chan int)
	away, err := net.Listen("tcp", "127.0.0.1:0") // never responds
	require.NoError(t, err)
	defer away.Close()
	go closeAll(away)
	secretFile := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, credentials.MakeSecret(secretFile))
	started := make(chan servercmd.NodeAddrs, 1)
	a := &app.App{Stdout: new(syncBuffer), Stderr: errs, Environ: withFirstKey()}
	start := func(ctx context.Context, o servercmd.NodeOptions) (servercmd.Process, error) {
		started <- o.Listeners.Ports(&o.Config)
		return cli.StartNode(ctx, o)
	}
	go func() {
		code <- cli.Run(t.Context(), a, start, []string{"server", "--data-dir", dir, "--http-addr", "127.0.0.1:0", "--tcp-addr", "off", "--admin-addr", "127.0.0.1:0",
			"--peer-addr", "127.0.0.1:0", "--cluster-nodes", "1=here:1,2=" + away.Addr().String(),
			"--cluster-secret-file", secretFile})
	}()
	p := <-started
	require.Contains(t, errs.next("waiting for a cluster"), "INFO", "nodes that start together wait for each other")
	const why = "node 2 has not answered"
	for line, want := range map[string]struct {
		code int
		says string
	}{
		"queue create q":  {exit.Unreachable, "/v2/index.php is running, but cannot serve requests now: "},
		"queue list":      {exit.Unreachable, "the server is running, but is waiting for other nodes"},
		"cluster status":  {exit.Failure, "node 1 has not joined a cluster yet: " + why},
		"cluster version": {exit.Failure, "this node waits for a cluster: " + why},
		"key list":        {exit.Failure, "this node waits for a cluster: " + why},
		"doctor":          {exit.Failure, "the node has not joined a cluster yet: " + why},
	} {
		args := strings.Fields(line)
		if args[0] != "queue" {
			args = append(args, "--admin", p.Admin)
		}
		code, out, errs := call(t, "http://"+p.HTTP, "", args...)
		require.Equal(t, want.code, code, line)
		require.Contains(t, out+errs, want.says, line)
		require.NotContains(t, out+errs, "recover", line)
		require.NotContains(t, out+errs, "cmq dev", line)
	}
	sendInterrupt(t)
	require.Equal(t, exit.OK, <-code)
	status, _, _ := call(t, "", "", "cluster", "status", "--admin", "127.0.0.1:1")
	require.Equal(t, exit.Unreachable, status)
}

// TestClientAddressIsRejectedAsAdminAddress also covers an address at which another service listens.
func TestClientAddressIsRejectedAsAdminAddress(t *testing.T) {
	away, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer away.Close()
	go closeAll(away)
	frontend := newHTTPServer(t)
	for _, line := range []string{"key list", "key create", "cluster version", "cluster status", "cluster reseal", "cluster reseal --show"} {
		for _, at := range []string{frontend, "http://" + away.Addr().String()} {
			code, out, errs := call(t, "", "", append(strings.Fields(line), "--admin", at)...)
			require.NotEqual(t, exit.OK, code, line)
			require.Empty(t, out, line)
			require.Regexp(t, `(is this|check that this is) (the|its) admin address`, errs, line)
		}
	}
}

// TestDefaultAddressNamesTheResponder: without --admin any cluster on this machine may respond, so the command names it. Standard
// output does not change.
func TestDefaultAddressNamesTheResponder(t *testing.T) {
	withDev(t, t.TempDir(), func(p servercmd.NodeAddrs, _ *devRun) {
		for line, fails := range map[string]bool{"key list": false, "cluster version": false, "cluster status": false, "key disable AKIDnone": true} {
			run := func(args ...string) (stdout, stderr string) {
				var out, errs bytes.Buffer
				a := &app.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &errs, AdminAddr: "http://" + p.Admin}
				code := cli.Run(t.Context(), a, cli.StartNode, append(strings.Fields(line), args...))
				if !strings.Contains(out.String(), "a disk write") { // status rightly fails for a slow or stalled disk
					require.Equal(t, fails, code != exit.OK, errs.String())
				}
				return out.String(), errs.String()
			}
			out, errs := run()
			require.Contains(t, errs, `cmq: connected to node 1 of cluster "dev" at http://`+p.Admin+"; use --admin to choose another node\n", line)
			require.Equal(t, 1, strings.Count(errs, "cmq: connected to"), line)
			require.Eventually(t, func() bool { // a new cluster needs a moment to reach its feature level
				same, quiet := run("--admin", p.Admin)
				out, _ = run()
				return same == out && !strings.Contains(quiet, "connected to node 1")
			}, 30*time.Second, time.Millisecond, line)
		}
	})
}

// closeAll closes every accepted connection without a response.
func closeAll(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		conn.Close()
	}
}
