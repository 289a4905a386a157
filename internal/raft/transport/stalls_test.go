package transport_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/test/memnet"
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
	for _, peerLevel := range []api.Level{api.Level(api.FeatureStallDetection), api.Level3} {
		synctest.Test(t, func(t *testing.T) {
			var n memnet.Network
			la, err := n.Listen("a")
			require.NoError(t, err)
			lb, err := n.Listen("b")
			require.NoError(t, err)
			a, _, _, hb := pairOn(t, la, lb, func(c *transport.Config) {
				c.Self.Level = uint16(api.NewestLevel)
				if c.Node == 2 {
					c.Self.Level = uint16(peerLevel)
				}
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
}
