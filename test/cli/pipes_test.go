//go:build integration

package cli_test

import (
	"bytes"
	"io"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestSizeRefusalNamesSizeAndLimit(t *testing.T) {
	endpoint := newHTTPServer(t)
	mustRun(t, endpoint, "apply", "-f", fileWith(t, "queues: {q: {max-size: 2K}}\ntopics: {t: {max-size: 1K, subscriptions: {s: {queue: q}}}}"))
	long := strings.Repeat("x", 3000)
	for _, row := range []struct{ command, stdin, want string }{
		{"send q " + long, "", "the message has 3000 bytes; queue q accepts 2048"},
		{"send q", long, "raise the limit with: cmq queue set q --max-size 3K"},
		{"send q --lines", "short\n" + long + "\n", "line 2: the message has 3000 bytes; queue q accepts 2048"},
		{"send q", strings.Repeat("x", 2_000_000), "the message has 2000000 bytes; queue q accepts 2048"},
		{"send q --lines", strings.Repeat("x", 2_000_000), "queue q accepts 2048"},
		{"topic publish t", long, "the message has 3000 bytes; topic t accepts 1024"},
	} {
		code, _, errs := call(t, endpoint, row.stdin, strings.Fields(row.command)...)
		require.Equal(t, exit.Failure, code, row.want)
		require.Contains(t, errs, row.want)
	}
}

func TestPipesCopyBodiesExactly(t *testing.T) {
	f, endpoint := newFakeService(t)
	pipe := func(receive, send string, bodies ...string) (copied []string) {
		f.queues["from"], f.queues["to"] = &fakeQueue{locked: map[string]fakeMessage{}}, new(fakeQueue)
		for _, body := range bodies {
			call(t, endpoint, body, "send", "from")
		}
		code, _, errs := call(t, endpoint, mustRun(t, endpoint, strings.Fields(receive)...), strings.Fields(send)...)
		require.Equal(t, []any{exit.OK, ""}, []any{code, errs})
		for _, m := range f.queues["to"].ready {
			copied = append(copied, m.Body)
		}
		return copied
	}
	bodies := []string{"\xef\xbb\xbfmarked", "two\r\nlines\r\n", " ", "\xff\xfe", "plain"}
	require.Equal(t, bodies, pipe("receive from --null --limit 16", "send to --null", bodies...))
	for _, body := range append(bodies, "a\x00b") {
		require.Equal(t, []string{body}, pipe("receive from --raw", "send to", body))
	}

	call(t, endpoint, "a\x00b", "send", "from")
	code, out, errs := call(t, endpoint, "", "receive", "from", "--null", "--delete")
	require.Equal(t, []any{exit.Failure, ""}, []any{code, out})
	require.Contains(t, errs, "contains a NUL byte")
	require.NotEqual(t, "DeleteMessage", f.last.Get("Action"))
	for _, wrong := range []string{"receive from --raw --limit 2", "receive from --raw --follow", "receive from --raw --null", "send to --null --lines"} {
		code, _, _ := call(t, endpoint, "", strings.Fields(wrong)...)
		require.Equal(t, exit.Usage, code, wrong)
	}
}

func TestSendRefusesAPartlyReadFile(t *testing.T) {
	_, endpoint := newFakeService(t)
	mustRun(t, endpoint, "queue", "create", "q")
	const text = "1\n2\n3 text\n"
	for _, row := range []struct {
		command string
		offset  int64
		want    int
	}{
		{"send q", 2, exit.Usage}, {"topic publish t", 2, exit.Usage},
		{"send q", 0, exit.OK}, {"send q text", 2, exit.OK}, {"send q --file -", 2, exit.OK}, {"send q --lines", 2, exit.OK},
		{"send q --lines", 4, exit.Usage}, {"send q --jsonl", 4, exit.Usage}, {"send q --null", 4, exit.Usage}, {"send q --lines --file -", 4, exit.OK},
	} {
		file, err := os.Open(fileWith(t, text))
		require.NoError(t, err)
		_, err = file.Seek(row.offset, io.SeekStart)
		require.NoError(t, err)
		var errs bytes.Buffer
		a := &app.App{Stdin: file, Stdout: io.Discard, Stderr: &errs, Environ: []string{"CMQ_ENDPOINT=" + endpoint, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b"}}
		require.Equal(t, row.want, cli.Run(t.Context(), a, cli.StartNode, strings.Fields(row.command)), "%s: %s", row.command, &errs)
		if row.want == exit.Usage {
			require.Contains(t, errs.String(), "already partly read")
			rest, err := io.ReadAll(file)
			require.NoError(t, err)
			require.Equal(t, text[row.offset:], string(rest), "the loop goes on with the next line")
		}
		require.NoError(t, file.Close())
	}
}

func TestCommandsOutlastThrottling(t *testing.T) {
	f, endpoint := newFakeService(t)
	mustRun(t, endpoint, "queue", "create", "q")
	refusals := 2 * client.DefaultRetries
	f.intercept = func(url.Values) object {
		refusals--
		if refusals < 0 {
			return nil
		}
		refusal := refuse(4420, 10250, "qps throttling: the account's quota is 500 requests a second; try again in 2 ms")
		refusal["reason"], refusal["retryAfterMs"] = "rate_quota", 2
		return refusal
	}
	require.Equal(t, "1\n", mustRun(t, endpoint, "send", "q", "x"))
}
