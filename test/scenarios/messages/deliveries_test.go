package messages

import (
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// shop has the subscription "shop" of the topic "payments", whose endpoint answers with a status that the test sets.
type shop struct {
	*nodetest.Cluster
	t        *testing.T
	topic    *client.Topic
	url      string
	status   atomic.Int64
	accepted chan fixture.Request
}

func newShop(t *testing.T, nodes int, change func(*client.Subscription)) *shop {
	s := &shop{t: t, accepted: make(chan fixture.Request, 100)}
	s.Cluster = nodetest.Start(t, nodes, nodetest.AllowLoopback)
	s.AwaitNewestLevel()
	s.topic = s.CMQ(1).Topic("payments")
	s.status.Store(http.StatusOK)
	s.url = nodetest.NewHTTPServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if status := int(s.status.Load()); status != http.StatusOK && r.URL.Path != "/new" {
			http.Error(w, "no database; key "+r.Header.Get("X-Key"), status)
			return
		}
		s.accepted <- fixture.Request{Header: r.Header, Body: body}
	})).URL
	_, err := s.CMQ(1).CreateTopic(s.Context(), "payments", client.TopicSettings{Rewind: new(7 * 24 * time.Hour)})
	require.NoError(t, err)
	settings := client.Subscription{
		Protocol: client.ToHTTP, Endpoint: s.url, NotifyContentFormat: client.FormatSimplified,
		Push: client.PushSettings{
			Secret: new("whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"), StandardWebhooks: new(true),
			Headers: &client.Entries{Values: map[string]string{"X-Key": "hunter2"}},
		},
	}
	change(&settings)
	_, err = s.topic.Subscribe(s.Context(), "shop", settings)
	require.NoError(t, err)
	if settings.Push.Agent != nil {
		<-startAgent(s.Cluster, 1).connected
	}
	return s
}

func byAgent(s *client.Subscription) { s.Push.Agent = new("plant") }

func (s *shop) publish(body string, tags ...string) string {
	id, err := s.topic.Publish(s.Context(), body, client.PublishOptions{Tags: tags})
	require.NoError(s.t, err)
	return id
}

// await returns the newest deliveries with an outcome as soon as there are n.
func (s *shop) await(n int, outcome string) (list []client.Delivery) {
	nodetest.Await(s.t, func() bool {
		page, err := s.topic.Deliveries(s.Context(), "shop", client.DeliveryOptions{Outcome: outcome, Max: n})
		if err == nil {
			list = page.Deliveries
		}
		return len(list) == n
	})
	return list
}

func (s *shop) set(change client.Subscription) {
	require.NoError(s.t, s.topic.SetSubscription(s.Context(), "shop", change))
}

func (s *shop) redrive() (hurried int64) {
	_, err := s.topic.RedriveFailed(s.Context(), "shop", client.FailedOptions{Hurried: &hurried})
	require.NoError(s.t, err)
	return hurried
}

func TestRepairedEndpointGetsItsBacklogAtOnce(t *testing.T) {
	repairs := map[string]func(*shop){
		"new URL": func(s *shop) { s.set(client.Subscription{NewEndpoint: s.url + "/new"}) },
		"redrive": func(s *shop) { s.status.Store(http.StatusOK); s.redrive() },
		"resume": func(s *shop) {
			s.set(client.Subscription{Push: client.PushSettings{Paused: new(true)}})
			s.status.Store(http.StatusOK)
			s.set(client.Subscription{Push: client.PushSettings{Paused: new(false)}})
		},
	}
	for name, test := range map[string]struct {
		status int64
		change func(*client.Subscription)
	}{
		"plain":        {http.StatusInternalServerError, func(*client.Subscription) {}},
		"open circuit": {http.StatusServiceUnavailable, func(*client.Subscription) {}},
		"ordered":      {http.StatusInternalServerError, func(s *client.Subscription) { s.Push.Ordered = new(true) }},
		"agent":        {http.StatusInternalServerError, byAgent},
	} {
		for how, repair := range repairs {
			t.Run(name+"/"+how, func(t *testing.T) {
				nodetest.Run(t, func(t *testing.T) {
					s := newShop(t, 1, test.change)
					s.status.Store(test.status)
					for i := range 3 {
						s.publish(fmt.Sprint(i))
					}
					<-time.After(9 * time.Minute)
					began := time.Now()
					repair(s)
					for range 3 {
						fixture.NextRequest(t, s.accepted)
					}
					require.Less(t, time.Since(began), 4*time.Second)
				})
			})
		}
	}
}

