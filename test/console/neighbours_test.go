//go:build integration

package console_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// withFanOut creates the chain of the topic orders, its subscription, and the queues billing and graveyard, and
// sends one message to its end.
func (s *testConsole) withFanOut() *testConsole {
	t, ctx := s.t, s.t.Context()
	s.signIn(key)
	s.postAccepted("new-queue", "name", "graveyard")
	policy := &client.DeadLetterPolicy{Queue: "graveyard", MaxReceiveCount: 3}
	_, err := s.client.CreateQueue(ctx, "billing", client.Settings{DeadLetter: policy})
	require.NoError(t, err)
	s.postAccepted("topics", "name", "orders")
	topic := s.client.Topic("orders")
	_, err = topic.Subscribe(ctx, "first", client.Subscription{Protocol: client.ToQueue, Endpoint: "billing"})
	require.NoError(t, err)
	_, err = topic.Publish(ctx, "order", client.PublishOptions{})
	require.NoError(t, err)
	m, err := s.client.Queue("billing").Receive(ctx, 30*time.Second)
	require.NoError(t, err)
	require.NoError(t, s.client.Queue("billing").DeadLetter(ctx, m.Handle, "no stock"))
	s.awaitText("queue/graveyard/dead-letters", "no stock")
	return s
}

// diagram returns the text of a page's diagram of neighbours.
func (s *testConsole) diagram(path string) string {
	section := regexp.MustCompile(`(?s)<section id="neighbours".*?</section>`).FindString(s.page(path))
	return strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(section, " ")), " ")
}

func TestPagesDrawTheirNeighbours(t *testing.T) {
	t.Parallel()
	s := open(t).withFanOut()
	for _, path := range []string{"topic/orders", "queue/billing"} {
		require.Regexp(t, `Topic orders .* Subscription first .* Queue billing Backlog .* Dead-letter queue graveyard Backlog 1 `,
			s.diagram(path))
	}
	require.Regexp(t, `sends dead letters billing .* Queue graveyard Backlog 1 `, s.diagram("queue/graveyard"))
	s.postAccepted("new-queue", "name", "alone")
	require.Empty(t, s.diagram("queue/alone"))

	for i := 1; i < 500; i++ {
		name := fmt.Sprint("s", i)
		_, err := s.client.Topic("orders").Subscribe(t.Context(), name, client.Subscription{Protocol: client.ToQueue, Endpoint: "alone"})
		require.NoError(t, err)
	}
	s.postAccepted("topic/orders", "do", "pause", "subscription", "s400")
	s.postAccepted("topic/orders/publish", "body", "order")
	require.Eventually(t, func() bool { return strings.Contains(s.diagram("topic/orders"), "paused s400 Waiting 1") },
		time.Minute, 50*time.Millisecond, "when the others have delivered, the backlog is on the first page")
	for path, want := range map[string]string{
		"topic/orders": "1 to 5 of 500", "topic/orders?branches=999": "496 to 500 of 500",
		"queue/alone?branches=-1": "1 to 5 of 499", "queue/alone?branches=2": "6 to 10 of 499",
	} {
		text := s.diagram(path)
		require.Contains(t, text, want)
		require.Equal(t, 5, strings.Count(text, "Subscription"))
	}
}

func TestNeighboursRespectPermissions(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).withFanOut()
	limitedTo := func(kind, name string) *testConsole {
		user := `,"user":"of-` + name + `"`
		s.asOperator(adminapi.ChangeUser.Path, `{"do":"create"`+user+`}`)
		s.asOperator(adminapi.ChangeUser.Path, fmt.Sprintf(`{"do":"grant","grant":{"policy":"viewer",%q:%q}%s}`, kind, name, user))
		return s.signedInAs(s.newKey(user))
	}
	require.NotRegexp(t, "orders|graveyard", limitedTo("queue", "billing").page("queue/billing"))
	require.NotContains(t, limitedTo("queue", "graveyard").page("queue/graveyard"), "billing")
	reader := limitedTo("topic", "orders")
	require.Contains(t, reader.diagram("topic/orders"), "Subscription first")
	withoutCharts := reader.page("topic/orders?range=1-2") // a period without samples
	require.Contains(t, withoutCharts, `<section id="neighbours"`)
	require.NotRegexp(t, "billing|graveyard|Backlog|/subscribe\"", withoutCharts)

	// The topic's own chart "Backlog" counts what its subscriptions have yet to deliver, and nothing in their queues.
	s.postAccepted("queue/billing/send", "body", "x", "copies", "7")
	s.awaitText("queue/billing", `Ready <b data-last="7"`)
	page := reader.awaitText("topic/orders", `Ready <b data-last="0"`)
	require.NotRegexp(t, "billing|graveyard|/subscribe\"", page)
	require.NotContains(t, reader.diagram("topic/orders"), "Backlog")
	require.NotContains(t, reader.page("topic/orders?as=csv"), "Z,7,")
}

func TestTotalRateOmitsDeadLetterMoves(t *testing.T) {
	t.Parallel()
	s := open(t).withFanOut()
	for search, first := range map[string]string{"": "billing", "graveyard": "graveyard"} {
		list, err := s.client.QueueLoads(t.Context(), client.LoadOptions{Search: search, SortBy: "name"})
		require.NoError(t, err)
		require.Equal(t, first, list.Queues[0].Name)
		require.Equal(t, list.Queues[0].ArrivedPerSecond, list.Sum.ArrivedPerSecond)
	}
}

func TestWhatIsInUseOffersNoDeletion(t *testing.T) {
	t.Parallel()
	s := open(t).withFanOut()
	require.Contains(t, s.page("queue/billing/settings"), `href="delete"`)
	for path, name := range map[string]string{"queue/graveyard": "graveyard", "topic/orders": "orders"} {
		require.NotContains(t, s.page(path+"/settings"), `href="delete"`)
		s.postRefused(path+"/delete", "confirm", name)
	}
}
