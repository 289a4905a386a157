//go:build integration

package cli_test

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/localfile"
)

// resumeFixture sends one file repeatedly with --resume.
type resumeFixture struct {
	t    *testing.T
	f    *fakeService
	url  string
	file string
}

func newResumeFixture(t *testing.T) *resumeFixture {
	f, url := newFakeService(t)
	call(t, url, "", "queue", "create", "q")
	return &resumeFixture{t, f, url, filepath.Join(t.TempDir(), "orders")}
}

func (r *resumeFixture) write(lines ...string) {
	require.NoError(r.t, os.WriteFile(r.file, []byte(strings.Join(lines, "\n")), 0o600))
}

func (r *resumeFixture) send(args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	a := &app.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &errs, WaitTimeout: time.Nanosecond,
		Environ: []string{"HOME=" + r.t.TempDir(), "CMQ_ENDPOINT=" + r.url, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b"}}
	code = cli.Run(context.Background(), a, cli.StartNode, append([]string{"send", "q", "--lines", "--resume", "--file", r.file}, args...))
	return code, out.String(), errs.String()
}

func numbered(from, to int) (lines []string) {
	for i := from; i <= to; i++ {
		lines = append(lines, fmt.Sprint("order ", i))
	}
	return lines
}

// Whichever response is lost, repeating the command stores each message exactly once.
func TestResumeAfterLostAnswers(t *testing.T) {
	r := newResumeFixture(t)
	all := numbered(1, 700)
	r.write(all...)
	requests := 0
	r.f.intercept = func(form url.Values) object {
		if form.Get("Action") != "BatchSendMessage" {
			return nil
		}
		requests++
		if requests%7 == 0 {
			r.f.do(form) // stored
			return object{"code": "no number"}
		}
		return nil
	}
	code, errs := exit.Failure, ""
	for range 10 {
		code, _, errs = r.send()
		if code == exit.OK {
			break
		}
		require.Contains(t, errs, "run the same command again to continue; no message is sent twice")
	}
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, all, r.f.sent())
}

// After the user corrects or removes a rejected line, the same command continues.
func TestResumeAfterARepairedLine(t *testing.T) {
	for _, repaired := range []string{"order 50", ""} {
		r := newResumeFixture(t)
		r.f.intercept = refuseBody("bad", 4400, 10230)
		all := numbered(1, 100)
		all[49] = "bad"
		r.write(all...)
		code, out, errs := r.send()
		require.Equal(t, exit.Failure, code)
		require.Contains(t, errs, "line 50: ")
		require.Contains(t, errs, "all earlier lines were sent; correct this line, and run the same command again to continue")
		require.Equal(t, 49, strings.Count(out, "\n"))
		code, _, errs = call(t, r.url, "", "send", "q", "--lines", "--file", r.file)
		require.Equal(t, exit.Usage, code, "who forgets --resume would send 49 twice")
		require.Contains(t, errs, "at least 49 messages of "+r.file+" were already sent to this queue; continue with --resume, or remove")
		all[49] = repaired
		r.write(all...)
		code, out, errs = r.send()
		require.Equal(t, exit.OK, code, errs)
		if repaired == "" {
			all = append(all[:49], all[50:]...)
		}
		require.Equal(t, all, r.f.sent())
		require.Equal(t, len(all)-49, strings.Count(out, "\n"))
	}
}

// During a leader election the maximum message size cannot be fetched. The command still sends the file.
func TestResumeWithoutAnAnswerAboutTheQueue(t *testing.T) {
	r := newResumeFixture(t)
	r.write(numbered(1, 20)...)
	r.f.intercept = func(form url.Values) object {
		if form.Get("Action") == "GetQueueAttributes" {
			return object{"code": "no number"}
		}
		return nil
	}
	code, _, errs := r.send()
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, numbered(1, 20), r.f.sent())
}

// A completed file is not sent again, but lines that are appended to it are sent.
func TestResumeOfACompletedFile(t *testing.T) {
	r := newResumeFixture(t)
	r.write(numbered(1, 300)...)
	code, _, errs := r.send()
	require.Equal(t, exit.OK, code, errs)
	for range 2 {
		code, out, errs := r.send()
		require.Equal(t, exit.OK, code, errs)
		require.Empty(t, out)
		require.Contains(t, errs, "all 300 messages of "+r.file+" were already sent, so nothing was sent now; to send them again, remove "+r.file+".q.sent")
	}
	r.write(numbered(1, 310)...)
	code, out, errs := r.send()
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, 10, strings.Count(out, "\n"))
	require.Equal(t, numbered(1, 310), r.f.sent())

	changed := numbered(1, 310)
	changed[0] = "other"
	r.write(changed...)
	code, _, errs = r.send()
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "nothing was sent: up to line 310, "+r.file+" differs from the input of the earlier run")
	r.write(numbered(1, 200)...)
	code, _, _ = r.send()
	require.Equal(t, exit.Usage, code)
	require.Equal(t, numbered(1, 310), r.f.sent())
}

