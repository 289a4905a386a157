//go:build integration

package cli_test

import (
	"context"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// stderrWatcher collects standard error, so that a test can wait for a text.
type stderrWatcher struct {
	mu      sync.Mutex
	text    string
	changed chan struct{} // closed at the next write
}

func newStderrWatcher() *stderrWatcher { return &stderrWatcher{changed: make(chan struct{})} }

func (h *stderrWatcher) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.text += string(p)
	close(h.changed)
	h.changed = make(chan struct{})
	return len(p), nil
}

// next waits for a complete line that contains words, and returns it. Earlier output is discarded.
func (h *stderrWatcher) next(words string) string {
	for {
		h.mu.Lock()
		before, after, found := strings.Cut(h.text, words)
		rest, left, whole := strings.Cut(after, "\n")
		if found && whole {
			h.text = left
			h.mu.Unlock()
			return before[strings.LastIndex(before, "\n")+1:] + words + rest
		}
		news := h.changed
		h.mu.Unlock()
		<-news
	}
}

// hangup sends SIGHUP to this process, as a closed terminal does, or an operator who has changed the configuration.
func hangup(t *testing.T) { signalSelf(t, syscall.SIGHUP) }

// On SIGHUP a server applies the reloadable settings, and logs those that need a restart. An invalid file changes nothing.
func TestServerReloads(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cmq.yaml")
	write := func(text string) {
		require.NoError(t, os.WriteFile(file, []byte("data_dir: d\ntcp: {addr: off}\npeer: {addr: off}\nadmin: {addr: off}\n"+text), 0o600))
	}
	write("http: {addr: \"127.0.0.1:0\"}\nlog: {level: info}\n")
	var o servercmd.NodeOptions
	var stopTimeout time.Duration
	errs, code := newStderrWatcher(), make(chan int)
	a := &app.App{Stdout: new(syncBuffer), Stderr: errs, Environ: withFirstKey()}
	start := func(_ context.Context, given servercmd.NodeOptions) (servercmd.Process, error) {
		o = given
		return &fakeNode{options: o, failed: make(chan struct{}), stop: func(ctx context.Context) error {
			end, _ := ctx.Deadline()
			stopTimeout = time.Until(end)
			return nil
		}}, nil
	}
	go func() { code <- cli.Run(t.Context(), a, start, []string{"server", "--config", file}) }()
	errs.next(`"msg":"ready"`)

	hangup(t)
	require.Contains(t, errs.next("the configuration was reloaded"), `"changed":"","needs_restart":""`)
	o.Log.Debug("not said")
	write("http: {addr: \"127.0.0.1:1\"}\nlog: {level: debug}\nshutdown: {deadline: 1h}\n")
	hangup(t)
	require.Contains(t, errs.next("the configuration was reloaded"), `"changed":"log.level, shutdown.deadline","needs_restart":"http.addr"`)
	o.Log.Debug("said")
	require.Contains(t, errs.next(`"msg":`), `"said"`)
	write("http: {addr: \"127.0.0.1:1\"}\nlog: {level: wran}\n")
	hangup(t)
	require.Contains(t, errs.next("the configuration was not reloaded"), `cmq.yaml:6: log.level is \"wran\"`)
	o.Log.Debug("still said")
	require.Contains(t, errs.next(`"msg":`), `"still said"`)

	sendInterrupt(t)
	require.Equal(t, exit.OK, <-code)
	require.InDelta(t, time.Hour, stopTimeout, float64(time.Minute))
}

// A malformed file of secrets also makes the configuration invalid. The node must still learn that its reload has failed.
func TestServerRemembersUnreadableKeys(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(key, []byte(secret.New()), 0o600))
	var o servercmd.NodeOptions
	errs, code := newStderrWatcher(), make(chan int)
	a := &app.App{Stdout: new(syncBuffer), Stderr: errs, Environ: withFirstKey()}
	start := func(_ context.Context, given servercmd.NodeOptions) (servercmd.Process, error) {
		o = given
		return &fakeNode{options: o, failed: make(chan struct{}), stop: func(context.Context) error { return nil }}, nil
	}
	args := strings.Fields("server --data-dir d --http-addr 127.0.0.1:0 --tcp-addr off --peer-addr off --admin-addr off")
	go func() {
		code <- cli.Run(t.Context(), a, start, append(args, "--storage-key-file", key, "--cluster-secret-file", key))
	}()
	errs.next(`"msg":"ready"`)

	require.NoError(t, os.WriteFile(key, []byte("short"), 0o600))
	hangup(t)
	errs.next("the storage keys cannot be reloaded")
	require.NotEmpty(t, o.StorageKeys.ReadFailure())
	require.NotEmpty(t, o.Secret.ReadFailure())

	sendInterrupt(t)
	require.Equal(t, exit.OK, <-code)
}

