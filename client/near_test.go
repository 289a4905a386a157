package client_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
)

// twoSites is a service with the hosts a1 to a3 and b1 to b3, over both protocols. A message's id identifies the host that accepted
// it.
type twoSites struct {
	net *tcptest.Network

	mu      sync.Mutex
	trips   map[string]time.Duration // round-trip time by host; a host without an entry is down
	refuses map[byte]string          // by site: the queue that it rejects because it needs the other site
}

var siteHosts = []string{"a1:1", "a2:1", "a3:1", "b1:1", "b2:1", "b3:1"}

// start sets the round-trip times of a site's hosts, in milliseconds. Without any, the hosts are down.
func (s *twoSites) start(site byte, trips ...time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range 3 {
		host := fmt.Sprintf("%c%d:1", site, i+1)
		if trips == nil {
			delete(s.trips, host)
			s.net.Stop(host)
			continue
		}
		s.trips[host] = trips[i] * time.Millisecond
		s.net.Start(host, func(c *tcptest.Session, r *tcptest.Request) {
			if id, _ := s.serve(host, r.Text(1)); id == 0 {
				c.Answer(r, tcptest.Answer{Result: int32(client.ErrSiteDown.Module)})
			} else {
				c.Answer(r, tcptest.Answer{IDs: []uint64{id}})
			}
		})
	}
}

func (s *twoSites) refuse(a, b string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuses = map[byte]string{'a': a, 'b': b}
}

// serve waits for the host's round-trip time, and returns the id 0 if the host rejects the queue.
func (s *twoSites) serve(host, queue string) (id uint64, on bool) {
	s.mu.Lock()
	trip, on := s.trips[host]
	refused := queue != "" && s.refuses[host[0]] == queue
	s.mu.Unlock()
	if trip > 0 {
		<-time.After(trip)
	}
	if refused {
		return 0, on
	}
	return uint64(host[0]-'a'+1)*10 + uint64(host[1]-'0'), on
}

func (s *twoSites) respond(_ context.Context, host string, form []byte) ([]byte, error) {
	params, _ := url.ParseQuery(string(form))
	id, on := s.serve(host, params.Get("queueName"))
	own, other := `["`+strings.Join(siteHosts[:3], `","`)+`"]`, `["`+strings.Join(siteHosts[3:], `","`)+`"]`
	if host[0] == 'b' {
		own, other = other, own
	}
	switch action := params.Get("Action"); {
	case !on:
		return nil, errRefused
	case action == "QueryQueueRoute":
		return fmt.Appendf(nil, `{"code":0,"addr":%s,"otherSiteAddr":%s}`, own, other), nil
	case action == "ListEndpoint":
		return fmt.Appendf(nil, `{"code":0,"http":%s,"otherSiteHttp":%s}`, own, other), nil
	case id == 0:
		return []byte(`{"code":6000,"message":"(11360)this needs the other site"}`), nil
	}
	return fmt.Appendf(nil, `{"code":0,"message":"","msgId":"%d"}`, id), nil
}

// siteClient is a client of twoSites.
type siteClient struct {
	*twoSites
	*client.Client
	t *testing.T
}

// acceptedBy sends a message and returns the host that accepted it: 1x at site a, 2x at site b.
func (c siteClient) acceptedBy(queue string) string {
	c.t.Helper()
	id, err := c.Queue(queue).Send(c.t.Context(), "x")
	require.NoError(c.t, err)
	return id
}

// acceptedByAfter is like acceptedBy, but first keeps sending for some seconds.
func (c siteClient) acceptedByAfter(seconds int, queue string) string {
	c.t.Helper()
	for range seconds {
		c.acceptedBy(queue)
		tcptest.Pass(time.Second)
	}
	return c.acceptedBy(queue)
}

