package transport_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/raft/transport/stall"
)

// stallBytes is the size of the request "stall". No other write is as large, and TLS hides all but the size.
const stallBytes = stall.ProbeBytes + 1000

// stalledConn is a connection that stalls when it is to write the request "stall", as one whose send buffer is full.
type stalledConn struct {
	net.Conn
	stalled chan<- *stalledConn
	resume  chan struct{}
	resets  atomic.Bool // closing discards the unsent data
	closed  atomic.Bool
}

func (c *stalledConn) Write(b []byte) (int, error) {
	if len(b) >= stallBytes {
		c.stalled <- c
		<-c.resume
	}
	return c.Conn.Write(b)
}

func (c *stalledConn) SetLinger(seconds int) error {
	c.resets.Store(seconds == 0)
	return nil
}

func (c *stalledConn) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// payloads is a Handler that answers calls at once, and gives their payloads to the test.
type payloads struct {
	transport.Handler
	got chan string
}

func (h payloads) Call(_ api.NodeID, p []byte, _ time.Time, reply func([]byte, error) bool) api.Pending {
	h.got <- strings.TrimSpace(string(p))
	reply(nil, nil)
	return api.Answered{}
}

func startExpiring(from *transport.Transport, payload string) api.Pending {
	return from.StartExpiring(2, []byte(payload), time.Now().Add(time.Hour), func([]byte, error) {}, nil)
}

// stalledPair starts two nodes, and stalls the call connection of the first with a call that has an expiry time. The caller must
// close conn.resume.
func stalledPair(t *testing.T) (a *transport.Transport, conn *stalledConn, got <-chan string) {
	stalled, served := make(chan *stalledConn, 1), make(chan string, 4)
	a, _, _, _ = pair(t, func(c *transport.Config) {
		c.Handler = payloads{c.Handler, served}
		c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &stalledConn{Conn: conn, stalled: stalled, resume: make(chan struct{})}, nil
		}
	})
	require.Eventually(t, func() bool { // the call connection may open after the control connection
		_, err := api.Await(t.Context(), func(done func([]byte, error)) api.Pending { return a.Start(2, nil, done, nil) })
		return err == nil
	}, testTimeout, time.Millisecond)
	<-served
	startExpiring(a, "stall"+strings.Repeat(" ", stallBytes))
	return a, <-stalled, served
}

func TestAbortedCallsLeaveTheConnectionOpen(t *testing.T) {
	a, conn, _ := stalledPair(t)
	a.AbortCalls(2)
	closed := conn.closed.Load()
	close(conn.resume)
	require.False(t, closed)
	require.True(t, conn.resets.Load())
}

func TestCallThatIsGivenUpInTheQueueIsNotSent(t *testing.T) {
	a, conn, got := stalledPair(t)
	startExpiring(a, "given up").Cancel()
	startExpiring(a, "next")
	close(conn.resume)
	require.Equal(t, "stall", <-got)
	require.Equal(t, "next", <-got)
}
