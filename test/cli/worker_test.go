//go:build integration && unix

package cli_test

import (
	"errors"
	"io"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// recordOutcomes records the requests that decide what happens to messages.
func recordOutcomes(f *fakeService) *[]string {
	var list []string
	f.intercept = func(form url.Values) object {
		switch action := form.Get("Action"); action {
		case "DeadLetterMessage":
			list = append(list, "dead: "+form.Get("deadLetterError"))
			return object{}
		case "ChangeMessageVisibility":
			if form.Has("handlerError") { // it decides nothing
				return object{}
			}
			list = append(list, "back after "+form.Get("visibilityTimeout")+form.Get("uncounted"))
		case "DeleteMessage":
			list = append(list, "done")
		}
		return nil
	}
	return &list
}

// TestExec checks that a command's exit code decides what happens to its message.
func TestExec(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ body, flags, out, errs, settled string }{
		{`echo "$CMQ_MSG_QUEUE $CMQ_MSG_ID $CMQ_MSG_RECEIVES"`, "", "q 1 1\n", "", "done"},
		{`printf 'one\nno such "customer"\n\n' >&2; exit 65`, "", "", "one\nno such \"customer\"\n\ncmq: message 1, receive 1: rejected by the command (exit code 65): no such \"customer\"\n",
			`dead: no such "customer"`},
		{"exit 65", "", "", "cmq: message 1, receive 1: rejected by the command (exit code 65): exit status 65\n", "dead: exit status 65"},
		{"trap 'exit 0' TERM; sleep 60 & wait", "--exec-timeout=4s", "", "", "done"},
		{"exit 4", "", "", "cmq: message 1, receive 1: exit status 4; the message will be delivered again\n", "back after 1"},
		{"kill -9 $$", "", "", "cmq: message 1, receive 1: signal: killed; the message will be delivered again\n", "back after 1"},
		{"sleep 60", "--exec-timeout=1s", "",
			"cmq: message 1, receive 1: the command ran longer than --exec-timeout; the command was terminated, and the message will be delivered again\n", "back after 1"},
		{"echo half; no-such-command 2>/dev/null", "", "half\n", "cmq: message 1, receive 1: exit status 127; the message will be delivered again\n", "back after 1"},
	} {
		f, endpoint := newFakeService(t)
		call(t, endpoint, "", "queue", "create", "q")
		call(t, endpoint, "", "send", "q", row.body)
		became := recordOutcomes(f)
		f.lists = map[string]object{"GetQueueAttributes": {"visibilityTimeout": 30, "deadLetterPolicy": `{"deadLetterQueue":"dead","maxReceiveCount":9}`}}
		args := append([]string{"receive", "q", "--follow", "--exec", `eval "$(cat)"`, "--limit", "1"}, strings.Fields(row.flags)...)
		code, out, errs := call(t, endpoint, "", args...)
		require.Equal(t, []any{row.out, row.errs, []string{row.settled}}, []any{out, errs, *became}, row.body)
		require.Equal(t, exit.OK, code, row.body)
	}
	for _, wrong := range []string{"--exec true", "--follow --exec= ", "--follow --concurrency 2", "--follow --exec true --delete",
		"--follow --exec true --concurrency 0"} {
		code, _, _ := call(t, "http://127.0.0.1:1", "", append([]string{"receive", "q"}, strings.Split(wrong, " ")...)...)
		require.Equal(t, exit.Usage, code, wrong)
	}
}

// TestWorkerReportsMessageOutcome checks that the reported outcome depends on the queue's dead-letter policy.
func TestWorkerReportsMessageOutcome(t *testing.T) {
	const last = `{"deadLetterQueue":"dead","policy":0,"maxReceiveCount":1}`
	for _, row := range []struct{ command, policy, errs string }{
		{"exit 4", last, "exit status 4; this was the last allowed receive, so the message goes to the dead-letter queue dead\n"},
		{"exit 4", "", "exit status 4; the message will be delivered again\n"},
		{"exit 65", last, "rejected by the command (exit code 65): exit status 65\n"},
		{"exit 65", "", "rejected by the command (exit code 65): exit status 65; the message will be delivered again, because the queue has no dead-letter queue; set one with: " +
			"cmq queue set q --dead-letter NAME --max-receives N\n"},
	} {
		f, endpoint := newFakeService(t)
		call(t, endpoint, "", "queue", "create", "q")
		call(t, endpoint, "", "send", "q", "x")
		recordOutcomes(f)
		f.lists = map[string]object{"GetQueueAttributes": {"visibilityTimeout": 30, "deadLetterPolicy": row.policy}}
		_, _, errs := call(t, endpoint, "", "receive", "q", "--follow", "--exec", row.command, "--limit", "1")
		require.Equal(t, "cmq: message 1, receive 1: "+row.errs, errs)
	}
}

