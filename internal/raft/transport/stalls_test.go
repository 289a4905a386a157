package transport_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/test/support/memnet"
)

// slowConn writes 100 KB a second.
type slowConn struct{ net.Conn }

func (c slowConn) Write(b []byte) (written int, err error) {
	for n := 0; written < len(b) && err == nil; written += n {
		part := b[written:min(written+10_000, len(b))]
		<-time.After(time.Duration(len(part)) * 10 * time.Microsecond)
		n, err = c.Conn.Write(part)
	}
	return written, err
}

func TestSlowConnectionIsNotStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n memnet.Network
		la, err := n.Listen("a")
		require.NoError(t, err)
		lb, err := n.Listen("b")
		require.NoError(t, err)
		a, _, _, hb := pairOn(t, la, lb, func(c *transport.Config) {
			c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := n.Dial(ctx, network, addr)
				return slowConn{conn}, err
			}
		})
		a.Send(2, 1, raftMessage(raftpb.MsgApp, 1, make([]byte, 500_000)))
		for range 60 {
			<-time.After(100 * time.Millisecond)
			require.Less(t, a.SilentFor(2), 300*time.Millisecond)
		}
		require.Len(t, hb.arrivals, 1)
		require.Zero(t, a.Counters().Lost.Load())
	})
}

func TestPeerThatKeepsAnsweringLateIsSilent(t *testing.T) {
	for roundTrip, silent := range map[time.Duration]bool{time.Second: false, 2 * time.Second: true, 3 * time.Second: true} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				newest := func(c *transport.Config) { c.Self.Level = uint16(api.NewestLevel) }
				a, _, impair := distantPair(t, new(atomic.Int64), newest)
				// The link is busy and slows down gradually, so that no connection is ever silent.
				heal := func() {}
				for step := range time.Duration(100) {
					heal()
					heal = impair(memnet.Link{Latency: min(step*50*time.Millisecond, roundTrip/2)})
					a.Send(2, 1, raftMessage(raftpb.MsgApp, 1, []byte("entry")))
					synctest.Sleep(300 * time.Millisecond)
					if step >= 40 {
						require.Equal(t, silent, a.SilentFor(2) > time.Second, "step %d", step)
						require.False(t, a.Stalled(2), "the MTU is not the cause")
					}
				}
				heal()
				<-time.After(10 * time.Second)
				require.Less(t, a.SilentFor(2), 300*time.Millisecond)
			})
		})
	}
}
