//go:build integration

package cli_test

import (
	"bytes"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/api"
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

// pagePadding makes a body so large that a page has only 16 messages.
var pagePadding = strings.Repeat(".", api.PeekPageBytes/api.MinPeekPage)

func TestPeekAllWhileGroupedMessagesBecomeDue(t *testing.T) {
	s := inProcess(t, cmqtest.Start(t))
	for i, c := range []struct {
		flags       string
		lines, code int
	}{{"", 40, exit.OK}, {"--group g", 40, exit.OK}, {"--tail", 16, exit.Failure}} {
		queue := "q" + strconv.Itoa(i)
		s.cmq("queue create %s", queue)
		s.cmq("send %s --group g --delay 10m %s", queue, strings.Repeat(pagePadding+" ", 40))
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

func TestPeekAllChecksEveryShard(t *testing.T) {
	s := inProcess(t, cmqtest.Start(t))
	for i, c := range []struct {
		flags       string
		inEach      int
		lines, code int
	}{
		{"", 20, 40, exit.OK},
		{"--tail", 20, 16, exit.Failure},
		{"--tail", 10, 16, exit.Failure}, // the first page of each shard is its last, and the router takes a part of it
	} {
		queue := "q" + strconv.Itoa(i)
		s.cmq("queue create %s --dedup-window 5m --shards 2", queue)
		for n := range 2 * c.inEach {
			s.cmq("send %s --group g%d --dedup-id d%[2]d --delay 10m body%[2]d%s", queue, n, pagePadding)
		}
		peek := "queue peek --state all --all -o json " + queue
		require.Regexp(t, `(?s)"position":"0-.*"position":"1-`, s.cmq("%s", peek))
		out := pausingWriter{pause: sync.OnceFunc(func() { s.advance(11 * time.Minute) })}
		var errs strings.Builder
		code := s.execute(strings.Fields(peek+" "+c.flags), &out, &errs)
		bodies := regexp.MustCompile(`body\d+`).FindAllString(out.text.String(), -1)
		require.Len(t, bodies, c.lines, c)
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(bodies))), c.lines, c)
		require.Equal(t, c.code, code, &errs)
	}
}

// proxyPages returns an endpoint that forwards to server, and passes each peek response with messages through edit.
func proxyPages(t *testing.T, server *cmqtest.Server, edit func(page []byte) []byte) string {
	target, err := url.Parse(server.Endpoint())
	require.NoError(t, err)
	forward := httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := httptest.NewRecorder()
		forward.ServeHTTP(response, r)
		body := response.Body.Bytes()
		if bytes.Contains(body, []byte(`"position"`)) {
			body = edit(body)
		}
		maps.Copy(w.Header(), response.Header())
		w.Header().Del("Content-Length")
		w.WriteHeader(response.Code)
		w.Write(body)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

func TestJobPreviewCountsMessageOnceWhileConsumerTakesIt(t *testing.T) {
	server := cmqtest.Start(t)
	s := inProcess(t, server)
	s.cmq("queue create q")
	s.cmq("send q %s", strings.Repeat("match"+pagePadding+" ", 40))
	consume := sync.OnceFunc(func() {
		for range 3 {
			_, err := server.Client().Queue("q").Receive(t.Context(), 0)
			assert.NoError(t, err)
		}
	})
	endpoint := proxyPages(t, server, func(page []byte) []byte {
		if bytes.Contains(page, []byte(`"searchedMsgNum"`)) { // the preview has listed the messages that are taken
			consume()
		}
		return page
	})
	var out, errs strings.Builder
	line := "queue delete-messages q --search match --dry-run -o json --endpoint " + endpoint
	require.Zero(t, s.execute(strings.Fields(line), &out, &errs), &errs)
	require.JSONEq(t, `{"queue":"q","messages":40,"skipped":0}`, out.String())
	require.Equal(t, 3, strings.Count(s.cmq("queue peek q --state in-flight -o json"), `"msgId"`))
}
