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
