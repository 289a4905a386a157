//go:build integration

package console_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPagesSuggestNextSteps(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.signIn(key)
	_, page := s.submit(s.pageWithStatus(401, "cluster"), "sign-in", "id", key.ID, "secret", key.Secret)
	require.Contains(t, page, "not an operator key")

	s.signInWithBothKeys()
	require.NotContains(t, s.postAccepted("access/accounts", "do", "create", "name", "partner"), `class="looks"`)

	s.submit(s.page("new-queue"), "new-queue", "name", "q")
	page = s.postAccepted("queue/q/send", "body", `{"name":"\u5f20\u4e09 \\u5f20 \u0022"}`, "header", "a=b")
	require.Contains(t, page, "cmq send q BODY --header")
	message := "queue/q/" + regexp.MustCompile(`message/\d+`).FindString(page)
	require.Contains(t, s.page(message+"?view=json"), `张三 \\u5f20 \u0022`)
	require.Contains(t, s.page("queue/q/messages?search=%E5%BC%A0"), "张三")
	require.Contains(t, s.page("queue/q/messages?json=4711"), "?search=4711")
	require.NotContains(t, s.page("queue/q/jobs"), "cmq queue rewind")

	s.postAccepted("queue/q/receive", "do", "receive")
	s.awaitText(message, "Received by:")

	_, page = s.post("queue/gone/send", "body", "my draft")
	require.Contains(t, page, "my draft")
	require.Len(t, errorMessagePattern.FindAllString(page, -1), 1)

	s.postRefused("queue/q/jobs", "do", "rewind", "back", "1h", "confirm", "")
	require.Contains(t, s.awaitText("queue/q/activity", "RewindQueue"), "refused × 1")
}

func TestNewQueueFoldsTheSettings(t *testing.T) {
	s := open(t)
	s.signIn(key)
	form := s.page("new-queue")
	require.Contains(t, form, `<details class="plain more">`)
	_, page := s.submit(form, "new-queue", "name", "a.b")
	require.Contains(t, page, `<details class="plain more">`)
	_, page = s.submit(form, "new-queue", "name", "q", "visibilityTimeout", "soon")
	require.Contains(t, page, `<details class="plain more" open>`, "the user must see the rejected setting")
}