func TestEarlyAttemptsDoNotCount(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newShop(t, 1, func(s *client.Subscription) { s.NotifyStrategy = client.BackoffRetry })
		s.status.Store(http.StatusInternalServerError)
		s.publish("paid")
		const early = 6 // the strategy has only four attempts
		for i := 1; i <= early; i++ {
			require.Equal(t, 1, s.await(i, "")[0].Attempt)
			require.EqualValues(t, 1, s.redrive())
		}
		<-time.After(90 * time.Second)
		require.Equal(t, 4, s.await(early+4, client.OutcomeFailed)[0].Attempt)
	})
}

func TestDeliveriesOutlastRestartsAndOmitPrivateResponses(t *testing.T) {
	checkDeliveries(t, func(*client.Subscription) {}, "") // only push.allow allows the address
}

func TestDeliveriesOfAnAgentHaveResponses(t *testing.T) {
	checkDeliveries(t, byAgent, "no database; key ***")
}

func checkDeliveries(t *testing.T, change func(*client.Subscription), response string) {
	nodetest.Run(t, func(t *testing.T) {
		s := newShop(t, 3, change)
		s.status.Store(http.StatusInternalServerError)
		id := s.publish("paid")
		s.await(1, client.OutcomeFailed)
		s.status.Store(http.StatusOK)
		s.await(1, client.OutcomeDelivered)
		for _, node := range s.IDs() {
			s.Restart(node)
			s.AwaitReady()
		}
		failed, delivered := s.await(1, client.OutcomeFailed)[0], s.await(1, client.OutcomeDelivered)[0]
		require.Equal(t, []any{id, "status 500", response}, []any{failed.ID, failed.Answer, failed.Response})
		require.Equal(t, []any{id, "status 200", failed.Attempt + 1},
			[]any{delivered.ID, delivered.Answer, delivered.Attempt})
		trace, err := s.CMQ(1).Trace(s.Context(), id)
		require.NoError(t, err)
		require.NotContains(t, fmt.Sprint(*trace), "database")
	})
}

func TestResentMessageKeepsItsIDsAndReachesOneSubscription(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newShop(t, 3, func(s *client.Subscription) { s.FilterTags = []string{"shop"} })
		_, err := s.CMQ(1).CreateQueue(s.Context(), "books", client.Settings{})
		require.NoError(t, err)
		toQueue := client.Subscription{Protocol: client.ToQueue, Endpoint: "books"}
		_, err = s.topic.Subscribe(s.Context(), "books", toQueue)
		require.NoError(t, err)
		books := s.CMQ(2).Queue("books")
		book := func() string {
			m, err := books.Receive(s.Context(), 5*time.Second)
			require.NoError(t, err)
			require.NoError(t, books.Delete(s.Context(), m.Handle))
			return m.ID + " " + string(m.Body)
		}
		id, other := s.publish("paid", "shop"), s.publish("other", "bank")
		first := fixture.NextRequest(t, s.accepted)
		booked := []string{book(), book()}

		for i := range 2 {
			require.NoError(t, s.CMQ(3).Topic("payments").Resend(s.Context(), "shop", id))
			again := fixture.NextRequest(t, s.accepted)
			require.Equal(t, first.Body, again.Body)
			for _, name := range []string{"webhook-id", "x-cmq-message-id", "x-cmq-message-tag"} {
				require.Equal(t, first.Header.Get(name), again.Header.Get(name), name)
			}
			require.Equal(t, id, s.await(2+i, client.OutcomeDelivered)[0].ID)
		}
		require.ErrorContains(t, s.topic.Resend(s.Context(), "shop", other), "filters reject")
		require.ErrorContains(t, s.topic.Resend(s.Context(), "shop", "12345"), "history has no message")

		require.NoError(t, s.topic.Resend(s.Context(), "books", other))
		require.NoError(t, s.topic.Resend(s.Context(), "books", id))
		require.ElementsMatch(t, booked, []string{book(), book()})
		_, err = books.Receive(s.Context(), 5*time.Second)
		require.ErrorIs(t, err, client.ErrNoMessage)
		require.Empty(t, s.accepted)
	})
}
