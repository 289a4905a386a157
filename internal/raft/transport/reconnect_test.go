package transport_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/raft/transport/stall"
	"github.com/opencmq/cmq/test/support/memnet"
)

// flaky is a network that can be partitioned. During a partition, written data is lost and dialling hangs. A TCP connection that has
// lost data stays unusable for a long time because of its retransmission backoff; here it stays unusable forever. Control
// connections lose nothing.
type flaky struct {
	memnet.Network
	cut atomic.Bool
}

type flakyConn struct {
	net.Conn
	n           *flaky
	probed      bool   // it has written a probe, as all connections but control connections do at their start
	delayed     []byte // what a control connection has written during the partition
	lostForEver atomic.Bool
}

func (n *flaky) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if n.cut.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := n.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &flakyConn{Conn: conn, n: n}, nil
}

func (c *flakyConn) Write(b []byte) (int, error) {
	c.probed = c.probed || len(b) >= stall.ProbeBytes
	if c.n.cut.Load() && c.probed {
		c.lostForEver.Store(true)
	}
	if c.lostForEver.Load() {
		return len(b), nil
	}
	c.delayed = append(c.delayed, b...)
	if c.n.cut.Load() {
		return len(b), nil
	}
	_, err := c.Conn.Write(c.delayed)
	c.delayed = nil
	return len(b), err
}

// flakyPair has node 1 dial into a flaky network.
func flakyPair(t *testing.T, handshake time.Duration) (n *flaky, a, b *transport.Transport, hb *recorder) {
	n = &flaky{}
	la, err := n.Listen("a")
	require.NoError(t, err)
	lb, err := n.Listen("b")
	require.NoError(t, err)
	a, b, _, hb = pairOn(t, la, lb, func(c *transport.Config) {
		c.Dial, c.HandshakeTimeout = n.Dial, handshake
		if c.Node == 1 {
			c.Dial = n.dial
		}
	})
	synctest.Wait() // for the handshakes of the other connections
	return n, a, b, hb
}

// The calls to a silent peer are aborted, but its connections stay open, because it may only be busy.
func TestCallsToSilentPeerAreAborted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, _, hb := flakyPair(t, 0)
		began, ended := make(chan struct{}), make(chan struct{})
		hb.onCall(func(ctx context.Context, _ api.NodeID, _ []byte) ([]byte, error) {
			close(began)
			<-ctx.Done()
			close(ended)
			return nil, ctx.Err()
		})
		lost := make(chan error, 1)
		a.Start(2, nil, func(_ []byte, err error) { lost <- err }, nil)
		<-began
		a.AbortCalls(2)
		require.ErrorIs(t, <-lost, api.ErrUnknownOutcome)
		<-ended
		<-time.After(time.Second)
		require.Less(t, a.SilentFor(2), 500*time.Millisecond)
		require.Zero(t, a.Counters().Lost.Load())
	})
}

// Once the peer answers on one connection, calls do not wait for the other connections to recover by themselves.
func TestReplyOnOneConnectionRedialsTheOthers(t *testing.T) {
	for name, away := range map[string]time.Duration{"connections outlive it": 3 * time.Second, "connections are given up": 5 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, a, _, _ := flakyPair(t, 0)
				n.cut.Store(true)
				began := time.Now()
				a.Start(2, nil, func([]byte, error) {}, nil)
				for time.Since(began) < away {
					<-time.After(100 * time.Millisecond)
					if a.SilentFor(2) > time.Second {
						a.AbortCalls(2)
					}
				}
				require.Greater(t, a.SilentFor(2), time.Second)
				n.cut.Store(false)
				for a.SilentFor(2) > time.Second {
					<-time.After(time.Millisecond)
				}
				began = time.Now()
				for err := error(api.ErrDropped); err != nil; <-time.After(time.Millisecond) {
					_, err = ask(t.Context(), a, 2, nil)
				}
				require.Less(t, time.Since(began), 400*time.Millisecond)
			})
		})
	}
}

// An incoming connection shows that the peer is reachable again.
func TestIncomingConnectionTriggersRedial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b, _ := flakyPair(t, time.Hour)
		n.cut.Store(true)
		<-time.After(30 * time.Second) // the connections time out, and the new dial attempts hang
		a.AbortCalls(2)
		n.cut.Store(false)
		b.SetPeers(nil)
		b.SetPeers(map[api.NodeID][]string{1: {"a"}})
		<-time.After(time.Second)
		_, err := ask(t.Context(), a, 2, nil)
		require.NoError(t, err)
	})
}

// distantPair connects two nodes. As in a node, each aborts its calls while the other is silent. impair affects
// both directions.
func distantPair(t *testing.T, dials *atomic.Int64, options ...func(*transport.Config)) (
	a, b *transport.Transport, impair func(memnet.Link) (heal func()),
) {
	n := &memnet.Network{Buffer: 1 << 20}
	hosts := []*memnet.Host{n.NewHost(), n.NewHost()}
	la, err := hosts[0].Listen("a")
	require.NoError(t, err)
	lb, err := hosts[1].Listen("b")
	require.NoError(t, err)
	a, b, _, _ = pairOn(t, la, lb, func(c *transport.Config) {
		for _, option := range options {
			option(c)
		}
		c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := hosts[c.Node-1].Dial(ctx, network, addr)
			if err == nil {
				dials.Add(1)
			}
			return conn, err
		}
	})
	for peer, node := range map[api.NodeID]*transport.Transport{2: a, 1: b} {
		go func() {
			for range backoff.Attempts(t.Context(), clock.Real(), 100*time.Millisecond, 100*time.Millisecond) {
				if node.SilentFor(peer) >= 900*time.Millisecond {
					node.AbortCalls(peer)
				}
			}
		}()
	}
	return a, b, func(l memnet.Link) func() { return memnet.Impair(hosts, hosts, l) }
}

func TestSlowLinkNeedsNoExtraConnections(t *testing.T) {
	for _, roundTrip := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, 500 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var dials atomic.Int64
				a, b, impair := distantPair(t, &dials)
				<-time.After(time.Second)
				links := dials.Swap(0)
				impair(memnet.Link{Latency: roundTrip / 2})
				dialsAfter := func(fault memnet.Link) int64 {
					heal := impair(fault)
					<-time.After(2 * time.Second)
					heal()
					<-time.After(6 * time.Second)
					assert.True(t, a.Connected(2) && b.Connected(1))
					<-time.After(time.Minute)
					return dials.Swap(0)
				}
				assert.Equal(t, links, dialsAfter(memnet.Link{Reject: true}), "after a reset")
				assert.Zero(t, dialsAfter(memnet.Link{Drop: true}), "after a silence that the connections have survived")
			})
		})
	}
}