// A queue that does not know the session may be a different queue, so the user must decide how to continue.
func TestResumeAfterSessionLoss(t *testing.T) {
	r := newResumeFixture(t)
	r.write(numbered(1, 300)...)
	r.f.intercept = refuseBody("order 290", 4000, 10999)
	code, _, _ := r.send()
	require.Equal(t, exit.Failure, code)
	clear(r.f.sessions)
	r.f.intercept = nil
	code, _, errs := r.send()
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "the queue no longer has the producer session of this file")
	require.Contains(t, errs, "all lines up to 289 were sent; to continue after them, remove "+r.file+".q.sent and add --from-line 290;")
	require.NoError(t, os.Remove(r.file+".q.sent"))
	code, _, errs = r.send("--from-line", "290")
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, numbered(1, 300), r.f.sent())
	code, _, errs = r.send()
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "was started with --from-line 290")

	r = newResumeFixture(t)
	r.write(numbered(1, 300)...)
	r.f.intercept = func(form url.Values) object {
		if form.Get("msgBody.1") == "order 273" {
			return object{"code": "no number"} // an invalid response, so the outcome is unknown
		}
		return nil
	}
	code, _, errs = r.send()
	require.Equal(t, exit.Unreachable, code)
	require.Contains(t, errs, "run the same command again to continue; no message is sent twice")
	clear(r.f.sessions)
	r.f.intercept = nil
	_, _, errs = r.send()
	require.Contains(t, errs, "all lines before 257 were sent; lines 257 to 300 may have been sent, in order, up to any point")
	require.Len(t, r.f.sent(), 272)
}

// A second command for the same file sends nothing while the first is running. A misspelled queue name leaves no bookmark.
func TestConcurrentResumeIsRefused(t *testing.T) {
	r := newResumeFixture(t)
	r.write(numbered(1, 300)...)
	mark := r.file + ".q.sent"
	f, err := os.Create(mark)
	require.NoError(t, err)
	_, err = localfile.TryLockExclusive(f)
	require.NoError(t, err)
	code, _, errs := r.send()
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "another command is sending "+r.file+" to this queue; nothing was sent")
	require.Empty(t, r.f.sent())
	require.NoError(t, f.Close())
	code, _, errs = r.send()
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, numbered(1, 300), r.f.sent())

	require.NoError(t, os.Remove(mark))
	delete(r.f.queues, "q")
	code, _, _ = r.send()
	require.Equal(t, exit.Failure, code)
	_, err = os.Stat(mark)
	require.ErrorIs(t, err, os.ErrNotExist)
}

// A crash may leave a checkpoint half written, or not written to disk at all.
func TestTornBookmark(t *testing.T) {
	for _, tail := range []string{`{"fromLine":1,"sess`, "\x00\x00\x00", "{}\n"} {
		r := newResumeFixture(t)
		mark := r.file + ".q.sent"
		r.write(numbered(1, 20)...)
		require.NoError(t, os.WriteFile(mark, []byte(tail), 0o600))
		code, _, errs := r.send()
		require.Equal(t, exit.OK, code, errs)
		whole, err := os.ReadFile(mark)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(mark, append(whole, tail...), 0o600))
		r.write(numbered(1, 40)...)
		code, _, errs = r.send()
		require.Equal(t, exit.OK, code, errs)
		require.Equal(t, numbered(1, 40), r.f.sent())
	}
	r := newResumeFixture(t)
	r.write("x")
	require.NoError(t, os.WriteFile(r.file+".q.sent", []byte("my notes\n"), 0o600))
	code, _, errs := r.send()
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "is not a progress file")
	require.Empty(t, r.f.sent())
}

// A refusal in this run does not show what became of the same request in the earlier run.
func TestResumeWhenAStoredRequestIsNowRefused(t *testing.T) {
	r := newResumeFixture(t)
	all := numbered(1, 100)
	r.write(all...)
	r.f.intercept = func(form url.Values) object {
		if form.Get("msgBody.1") == "order 49" {
			r.f.do(form) // stored
			return object{"code": "no number"}
		}
		return nil
	}
	code, _, _ := r.send()
	require.Equal(t, exit.Unreachable, code)

	r.f.intercept = refuseBody("order 20", 4400, 10230)
	code, _, errs := r.send()
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "all lines before 17 were sent; lines 17 to 100 may have been sent")
	require.NotContains(t, errs, "correct this line")

	r.f.intercept = nil
	code, _, errs = r.send()
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, all, r.f.sent())
}
