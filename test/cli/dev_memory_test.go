//go:build integration

package cli_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// controlDev runs a subcommand of cmq dev, and returns its exit code and both its outputs.
func controlDev(admin, line string) (int, string) {
	var out bytes.Buffer
	code := cli.Run(context.Background(), &app.App{Stdout: &out, Stderr: &out}, cli.StartNode, append(strings.Fields("dev "+line), "--admin", admin))
	return code, out.String()
}

func TestDevInMemory(t *testing.T) {
	definitions := writeDevDefinitions(t, "queues:\n  orders:\n")
	t.Chdir(t.TempDir())
	stdout, writer := io.Pipe()
	ended := make(chan int)
	go func() {
		a := &app.App{Stdout: writer, Stderr: t.Output(), Exit: func(int) {}}
		args := strings.Fields("dev --in-memory -o json --http-addr 127.0.0.1:0 --tcp-addr 127.0.0.1:0 --admin-addr 127.0.0.1:0 --apply")
		code := cli.Run(t.Context(), a, cli.StartNode, append(args, definitions))
		writer.Close()
		ended <- code
	}()
	var ready struct{ Endpoint, TCPEndpoint, Admin, SecretID, SecretKey string }
	require.NoError(t, json.NewDecoder(stdout).Decode(&ready))
	defer func() {
		sendInterrupt(t)
		require.Equal(t, exit.OK, <-ended)
		files, err := os.ReadDir(".")
		require.NoError(t, err)
		require.Empty(t, files)
	}()
	queue := func(endpoint string) *client.Queue {
		c, err := client.New(endpoint, ready.SecretID, ready.SecretKey, client.WithRetries(0))
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return c.Queue("orders")
	}
	expect := func(line string, code int, want string) {
		t.Helper()
		got, out := controlDev(ready.Admin, line)
		require.Equal(t, code, got, out)
		require.Contains(t, out, want)
	}

	q := queue(ready.TCPEndpoint)
	_, err := q.SendDelayed(t.Context(), "later", 30*24*time.Hour)
	require.NoError(t, err)
	expect("advance 30d", exit.OK, "ahead of real time")
	expect("fault throttle orders --count 2", exit.OK, "fault: throttle for orders, 2 left")
	_, err = q.Receive(t.Context(), 0)
	require.ErrorIs(t, err, client.ErrThrottled)
	expect("status -o json", exit.OK, `"count": 1`)
	expect("fault clear -o json", exit.OK, `"faults": []`)
	_, err = q.Receive(t.Context(), 0)
	require.NoError(t, err)

	expect("advance 30", exit.Usage, "a duration needs a unit")
	expect("fault drop-ack odrers", exit.Failure, `no queue or topic named "odrers"`)
	expect("fault drop-ack --count 0", exit.Usage, "at least 1")
	expect("fault outage 1h", exit.OK, "fault: outage")
	_, err = queue(ready.Endpoint).Attributes(t.Context())
	require.Error(t, err)

	expect("reset", exit.OK, "(real time)")
	attributes, err := queue(ready.Endpoint).Attributes(t.Context())
	require.NoError(t, err, "the definitions were applied again")
	require.Zero(t, attributes.InactiveMsgNum)
}

func TestDevInMemoryLeavesTheClusterOnDiskAlone(t *testing.T) {
	dir := t.TempDir()
	withDev(t, dir, func(p servercmd.NodeAddrs, _ *devRun) {
		for _, line := range []string{"advance 1h", "reset", "fault throttle", "status"} {
			code, out := controlDev(p.Admin, line)
			require.Equal(t, exit.Failure, code)
			require.Contains(t, out, "does not run in memory")
		}
	})
	saved, err := os.ReadFile(filepath.Join(dir, "dev.json"))
	require.NoError(t, err)
	r := withDev(t, dir, func(p servercmd.NodeAddrs, _ *devRun) {
		_, err := devClient(t, p).CreateQueue(t.Context(), "orders", client.Settings{})
		require.NoError(t, err)
	}, append([]string{"--in-memory"}, devKeyFlags...)...)
	require.Contains(t, r.out.String(), "data in memory")
	after, err := os.ReadFile(filepath.Join(dir, "dev.json"))
	require.NoError(t, err)
	require.Equal(t, saved, after)
}

// A node serves profiles only if the command gives it the handlers.
func TestCommandServesProfiles(t *testing.T) {
	withDev(t, t.TempDir(), func(p servercmd.NodeAddrs, _ *devRun) {
		response, err := http.Get("http://" + p.Admin + "/debug/pprof/heap")
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, http.StatusOK, response.StatusCode)
	})
}

func TestDevRefusesFlagsThatDoNotFitTheMode(t *testing.T) {
	for flags, want := range map[string]string{
		"--any-aws-key --http-addr off":                   "needs the HTTP address",
		"--any-aws-key --http-addr 0.0.0.0:0":             "--any-aws-key=all",
		"--in-memory --any-aws-key=yes":                   "not a value of --any-aws-key",
		"--in-memory --any-aws-key --http-addr 0.0.0.0:0": "--any-aws-key=all",
		"--in-memory --any-aws-key all":                   "with an equals sign",
		"advnce 1h":                                       "did you mean: cmq dev advance 1h",
		"--in-memory --nodes 3":                           "one node",
		"--in-memory --tls":                               "needs --data-dir",
		"--in-memory --admin-addr off":                    "instead of off",
	} {
		code, r := runDev(t, nil, strings.Fields(flags)...)
		require.Equal(t, exit.Usage, code, flags)
		require.Contains(t, r.errs.String(), want)
		require.Empty(t, r.nodes)
	}
}

func TestDevPassesAnyAWSKeyToTheServer(t *testing.T) {
	for flag, want := range map[string][2]bool{"--in-memory": {}, "--any-aws-key": {true, false}, "--any-aws-key=all": {true, true}} {
		code, r := runDev(t, func(*devRun) { sendInterrupt(t) }, "--in-memory", flag)
		require.Equal(t, exit.OK, code, r.errs.String())
		options := r.nodes[0].options
		require.Equal(t, want, [2]bool{options.AnyAWSKey, options.InMemory.PublicAdmin}, flag)
	}
}
