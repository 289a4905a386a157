//go:build integration

package cli_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/unicode"

	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// sent returns the bodies in the queue q, in order.
func (f *fakeService) sent() (bodies []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.queues["q"].ready {
		bodies = append(bodies, m.Body)
	}
	return bodies
}

// If the user corrects the line and continues as advised, every message is sent exactly once.
func TestSendLinesStopsAtTheBadLineAndNamesIt(t *testing.T) {
	f, url := newFakeService(t)
	call(t, url, "", "queue", "create", "q")
	f.intercept = refuseBody("bad", 4400, 10230)
	var orders []string
	for i := range 100 {
		orders = append(orders, fmt.Sprint("order ", i+1))
	}
	repaired := slices.Clone(orders)
	orders[49] = "bad"
	code, out, errs := call(t, url, strings.Join(orders, "\n"), "send", "q", "--lines")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "line 50: ")
	require.Contains(t, errs, "all earlier lines were sent, and no others; continue with: --from-line 50")
	require.Contains(t, errs, "or skip it with: --from-line 51")
	require.Contains(t, errs, "cmq queue set q --max-size BYTES")
	require.Equal(t, repaired[:49], f.sent())
	require.Equal(t, 49, strings.Count(out, "\n"))
	code, _, _ = call(t, url, strings.Join(repaired, "\n"), "send", "q", "--lines", "--from-line", "50")
	require.Equal(t, exit.OK, code)
	require.Equal(t, repaired, f.sent())
}

func refuseBody(body string, code, module int) func(url.Values) object {
	return func(form url.Values) object {
		for name := range form {
			if strings.HasPrefix(name, "msgBody") && form.Get(name) == body {
				return refuse(code, module, "no")
			}
		}
		return nil
	}
}

func TestLinesWithUnknownOutcome(t *testing.T) {
	f, url := newFakeService(t)
	call(t, url, "", "queue", "create", "q")
	f.intercept = refuseBody("20", 6000, 10010) // an internal error, so the outcome is unknown
	code, _, errs := call(t, url, strings.Join(strings.Fields("1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21"), "\n"), "send", "q", "--lines")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "lines 17 to 21: ")
	require.Contains(t, errs, "the request with lines 17 to 21 may or may not have been stored")
	require.Len(t, f.sent(), 16)
}

func TestUnknownOutcomeAdvisesFlagsAndNoGoOptions(t *testing.T) {
	f, url := newFakeService(t)
	call(t, url, "", "queue", "create", "q")
	f.intercept = refuseBody("x", 6000, 10090)
	silent := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer silent.Close()
	for _, c := range []struct{ endpoint, command, remedy string }{
		{url, "send q x", "or --file and --resume"},
		{silent.URL, "send q x", "or --file and --resume"},
		{silent.URL, "topic publish t x", "a publish is safe to repeat if it has --dedup-id"},
	} {
		_, _, errs := call(t, c.endpoint, "", strings.Fields(c.command)...)
		require.Contains(t, errs, "the message may or may not have been stored")
		require.Contains(t, errs, c.remedy)
		require.NotContains(t, errs, "RepeatUnknown")
	}
}

func TestLineThatIsTooLongForEveryQueue(t *testing.T) {
	f, url := newFakeService(t)
	call(t, url, "", "queue", "create", "q")
	code, _, errs := call(t, url, "one\r\n"+strings.Repeat("x", largestBody)+"\r\n"+strings.Repeat("x", largestBody+2)+"\nfour\n", "send", "q", "--lines")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "line 3: has more than 1048576 bytes, which is the maximum for --max-size")
	require.Contains(t, errs, "or skip it with: --from-line 4")
	require.Len(t, f.sent(), 2)
}

