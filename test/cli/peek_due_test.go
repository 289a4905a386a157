//go:build integration

package cli_test

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// pausingWriter calls pause before each write.
type pausingWriter struct {
	text  strings.Builder
	pause func()
}

func (w *pausingWriter) Write(p []byte) (int, error) {
	w.pause()
	return w.text.Write(p)
}

func numberWords(n int) string {
	words := make([]string, n)
	for i := range words {
		words[i] = strconv.Itoa(i)
	}
	return strings.Join(words, " ")
}

func TestPeekAllWhileGroupedMessagesBecomeDue(t *testing.T) {
	s := inProcess(t, cmqtest.Start(t))
	for i, c := range []struct {
		flags       string
		lines, code int
	}{{"", 40, exit.OK}, {"--group g", 40, exit.OK}, {"--tail", 16, exit.Failure}} {
		queue := "q" + strconv.Itoa(i)
		s.cmq("queue create %s", queue)
		s.cmq("send %s --group g --delay 10m %s", queue, numberWords(40))
		out := pausingWriter{pause: sync.OnceFunc(func() { s.advance(11 * time.Minute) })}
		var errs strings.Builder
		code := s.execute(strings.Fields("queue peek --state all --all -o json "+queue+" "+c.flags), &out, &errs)
		require.Equal(t, c.lines, strings.Count(out.text.String(), "\n"), c.flags)
		ids := regexp.MustCompile(`"msgId":"\d+"`).FindAllString(out.text.String(), -1)
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(ids))), c.lines, c.flags)
		require.Equal(t, c.code, code, &errs)
		require.Equal(t, code != exit.OK, strings.Contains(errs.String(), "became due"), &errs)
	}
}

func TestLongPeekTableIsWrittenInBlocksThatKeepTheirColumns(t *testing.T) {
	s := inProcess(t, cmqtest.Start(t))
	s.cmq("queue create q")
	s.cmq("send q %s", numberWords(1100))
	s.cmq("send q --group g newest")
	writes := 0
	out := pausingWriter{pause: func() { writes++ }}
	require.Zero(t, s.execute(strings.Fields("queue peek q --all --tail"), &out, new(strings.Builder)))
	lines := strings.Split(strings.TrimSpace(out.text.String()), "\n")
	require.Len(t, lines, 1+1101)
	require.Equal(t, 2, writes)
	require.Len(t, strings.Fields(lines[1101]), len(strings.Fields(lines[1])))
}
