//go:build integration

package console_test

import (
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// punctuatedGroup is a group id with HTML markup and every ASCII punctuation character.
const punctuatedGroup = "<b>!\"#$%&'()*+,-./:;=?@[\\]^_`{|}~</b>"

// sentID returns the id of the message that a result page of the send form links to.
func sentID(t testing.TB, page string) string {
	t.Helper()
	found := regexp.MustCompile(`href="message/(\d+)"`).FindStringSubmatch(page)
	require.NotNil(t, found, page)
	return found[1]
}

var groupLinks = regexp.MustCompile(`<td><a href="[./]*(queue/[^"]+/messages\?[^"]+)"`)

func TestGroupsOfAFIFOQueue(t *testing.T) {
	s := open(t)
	s.signIn(key)
	page := s.postAccepted("new-queue", "name", "orders", "fifo", "true", "visibilityTimeout", "1h")
	require.Contains(t, page, ">FIFO</span>")
	require.NotContains(t, page, "Groups with messages")
	require.Contains(t, s.page("queues"), ">FIFO</span>")
	require.NotContains(t, s.page("queue/orders/settings"), `name="fifo"`)

	locked := sentID(t, s.postAccepted("queue/orders/send", "body", "first of two", "group", punctuatedGroup))
	s.postAccepted("queue/orders/send", "body", "second of two", "group", punctuatedGroup)
	received := s.postAccepted("queue/orders/receive")
	delayed := sentID(t, s.postAccepted("queue/orders/send", "body", "later", "group", "slow", "delay", "1h"))
	s.postAccepted("queue/orders/send", "body", "ungrouped message", "copies", "5")

	page = s.page("queue/orders")
	require.Contains(t, page, "Groups with messages: 3. Blocked: 2.")
	require.Contains(t, page, "Message "+locked+" is locked by a consumer (receive 1). The lock ends in ")
	require.Contains(t, page, "Message "+delayed+" is delayed. It is due in ")
	links := groupLinks.FindAllStringSubmatch(page, -1)
	require.Len(t, links, 3, "the blocked groups come first, and no group is listed twice")
	messages := s.page(html.UnescapeString(links[0][1]))
	require.Contains(t, messages, "first of two")
	require.Contains(t, messages, "second of two")
	require.Contains(t, messages, "2 found")
	require.Contains(t, messages, "move or delete all matching")
	s.postAccepted("new-queue", "name", "shelf")
	dryRun := s.postAccepted("queue/orders/jobs", "do", "move", "target", "shelf", "group", punctuatedGroup)
	require.Contains(t, dryRun, "Messages that match: 0.")
	require.Contains(t, dryRun, "an earlier message of their group is in flight: 1.")
	require.Contains(t, s.postAccepted("queue/orders/jobs", "do", "delete", "ungrouped", "1"), "Messages that match: 5.")
	require.Contains(t, s.page(html.UnescapeString(links[2][1])), "5 found")

	details := s.page("queue/orders/message/" + locked)
	require.Contains(t, details, `<li class="received">`, "the trace finds the events of a grouped message")
	for _, page := range []string{page, received, messages, details} {
		require.NotContains(t, page, "<b>!")
		require.Contains(t, html.UnescapeString(page), "<code>"+punctuatedGroup+"</code>")
	}
	require.Contains(t, s.page("queue/orders/messages?group=a+b"), "“Group ID” must be 1 to 128")
	require.Contains(t, s.postRefused("queue/orders/send", "body", "x", "group", "é"), "“Group ID” must be 1 to 128")

	list, err := s.client.Queue("orders").ListGroups(t.Context(), client.ListGroupsOptions{Blocked: true, Max: 1})
	require.NoError(t, err)
	require.WithinDuration(t, time.Now().Add(time.Hour), list.Groups[0].BlockedUntil, time.Minute)
	require.Equal(t, &client.GroupList{Total: 3, Blocked: 2, Groups: []client.GroupStatus{{
		GroupID: punctuatedGroup, Messages: 2, InFlight: 1, FirstID: locked, DequeueCount: 1,
		BlockedReason: client.BlockedByLock, BlockedUntil: list.Groups[0].BlockedUntil,
	}}}, list)
}

func TestCopiesAreNotDeduplicated(t *testing.T) {
	s := open(t)
	s.signIn(key)
	require.Contains(t, s.postRefused("new-queue", "name", "orders", "dedupByContent", "true"), "needs a window")
	require.NotContains(t, s.postAccepted("new-queue", "name", "orders", "dedupWindowSeconds", "5m"), "FIFO")
	s.confirm("", "queue/orders/settings", "dedupByContent", "true", "dedupPerGroup", "true")
	page := s.page("queue/orders")
	require.Contains(t, page, "<dt>Deduplicate by content</dt><dd>on</dd>")
	require.Contains(t, page, "<dt>Deduplicate within each group</dt><dd>on</dd>")
	stored := func() int64 {
		list, err := s.client.Queue("orders").ListGroups(t.Context(), client.ListGroupsOptions{})
		require.NoError(t, err)
		require.Len(t, list.Groups, 1)
		require.Equal(t, []string{"a", "high"}, []string{list.Groups[0].GroupID, string(list.Groups[0].Priority)})
		return list.Groups[0].Messages
	}
	send := func(more ...string) string {
		return sentID(t, s.postAccepted("queue/orders/send", append(more, "body", "x", "group", "a", "priority", "high", "header", "k=v")...))
	}

	id := send("dedup", "order-17")
	require.Equal(t, id, send("dedup", "order-17"))
	require.EqualValues(t, 1, stored())
	require.Contains(t, s.page("queue/orders/message/"+id), "<code>order-17</code>")
	s.postAccepted("queue/orders/message/" + id)
	copied := s.page("queue/orders/message/" + sentID(t, s.postAccepted("queue/orders/message/"+id)))
	require.EqualValues(t, 3, stored())
	require.Contains(t, copied, "<dt>k</dt><dd>v</dd>")
	send("copies", "20")
	require.EqualValues(t, 23, stored())
	require.Contains(t, s.postRefused("queue/orders/send", "body", "x", "dedup", "d", "copies", "2"), "only one of the copies")

	s.confirm("", "queue/orders/settings", "dedupWindowSeconds", "0", "dedupByContent", "false", "dedupPerGroup", "false")
	s.postAccepted("queue/orders/message/" + id) // the queue now refuses a send with a deduplication id
	require.EqualValues(t, 24, stored())
}

func TestCopyOfAPublishedMessageInAFIFOQueue(t *testing.T) {
	s := open(t)
	s.signIn(key)
	s.postAccepted("new-queue", "name", "orders", "fifo", "true")
	s.postAccepted("topics", "name", "news", "filter", "tags")
	s.postAccepted("topic/news/subscribe", "subscription", "all", "protocol", "queue", "endpoint", "orders")
	s.postAccepted("topic/news/publish", "body", "published body", "group", "a", "priority", "urgent")
	page := s.awaitText("queue/orders/messages?group=a", "published body")
	require.Contains(t, page, ">urgent</span>")
	s.postAccepted(regexp.MustCompile(`queue/orders/message/\d+`).FindString(page)) // the queue refuses a send with a priority
	require.Equal(t, 2, strings.Count(s.page("queue/orders/messages?group=a"), "published body"))
}

func TestStandardTopicTakesADeduplicationID(t *testing.T) {
	s := open(t)
	s.signIn(key)
	s.postAccepted("new-queue", "name", "orders")
	s.postAccepted("topics", "name", "news", "filter", "tags")
	s.postAccepted("topic/news/subscribe", "subscription", "all", "protocol", "queue", "endpoint", "orders")
	require.Contains(t, s.page("topic/news/publish"), `name="dedup"`)
	require.Contains(t, s.page("topic/news/publish"), `name="priority"`)
	require.Regexp(t, `name="dedupWindowSeconds" value=""`, s.page("topic/news/settings"), "the window is not set")
	require.Contains(t, s.page("topic/news"), "<dt>Deduplication window</dt><dd>5")
	require.Contains(t, s.page("topic/news"), "<dt><code>Idempotency-Key</code></dt><dd>used")
	s.postAccepted("topic/news/publish", "body", "paid", "dedup", "17")
	s.postAccepted("topic/news/publish", "body", "paid again", "dedup", "17")
	s.postAccepted("topic/news/publish", "body", "refunded", "dedup", "18")
	require.NotContains(t, s.awaitText("queue/orders/messages", "refunded"), "paid again")
}
