//go:build integration

package console_test

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// untranslated are the names of products, formats and units, which Chinese texts also write in Latin letters.
var untranslated = strings.Fields(`cmq CMQ Amazon AWS SNS SQS CloudEvents Go Java JavaScript Python curl Slack Webhook Standard Webhooks Cookie SecretId SecretKey
	ARN ASCII CA CLI CPU CSV DNS EN FIFO HTTP ID IP JSON PEM POST SCF TLS URL UTC KiB MiB GiB TiB`)

var (
	// code matches the elements that hold commands, identifiers and users' texts.
	code = regexp.MustCompile(`(?s)<pre.*?</pre>|<code.*?</code>|<textarea.*?</textarea>|<q>.*?</q>|<ul class="values">.*?</ul>`)
	// shownAttribute matches the attributes that a user sees or hears.
	shownAttribute = regexp.MustCompile(` (?:title|placeholder|aria-label)="([^"]*)"|<input name="[^"]*" value="(\d+[smhd])"`)
	finding        = regexp.MustCompile(`<div class="alarm .*?</div>`)
	markup         = regexp.MustCompile(`<[^>]*>`)
	command        = regexp.MustCompile(`cmq( [!-~]+)+`)
	latin          = regexp.MustCompile(`[!-~]+`)
	// english matches a word, or a number with an English unit. It does not match names with digits, paths, settings or addresses.
	english = regexp.MustCompile(`^(?:[A-Za-z][A-Za-z-]+|\d+(?:ms|[smhd])|\d*/s|B)$`)
)

