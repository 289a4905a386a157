//go:build integration

package console_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestOneSNSDeadLetterIsFoundAndRedriven(t *testing.T) {
	t.Parallel()
	s := open(t).withDeadLetterQueue("orders")
	s.postAccepted("topics", "name", "t")
	s.postAccepted("topic/t/subscribe", "subscription", "s", "protocol", "queue", "endpoint", "orders", "notifyContentFormat", "SNS")
	for i, item := range []string{"cup", "teapot", "spoon"} {
		body := fmt.Sprintf(`{"order":{"id":%d,"item":%q}}`, 16+i, item)
		s.postAccepted("topic/t/publish", "body", body, "header", "item="+item, "system", "Subject=paid")
		m, err := s.client.Queue("orders").Receive(t.Context(), 10*time.Second)
		require.NoError(t, err)
		require.NoError(t, s.client.Queue("orders").DeadLetter(t.Context(), m.Handle, "bad"))
		s.awaitReady("failed", i+1)
		page := s.page("queue/failed/message/" + m.UUID)
		require.Regexp(t, `(?s)SNS envelope.*paid.*`+item, page)
		require.NotContains(t, page, "SigningCertURL")
		require.NotContains(t, page, `value="dead-letter"`, "this queue has no dead-letter queue")
		require.Contains(t, s.page("queue/failed/message/"+m.UUID+"?view=raw"), "SigningCertURL")
	}
	const path = "queue/failed/dead-letters"
	for name, value := range map[string]string{"json": "order.id=17", "search": "17", "header": "item=teapot"} {
		page := s.page(path + "?" + name + "=" + value)
		require.Equal(t, 1, strings.Count(page, `name="message"`), name)
		require.Regexp(t, `(?s)teapot.*--unwrap`, page)
		require.Equal(t, 1, strings.Count(s.postAccepted(path, "do", "download", name, value), "SigningCertURL"))
		require.Contains(t, s.postAccepted(path, "do", "delete", name, value), "Messages that match: 1.")
	}
	for _, spaced := range []string{"order.id+=+17", "order.id+==+17"} {
		require.Regexp(t, `(?s)teapot.*--json-path order.id=17`, s.page(path+"?json="+spaced))
	}
	s.confirm("", path, "do", "redrive", "dead", "1", "json", "order.id=17")
	s.awaitReady("orders", 1)
	s.awaitReady("failed", 2)
	require.Contains(t, s.page("queue/orders/messages"), "teapot")
}

func TestEditorShowsThePublishedMessageAndKeepsItsEnvelope(t *testing.T) {
	t.Parallel()
	s := open(t).withDeadLetterQueue("orders")
	s.postAccepted("topics", "name", "t")
	s.postAccepted("topic/t/subscribe", "subscription", "s", "protocol", "queue", "endpoint", "orders", "notifyContentFormat", "SNS")
	s.postAccepted("topic/t/publish", "body", "teapot", "header", "kept=1\nremoved=2", "system", "Subject=paid")
	orders := s.client.Queue("orders")
	m, err := orders.Receive(t.Context(), 10*time.Second)
	require.NoError(t, err)
	require.NoError(t, orders.DeadLetter(t.Context(), m.Handle, "bad"))
	s.awaitReady("failed", 1)

	path := "queue/failed/message/" + m.UUID + "/edit"
	require.Regexp(t, `(?s)>\nteapot</textarea>.*>kept=1\nremoved=2<.*Subject=paid`, s.page(path))
	s.postAccepted(path, "body", "cup", "header", "kept=1", "system", "Subject=refunded")
	edited, err := orders.Receive(t.Context(), 10*time.Second)
	require.NoError(t, err)
	want := api.OpenEnvelope([]byte(m.Body))
	want.Message, want.Subject, want.Typed = []byte("cup"), "refunded", want.Typed[:1]
	require.Equal(t, want, api.OpenEnvelope([]byte(edited.Body)))
	require.Empty(t, edited.Headers.All())
}
