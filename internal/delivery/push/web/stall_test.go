package web

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/delivery/push"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/test/support/stall"
)

func TestStalledEndpointTimesOutAndKeepsNoConnection(t *testing.T) {
	request := func(t *testing.T, c *Client, s *stall.Server) {
		err := c.Do(t.Context(), &Request{Endpoint: s.URL, CA: string(s.CA)})
		if s.Phase == stall.Body && err == nil { // the status decides
			return
		}
		var f *push.Failure
		require.ErrorAs(t, err, &f)
		require.Equal(t, push.TimedOut, f.Reason, "%v", f)
	}
	t.Run("loopback", func(t *testing.T) {
		stall.EachOnLoopback(t, func(t *testing.T, s *stall.Server) { request(t, loopback(t, 200*time.Millisecond), s) })
	})
	stall.Each(t, Timeout, func(t *testing.T, s *stall.Server) { request(t, dialing(t, s.Dial), s) })
}

// dialing returns a client with the default timeout that connects with dial.
func dialing(t *testing.T, dial func(context.Context, string, string) (net.Conn, error)) *Client {
	c := NewClient(guard.New(guard.Config{Allow: guard.Allowed{netip.MustParsePrefix("127.0.0.0/8")}, Dial: dial}), 0)
	t.Cleanup(c.Close)
	return c
}

func TestManyStalledHostsKeepOneConnectionForEachRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int64
		c := dialing(t, func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			open.Add(1)
			go func() {
				_, _ = io.Copy(io.Discard, far)
				open.Add(-1)
			}()
			return near, nil
		})
		const hosts = 20
		for range 3 {
			var requests sync.WaitGroup
			for i := range hosts {
				endpoint := fmt.Sprint("https://127.0.0.1:", 1000+i)
				requests.Go(func() { assert.Error(t, c.Do(t.Context(), &Request{Endpoint: endpoint})) })
			}
			synctest.Wait()
			require.EqualValues(t, hosts, open.Load())
			requests.Wait()
		}
		synctest.Wait()
		require.Zero(t, open.Load())
	})
}

// Each request finds the one working connection busy, starts another, and then uses the working one.
func TestHostThatStallsOnlyNewConnectionsStaysWithinItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int64
		c := dialing(t, func(ctx context.Context, _, _ string) (net.Conn, error) {
			if dials.Add(1) > 1 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			near, far := net.Pipe()
			go func() {
				for in := bufio.NewReader(far); ; {
					if _, err := http.ReadRequest(in); err != nil {
						return
					}
					<-time.After(time.Millisecond)
					_, _ = io.WriteString(far, "HTTP/1.1 204 No Content\r\n\r\n")
				}
			}()
			return near, nil
		})
		const limit = 8
		c.LimitHosts(limit)
		var senders sync.WaitGroup
		for range 2 {
			senders.Go(func() {
				for range 100 {
					assert.NoError(t, c.Do(t.Context(), &Request{Endpoint: "http://127.0.0.1:1000"}))
				}
			})
		}
		senders.Wait()
		require.EqualValues(t, limit, dials.Load())
	})
}