// The files are as Notepad, PowerShell, Excel and programs that use GBK write them.
func TestLineFileFormats(t *testing.T) {
	text := "订单 1\r\n \t \r\n\r\n订单 2\r\n"
	u16 := func(e unicode.Endianness) string {
		s, err := unicode.UTF16(e, unicode.UseBOM).NewEncoder().String(text)
		require.NoError(t, err)
		return s
	}
	gbk, err := simplifiedchinese.GBK.NewEncoder().String(text)
	require.NoError(t, err)
	want := []string{"订单 1", "订单 2"}
	for name, row := range map[string]struct {
		file string
		args []string
		want []string
		errs string
	}{
		"plain":            {file: text, want: want},
		"mark":             {file: "\ufeff" + text, want: want},
		"UTF-16, little":   {file: u16(unicode.LittleEndian), want: want},
		"UTF-16, big":      {file: u16(unicode.BigEndian), want: want},
		"GBK":              {file: gbk, args: []string{"--encoding", "gbk"}, want: want},
		"U+FFFD":           {file: "a\ufffd\n", want: []string{"a\ufffd"}},
		"old Mac":          {file: "a\rb\r", want: []string{"a\rb"}, errs: "line 1: contains carriage returns"},
		"nothing":          {errs: "nothing was sent"},
		"blanks are bytes": {file: " a \t\n", want: []string{" a \t"}},
	} {
		f, url := newFakeService(t)
		call(t, url, "", "queue", "create", "q")
		code, _, errs := call(t, url, row.file, append([]string{"send", "q", "--lines"}, row.args...)...)
		require.Equal(t, exit.OK, code, name)
		require.Equal(t, row.want, f.sent(), name)
		require.Contains(t, errs, row.errs, name)
		require.Equal(t, row.errs == "", errs == "", name)
	}
}

func TestLinesFromAPipeStopAtALineThatIsNotText(t *testing.T) {
	f, url := newFakeService(t)
	call(t, url, "", "queue", "create", "q")
	const input = "one\ncaf\xe9\nthree\n"
	code, _, errs := call(t, url, input, "send", "q", "--lines", "--encoding", "gbk")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "line 2: is not text in the expected encoding; give the right one with --encoding")
	require.Contains(t, errs, "or skip it with: --from-line 3")
	code, _, errs = call(t, url, input, "send", "q", "--lines", "--encoding", "gbk", "--from-line", "3")
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, []string{"one", "three"}, f.sent())
}

func TestLocksOfAWorkerInTheShell(t *testing.T) {
	f, url := newFakeService(t)
	call(t, url, "", "queue", "create", "q")
	call(t, url, "", "send", "q", "x")
	code, _, errs := call(t, url, "", "receive", "q", "--visibility-timeout", "10m")
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, "600", f.last.Get("visibilityTimeout"))
	var handle string
	for h := range f.queues["q"].locked {
		handle = h
	}
	for line, want := range map[string]string{"extend --for 1h": "3600", "release": "0", "release --delay 5s": "5", "release --uncounted": "0"} {
		args := strings.Fields(line)
		code, out, errs := call(t, url, "", append([]string{args[0], "q", handle}, args[1:]...)...)
		require.Equal(t, exit.OK, code, errs)
		require.Contains(t, out, "1")
		require.Equal(t, want, f.last.Get("visibilityTimeout"), line)
		require.Equal(t, args[len(args)-1] == "--uncounted", f.last.Has("uncounted"), line)
		require.Equal(t, args[0] == "release" && !f.last.Has("uncounted"), f.last.Has("retry"), line)
	}
	code, _, errs = call(t, url, "", "extend", "q", "other", "--for", "1m")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "the visibility timeout has ended")
}

// On a terminal, a message cannot move the cursor, set the window title or reverse text. A file gets the original bytes.
func TestTerminalOutputEscapesControlCharacters(t *testing.T) {
	name := filepath.Join(t.TempDir(), "screen")
	f, err := os.Create(name)
	require.NoError(t, err)
	defer f.Close()
	n, err := fmt.Fprint(output.TerminalWriter{File: f}, "a\tb\n\x1b]0;x\a\r\u009b\u202egnp\u2066\xff \u200d你")
	require.NoError(t, err)
	require.Equal(t, 30, n)
	got, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Equal(t, "a\tb\n"+`\x1b]0;x\x07\x0d\u009b\u202egnp\u2066\xff`+" \u200d你", string(got))
	require.Equal(t, `a\xff\u202e…`, output.OneLine("a\xff\u202eb", 3))
}

// largestBody is the size of the largest message that any queue accepts.
const largestBody = 1 << 20
