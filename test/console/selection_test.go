//go:build integration

package console_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// rowOf returns the row of a dead letter in the list on a page.
func rowOf(t *testing.T, page, id, source string) string {
	for row := range strings.SplitSeq(page, "<tr>") {
		if strings.Contains(row, `name="message" value="`+id+":") && strings.Contains(row, ">"+source+"</a>") {
			return row
		}
	}
	t.Fatalf("no row for %s from %s in %s", id, source, page)
	return ""
}

// checkbox returns the value that selects a dead letter.
func checkbox(t *testing.T, page, id, source string) string {
	return regexp.MustCompile(`name="message" value="([^"]+)"`).FindStringSubmatch(rowOf(t, page, id, source))[1]
}

func TestDeadLettersWithTheSameIDAreSelectedSeparately(t *testing.T) {
	t.Parallel()
	s, ctx := open(t).withDeadLetterQueue("left", "right"), t.Context()
	s.postAccepted("topics", "name", "news")
	for _, name := range []string{"left", "right"} {
		s.postAccepted("topic/news/subscribe", "subscription", name, "protocol", "queue", "endpoint", name)
	}
	var ids []string
	for range 4 {
		s.postAccepted("topic/news/publish", "body", "order")
		for _, name := range []string{"left", "right"} {
			m, err := s.client.Queue(name).Receive(ctx, 10*time.Second)
			require.NoError(t, err)
			require.NoError(t, s.client.Queue(name).DeadLetter(ctx, m.Handle, "bad"))
			ids = append(ids, m.ID)
			s.awaitReady("failed", len(ids))
		}
	}
	require.Equal(t, ids[0], ids[1])
	const path = "queue/failed/dead-letters"
	page := s.page(path)
	selection := []string{"selection", "1", "message", checkbox(t, page, ids[0], "left"), "message", checkbox(t, page, ids[2], "right")}
	require.Equal(t, 2, strings.Count(s.postAccepted(path, append(selection, "do", "download")...), "\n"))
	require.Regexp(t, `(?s)Messages that match: 2\..*>left</a>.*>right</a>`, s.postAccepted(path, append(selection, "do", "delete")...))
	s.confirm("", path, append(selection, "do", "delete")...)
	s.awaitText("jobs", "job-done")
	s.awaitReady("failed", 6)
	page = s.page(path)
	rowOf(t, page, ids[0], "right")
	rowOf(t, page, ids[2], "left")

	message := s.page(s.follow(rowOf(t, page, ids[4], "left"), "<code>order</code>"))
	_, question := s.submit(message, "queue/failed/jobs", "do", "delete")
	require.Contains(t, question, "Messages that match: 1.")

	edit := s.follow(rowOf(t, page, ids[6], "left"), "Edit")
	form := s.page(edit)
	_, sent := s.submit(form, edit, "body", "edited")
	require.Contains(t, sent, "the dead letter was deleted")
	s.submit(form, edit, "body", "a repeated request must not take the dead letter of the other source")
	rowOf(t, s.page(path), ids[6], "right")

	s.confirm("", path, "do", "redrive", "selection", "1", "message", checkbox(t, page, ids[4], "right"))
	s.awaitReady("right", 1)
	rowOf(t, s.page(path), ids[4], "left")
}

func TestDeadLetterOfADeletedSource(t *testing.T) {
	t.Parallel()
	s := open(t).withDeadLetterQueue("orders")
	id := s.deadLetter("orders", "order", "bad", client.SendOptions{})
	s.awaitReady("failed", 1)
	require.NoError(t, s.client.DeleteQueue(t.Context(), "orders"))
	page := s.page("queue/failed/dead-letters")
	require.Contains(t, page, "(deleted or hidden)")
	require.NotContains(t, page+s.page("queue/failed/message/"+id), "/edit")
	require.Regexp(t, `(?s)Messages that match: 0\..*source was deleted or is hidden from you: 1\.`, s.postAccepted("queue/failed/dead-letters", "do", "redrive", "dead", "1"))
}