// On SIGHUP an agent reloads its configuration, as a server does.
func TestAgentReloads(t *testing.T) {
	file := filepath.Join(t.TempDir(), "agent.yaml")
	write := func(text string) {
		require.NoError(t, os.WriteFile(file, []byte("name: plant\npush: {allow: [127.0.0.1]}\n"+text), 0o600))
	}
	write("secret_id: own\nsecret_key: own\n")
	errs, code := newStderrWatcher(), make(chan int)
	a := &app.App{Stdout: new(syncBuffer), Stderr: errs,
		Environ: []string{"HOME=" + t.TempDir(), "CMQ_ENDPOINT=" + newHTTPServer(t), "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b"}}
	go func() { code <- cli.Run(t.Context(), a, cli.StartNode, []string{"agent", "--config", file}) }()
	errs.next("is ignored, because the environment has CMQ_SECRET_ID and CMQ_SECRET_KEY")
	errs.next(`"msg":"connected"`)
	write("log: {level: error}\nshutdown: {deadline: 9s}\n")
	hangup(t)
	require.Contains(t, errs.next("the configuration was reloaded"), `"changed":"log.level","needs_restart":"shutdown.deadline"`)
	sendInterrupt(t)
	require.Equal(t, exit.OK, <-code)
	require.Equal(t, "cmq: stopping; press Ctrl-C again to stop immediately\n", errs.text, "nothing is logged below the new level")
}

// cmq dev shuts down cleanly when its terminal closes. A second SIGHUP (the shell and the kernel each send one) does not abort the
// shutdown.
func TestDevStopsWhenItsTerminalCloses(t *testing.T) {
	stopped := false
	code, r := runDevWith(t, func(r *devRun) {
		r.app.Exit = func(int) { t.Error("ended at once") }
		r.stop = func(context.Context) error {
			hangup(t)
			stopped = true
			return nil
		}
	}, func(*devRun) {
		hangup(t)
		if signal.Ignored(syscall.SIGHUP) { // under nohup the command keeps running
			sendInterrupt(t)
		}
	}, "--data-dir", t.TempDir())
	require.Equal(t, exit.OK, code, r.errs.String())
	require.True(t, stopped)
}

// Whichever signal ends cmq send, the command says where to continue.
func TestSignalsWhileSending(t *testing.T) {
	for _, s := range []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP} {
		if s == syscall.SIGHUP && signal.Ignored(s) {
			continue // under nohup the command keeps running
		}
		f, url := newFakeService(t)
		call(t, url, "", "queue", "create", "q")
		stdin, typing := io.Pipe()
		var errs strings.Builder
		out, code := newStderrWatcher(), make(chan int)
		a := &app.App{Stdin: stdin, Stdout: out, Stderr: &errs,
			Environ: []string{"HOME=" + t.TempDir(), "CMQ_ENDPOINT=" + url, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b"}}
		go func() { code <- cli.Run(t.Context(), a, cli.StartNode, []string{"send", "q", "--lines"}) }()
		_, err := io.WriteString(typing, strings.Join(numbered(1, 17), "\n")) // the last line is unfinished
		require.NoError(t, err)
		out.next("16")
		signalSelf(t, s)
		require.Equal(t, exit.Interrupted, <-code)
		require.Contains(t, errs.String(), "line 17: interrupted\n")
		require.Contains(t, errs.String(), "continue with: --from-line 17")
		require.Equal(t, numbered(1, 16), f.sent())
		require.NoError(t, typing.Close())
	}
}