// atTwoSites runs f for each way in which a client can know both sites. Site a is always listed first.
func atTwoSites(t *testing.T, f func(t *testing.T, c siteClient)) {
	for name, way := range map[string]struct {
		scheme string
		opts   []client.Option
	}{"http": {"http://", nil}, "tcp": {"tcp://", nil}, "routes": {"http://", []client.Option{client.WithTCP()}}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &twoSites{net: tcptest.NewNetwork(), trips: map[string]time.Duration{}}
				opts := append(way.opts, withService(s.respond), client.WithDialer(s.net.Dial))
				for _, host := range siteHosts[1:] {
					opts = append(opts, client.WithEndpoints(way.scheme+host))
				}
				c, err := client.New(way.scheme+siteHosts[0], testID, testKey, opts...)
				require.NoError(t, err)
				defer s.net.Close()
				defer c.Close()
				f(t, siteClient{s, c, t})
			})
		})
	}
}

func TestNearSiteIsUsedWhileItIsThere(t *testing.T) {
	atTwoSites(t, func(t *testing.T, c siteClient) {
		c.start('a', 21, 21, 21)
		c.start('b', 1, 1, 1)
		require.Equal(t, "11", c.acceptedBy("q"), "nothing is measured yet")
		require.Regexp(t, "^2", c.acceptedByAfter(3, "q"))
		c.start('b')
		synctest.Wait()
		require.Regexp(t, "^1", c.acceptedBy("q"))
		require.Regexp(t, "^1", c.acceptedByAfter(130, "q"), "what the far site says of routes and nodes hides nothing")
		c.start('b', 1, 1, 1)
		require.Regexp(t, "^2", c.acceptedByAfter(7, "q"))
	})
}

func TestLatencyNoiseDoesNotChangeTheSite(t *testing.T) {
	atTwoSites(t, func(t *testing.T, c siteClient) {
		c.start('a', 8, 1, 3)
		c.start('b', 30, 30, 30)
		require.Equal(t, "11", c.acceptedByAfter(3, "q"))
		c.start('a', 40, 1, 3) // busy during one survey
		require.Equal(t, "11", c.acceptedByAfter(70, "q"))
	})
}

// With the link down, each site serves the queues that are active there. The client finds the right site even if the round-trip
// times do not distinguish the sites.
func TestQueueGoesToTheSiteThatServesIt(t *testing.T) {
	for _, far := range []time.Duration{1, 25} {
		atTwoSites(t, func(t *testing.T, c siteClient) {
			c.start('a', 1, 1, 1)
			c.start('b', far, far, far)
			c.acceptedByAfter(3, "here")
			c.refuse("there", "here")
			require.Regexp(t, "^2", c.acceptedBy("there"))
			require.Equal(t, "11", c.acceptedBy("here"))
			require.Regexp(t, "^2", c.acceptedByAfter(20, "there"))
			c.refuse("", "")
			require.Equal(t, "11", c.acceptedByAfter(6, "there"))

			c.refuse("sync", "sync")
			_, err := c.Queue("sync").Send(t.Context(), "x")
			require.ErrorIs(t, err, client.ErrSiteDown)
			require.Equal(t, client.NotStored, client.OutcomeOf(err))
			require.True(t, client.Temporary(err))
		})
	}
}

func TestOtherSiteIsDiscovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &twoSites{net: tcptest.NewNetwork(), trips: map[string]time.Duration{}}
		c := siteClient{s, newClient(t, "http://a1:1", withService(s.respond)), t}
		c.start('a', 1, 1, 1)
		c.start('b', 25, 25, 25)
		require.Equal(t, "11", c.acceptedByAfter(63, "q"))
		c.start('a')
		require.Regexp(t, "^2", c.acceptedBy("q"))
	})
}

func TestNearEndpointOverSockets(t *testing.T) {
	var taken atomic.Value
	at := func(name string, delay time.Duration) string {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); len(body) > 0 {
				taken.Store(name)
			}
			<-time.After(delay)
			io.WriteString(w, stored(nil))
		}))
		t.Cleanup(srv.Close)
		return srv.URL
	}
	t.Parallel()
	c := newClient(t, at("far", 30*time.Millisecond), client.WithEndpoints(at("near", 0)))
	require.Eventually(t, func() bool {
		_, err := c.Queue("q").Send(t.Context(), "x")
		return err == nil && taken.Load() == "near"
	}, 3*time.Minute, 10*time.Millisecond)
}