// englishWords returns the English words that a page shows.
func englishWords(page string) (words []string) {
	page = code.ReplaceAllString(page, "\n")
	text := markup.ReplaceAllString(page, "\n")
	for _, m := range shownAttribute.FindAllStringSubmatch(page, -1) {
		text += "\n" + m[1] + m[2]
	}
	for _, word := range latin.FindAllString(command.ReplaceAllString(html.UnescapeString(text), "\n"), -1) {
		word = strings.Trim(word, ".,:;()?!")
		if english.MatchString(word) && !slices.Contains(untranslated, word) && !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	return words
}

// isFixedName reports whether a word is a name that the test cannot choose: that of its cluster, the first account, the root user,
// an access key, or a preset policy.
func isFixedName(word string) bool {
	return slices.Contains([]string{"test", "first", "root", "producer"}, word) || strings.HasPrefix(word, "AKID") || strings.HasPrefix(word, "QCloud")
}

func TestEnglishWordsAreFound(t *testing.T) {
	page := `<p title="ready">队列 q1 is full. 5m <code>orders</code> JSON：cmq queue list。</p><input name="a" value="30s">`
	require.Equal(t, []string{"is", "full", "5m", "ready", "30s"}, englishWords(page))
}

// TestChinesePagesHaveNoEnglish follows all links, and provokes the common errors. Every name in the cluster has a digit, so that it
// does not look like a word.
func TestChinesePagesHaveNoEnglish(t *testing.T) {
	t.Parallel()
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	t.Cleanup(endpoint.Close)
	s := open(t, enableMonitoring).signInWithBothKeys()
	s.postAccepted("look", "lang", "zh")
	check := func(where, page string) {
		t.Helper()
		require.Contains(t, page, `<html lang="zh"`, where)
		if strings.HasPrefix(where, "cluster") {
			page = finding.ReplaceAllString(page, "") // on a busy machine, the node may report a rare finding that has no translation
		}
		words := slices.DeleteFunc(englishWords(page), isFixedName)
		if len(words) > 0 {
			t.Errorf("%s has English words: %s", where, words)
		}
	}
	check("the first page", s.page(""))
	s.postAccepted("new-queue", "name", "d1")
	s.postAccepted("new-queue", "name", "q1", "deadLetter", "d1", "receives", "9", "transaction", "true", "visibilityTimeout", "1 小时", "maxMsgSize", "1024")
	check("sent", s.postAccepted("queue/q1/send", "body", `{"n":1}`, "copies", "4"))
	check("received", s.postAccepted("queue/q1/receive", "do", "receive"))
	held, err := s.client.Queue("q1").Receive(t.Context(), time.Second)
	require.NoError(t, err)
	require.NoError(t, s.client.Queue("q1").DeadLetter(t.Context(), held.Handle, "缺货"))
	s.postAccepted("topics", "name", "t1")
	s.postAccepted("topic/t1/subscribe", "subscription", "s1", "protocol", "http", "endpoint", endpoint.URL)
	check("published", s.postAccepted("topic/t1/publish", "body", "1"))
	check("test delivery", s.postAccepted("topic/t1", "do", "test", "subscription", "s1"))
	check("new key", s.postAccepted("access", "do", "colleague", "user", "u1", "policy", "producer"))
	check("diff", s.postAccepted("queue/q1/settings", "visibilityTimeout", "2分钟"))
	s.postAccepted("alarms/channels", "name", "c1", "kind", "webhook", "address", endpoint.URL)
	s.postAccepted("alarms/silences", "for", "1 小时", "match", "q9")
	s.awaitText("alarms", "出现死信")
	s.awaitText("topic/t1/subscription/s1", "状态码异常 500")

	root, paths, known := s.address+"/console/", []string{""}, map[string]bool{}
	for i := 0; i < len(paths); i++ {
		page := s.page(paths[i])
		if !strings.HasPrefix(page, "<!doctype") {
			continue
		}
		check(paths[i], page)
		here, err := url.Parse(root + paths[i])
		require.NoError(t, err)
		for _, m := range consoleAddresses(page) {
			there, err := here.Parse(html.UnescapeString(m[2]))
			require.NoError(t, err)
			if m[1] == "href" && !known[there.Path] {
				known[there.Path], paths = true, append(paths, strings.TrimPrefix(there.String(), root))
			}
		}
	}
	require.Greater(t, len(paths), 50)

	for _, request := range [][]string{
		{"new-queue", "name", "q1", "maxMsgSize", "2048"},
		{"new-queue", "name", "q2", "deadLetter", "d2", "receives", "1"},
		{"new-queue", "name", "q2", "visibilityTimeout", "99 天"},
		{"new-queue", "name", "q2", "fifo", "true", "transaction", "true"},
		{"queue/d1/delete", "confirm", "d1"},
		{"queue/q1/send", "body", strings.Repeat("1", 2000)},
		{"queue/q1/send", "body", "1", "dedup", "1"},
		{"queue/q1/receive", "do", "delete", "handle", "1"},
		{"queue/q9/send", "body", "1"},
		{"topic/t1/delete", "confirm", "t1"},
		{"topic/t1/subscribe", "subscription", "s1", "protocol", "queue", "endpoint", "q1"},
		{"topic/t1/subscribe", "subscription", "s2", "protocol", "http", "endpoint", "1"},
		{"access", "do", "colleague", "user", "u1", "policy", "producer"},
		{"access", "do", "colleague", "user", "1 2", "policy", "producer"},
		{"alarms/rule", "name", "1"},
		{"alarms/silences", "for", "100 天"},
	} {
		status, page := s.post(request[0], request[1:]...)
		require.GreaterOrEqual(t, status, 400, "%.80q", request)
		check(request[0]+" "+errorMessagePattern.FindString(page), page)
	}

	producer := s.newKey(`,"user":"u1"`)
	s.browser = s.newBrowser()
	s.postAccepted("look", "lang", "zh", "next", "sign-in")
	check("sign-in", s.page("sign-in"))
	s.signIn(producer)
	for _, path := range []string{"", "queues", "queue/q1", "queue/q1/messages", "queue/q1/receive", "queue/q1/permissions", "why?action=ReceiveMessage&resource=q1", "audit", "cluster", "nowhere"} {
		_, page := s.get(path)
		check(path+" without permission", page)
	}
}