// TestWorkerReportsFailures checks that the worker reports an unreachable server once, and reports that a processed message will be
// delivered again.
func TestWorkerReportsFailures(t *testing.T) {
	f, endpoint := newFakeService(t)
	call(t, endpoint, "", "queue", "create", "q")
	call(t, endpoint, "", "send", "q", "x")
	failures := 2
	f.intercept = func(form url.Values) object {
		switch action := form.Get("Action"); {
		case action == "GetQueueAttributes" && failures > 0:
			failures--
			return refuse(6000, 10050, "server error")
		case action == "DeleteMessage":
			return refuse(4430, 10260, "receipt handle is invalid")
		}
		return nil
	}
	code, _, errs := call(t, endpoint, "", "receive", "q", "--follow", "--exec", "true", "--limit", "1")
	require.Equal(t, exit.OK, code)
	require.Equal(t, 1, strings.Count(errs, "cmq: the receive failed, retrying: "), errs)
	require.Regexp(t, "1 message\\(s\\) were processed .* delivered again: .*receipt handle is invalid", errs)
}

// TestWorkerStopsOnFatalError checks that the worker stops with the reason when every message would fail.
func TestWorkerStopsOnFatalError(t *testing.T) {
	for _, row := range []struct {
		environ, errs, settled string
		out                    io.Writer
	}{
		{"HUGE=" + strings.Repeat("x", 4<<20), "the shell cannot be started, and the messages stay in the queue: ", "back after 0true", io.Discard},
		{"A=b", "message 1, receive 1: the command's output was lost; the message will be delivered again\ncmq: cannot write the command's output: disk full\n",
			"back after 1", brokenOutput{}},
	} {
		f, endpoint := newFakeService(t)
		call(t, endpoint, "", "queue", "create", "q")
		call(t, endpoint, "", "send", "q", "x")
		became := recordOutcomes(f)
		var errs strings.Builder
		a := &app.App{Stdout: row.out, Stderr: &errs,
			Environ: []string{"HOME=" + t.TempDir(), "CMQ_ENDPOINT=" + endpoint, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b", row.environ}}
		require.Equal(t, exit.Failure, cli.Run(t.Context(), a, cli.StartNode, []string{"receive", "q", "--follow", "--exec", "cat"}))
		require.Contains(t, errs.String(), row.errs)
		require.Equal(t, []string{row.settled}, *became)
	}
}

type brokenOutput struct{}

func (brokenOutput) Write([]byte) (int, error) { return 0, errors.New("disk full") }

// TestSignalsWhileWorking: the first signal lets a command finish. The second ends the command, and its message is delivered again.
func TestSignalsWhileWorking(t *testing.T) {
	for _, want := range []struct {
		signals []syscall.Signal
		code    int
		settled string
	}{
		{[]syscall.Signal{syscall.SIGTERM}, exit.OK, "done"}, // as a service manager sends it
		{[]syscall.Signal{syscall.SIGINT}, exit.Interrupted, "done"},
		{[]syscall.Signal{syscall.SIGTERM, syscall.SIGTERM}, exit.Interrupted, "back after 0"},
	} {
		f, endpoint := newFakeService(t)
		call(t, endpoint, "", "queue", "create", "q")
		call(t, endpoint, "", "send", "q", "x")
		became := recordOutcomes(f)
		release := t.TempDir() + "/release"
		require.NoError(t, syscall.Mkfifo(release, 0o600))
		out, errs, code := newStderrWatcher(), newStderrWatcher(), make(chan int)
		a := &app.App{Stdout: out, Stderr: errs, Environ: []string{"HOME=" + t.TempDir(), "CMQ_ENDPOINT=" + endpoint, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b"}}
		go func() {
			code <- cli.Run(t.Context(), a, cli.StartNode, []string{"receive", "q", "--follow", "--exec", "echo begun; read line <" + release})
		}()
		out.next("begun")
		signalSelf(t, want.signals[0])
		errs.next("press Ctrl-C again")
		if len(want.signals) == 2 {
			signalSelf(t, want.signals[1])
		} else {
			w, err := os.OpenFile(release, os.O_WRONLY, 0)
			require.NoError(t, err)
			_, err = io.WriteString(w, "go on\n")
			require.NoError(t, err)
			require.NoError(t, w.Close())
		}
		require.Equal(t, want.code, <-code)
		require.Equal(t, []string{want.settled}, *became)
	}
}
