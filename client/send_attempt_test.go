package client_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
	"github.com/opencmq/cmq/internal/api"
)

func TestWideRequestAboveAByteQuotaKeepsItsSession(t *testing.T) {
	withSendProxy(t, func(t *testing.T, p *sendProxy) {
		p.quotas.Set(map[string]*api.AccountQuotas{"me": {Bytes: 100 << 10}})
		p.before = func(request int) {
			if request%3 == 0 {
				p.loses = 1
			}
		}
		var bodies []string
		for i := range 600 {
			bodies = append(bodies, fmt.Sprint(i, strings.Repeat("x", 500)))
		}
		producer := p.client().Queue("q").NewProducer(client.ProducerOptions{InFlight: 1})
		requireStored(t, producer, accept(t, producer, bodies...))
		p.quotas.Set(nil)
		require.Equal(t, bodies, p.bodies("q"))
	})
}

func TestInvalidRequestWhoseAnswerIsLostLeavesSessionsOn(t *testing.T) {
	forQueueAndTopic(t, func(t *testing.T, p *sendProxy, store storeFunc) {
		c := p.client()
		p.before = func(request int) {
			if request == 1 { // the attempt without a session follows
				p.loses = 2
			}
		}
		require.Error(t, errorOf(store(t.Context(), c, "")))
		p.loses = 1
		require.NoError(t, errorOf(store(t.Context(), c, "a")))
		require.Equal(t, []string{"a"}, p.bodies("q"))
	})
}

// Over TCP, an older release finds no bodies in a request of a timed session, and refuses it like one that is too wide.
func TestOldServerStillGetsWideRequests(t *testing.T) {
	tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		server := new(sends)
		n.Start("a:1", func(s *tcptest.Session, r *tcptest.Request) {
			if r.Timed {
				s.Answer(r, *tooWide)
				return
			}
			server.handle(s, r)
		})
		require.NoError(t, errorOf(c.Queue("q").BatchSend(t.Context(), numbered(30), 0)))
		p := c.Queue("q").NewProducer(client.ProducerOptions{Batch: 20, Linger: time.Hour})
		for range 2 {
			requireStored(t, p, accept(t, p, numbered(20)...))
		}
		require.Equal(t, []int{30, 16, 4, 20}, server.sizes())
	})
}

func TestRepeatAfterTheDeduplicationWindowIsStoredOnce(t *testing.T) {
	withSendProxy(t, func(t *testing.T, p *sendProxy) {
		q := createQueue(t, p.client(), "short", client.Settings{DedupWindow: new(time.Second)})
		p.before = func(request int) {
			if request == 2 {
				<-time.After(3 * time.Second)
			}
		}
		for _, id := range []string{"late", "at-once"} {
			p.loses = 1
			result, err := q.SendMessages(t.Context(), []client.Content{{Body: id, DedupID: id}}, client.SendOptions{})
			require.NoError(t, err)
			require.Zero(t, result.Duplicates)
		}
		p.loses = 1
		two := []client.Content{{Body: "new", DedupID: "new"}, {Body: "again", DedupID: "at-once"}}
		result, err := q.SendMessages(t.Context(), two, client.SendOptions{})
		require.NoError(t, err)
		require.Equal(t, []int{1}, result.DuplicateIndexes, "a repeat reports a real duplicate")
		require.Equal(t, []string{"late", "at-once", "new"}, p.bodies("short"))
	})
}

func TestDedupIDProtectsASendWhoseRefusalOfTheSessionWasLost(t *testing.T) {
	withSendProxy(t, func(t *testing.T, p *sendProxy) {
		q := createQueue(t, p.client(), "keyed", client.Settings{DedupWindow: new(time.Minute), Shards: new(2)})
		p.loses = 3
		require.NoError(t, errorOf(q.SendWith(t.Context(), "a", client.SendOptions{DedupID: "a"})))
		require.NoError(t, p.client().Topic("t").SetAttributes(t.Context(), client.TopicSettings{
			DedupWindow: new(time.Minute),
		}))
		p.refusal, p.loses = fromOldRelease, 0
		once := p.client().Topic("t").NewProducer(client.ProducerOptions{Once: true}, client.PublishOptions{})
		require.NoError(t, errorOf(once.SendWith(t.Context(), "b", client.SendOptions{DedupID: "b"})))
		require.Equal(t, []string{"a"}, p.bodies("keyed"))
	})
}

func TestMessagesWithAndWithoutADedupIDShareRequests(t *testing.T) {
	withSendProxy(t, func(t *testing.T, p *sendProxy) {
		q := createQueue(t, p.client(), "mixed", client.Settings{DedupWindow: new(time.Minute)})
		producer := q.NewProducer(client.ProducerOptions{Linger: time.Hour})
		p.loses = 1
		for i, body := range numbered(client.MaxBatch) {
			o := client.SendOptions{DedupID: []string{"", body}[i%2]}
			require.NoError(t, errorOf(producer.SendWithAsync(t.Context(), body, o)))
		}
		require.NoError(t, producer.Close(t.Context()))
		require.Equal(t, 2, p.requests)
		require.Equal(t, numbered(client.MaxBatch), p.bodies("mixed"))
	})
}

func TestRepeatWaitsWhileTheMessageQuotaIsFull(t *testing.T) {
	forQueueAndTopic(t, func(t *testing.T, p *sendProxy, store storeFunc) {
		p.quotas.Set(map[string]*api.AccountQuotas{"me": {Backlog: 1}})
		p.loses = 1
		p.before = func(request int) {
			switch request {
			case 2:
				p.quotas.SetBacklog("me", 1)
			case 5:
				p.quotas.SetBacklog("me", 0)
			}
		}
		require.NoError(t, errorOf(store(t.Context(), p.client(), "a")))
		require.Equal(t, 5, p.requests)
		require.Equal(t, []string{"a"}, p.bodies("q"))
	})
}

func TestLostRefusalOfAClockThatIsAhead(t *testing.T) {
	forQueueAndTopic(t, func(t *testing.T, p *sendProxy, store storeFunc) {
		aheadBy := func(lead time.Duration) *client.Client {
			p.loses = 1
			return p.client(client.WithClock(func() time.Time { return time.Now().Add(lead) }))
		}
		require.NoError(t, errorOf(store(t.Context(), aheadBy(15*time.Second), "a")))
		producer := aheadBy(15 * time.Second).Queue("q").NewProducer(client.ProducerOptions{})
		require.NoError(t, errorOf(producer.Send(t.Context(), "b")))

		c := aheadBy(2 * time.Minute)
		_, err := store(t.Context(), c, "unknown")
		require.Equal(t, client.Unknown, client.OutcomeOf(err))
		require.Regexp(t, `clock of this machine is about (2m0s|1m59s) ahead`, err.Error())
		require.NoError(t, errorOf(store(t.Context(), c, "c")))
		require.Equal(t, []string{"a", "b", "c"}, p.bodies("q"))
	})
}
