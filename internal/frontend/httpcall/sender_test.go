package httpcall

import (
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// connFrom is a connection that has only an address.
type connFrom struct {
	net.Conn
	host byte
}

func (c *connFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IP{192, 0, 2, c.host}, Port: 1} }

func TestLargeBodiesOfOneSenderLeaveMemoryForOthers(t *testing.T) { synctest.Test(t, testLargeBodies) }

func testLargeBodies(t *testing.T) {
	const limit, body = 256 << 20, 8 << 20
	type client struct {
		host    byte
		account string // "": its connections are new
	}
	for name, clients := range map[string]struct{ flooding, other client }{
		"two accounts at one address":   {client{1, "1"}, client{1, "2"}},
		"new connections of the flood":  {client{1, ""}, client{1, "2"}},
		"a new connection of the other": {client{1, "1"}, client{1, ""}},
		"new connections of both":       {client{1, ""}, client{2, ""}},
	} {
		p := NewPort(Config{
			Quotas: quota.NewLimiter(clock.OrReal(nil)), Memory: frontend.NewMemory(10 * limit),
			MaxConns: 100, MaxConnsPerIP: 100,
		})
		var frees []func()
		reserve := func(c client) bool {
			conn := &connFrom{host: c.host}
			require.Nil(t, p.Enter(conn))
			if c.account != "" {
				require.Nil(t, p.conns.markAuthenticated(conn, c.account))
			}
			free := p.ReserveBody(conn, body)
			if free != nil {
				frees = append(frees, free.Free)
			}
			return free != nil
		}
		for reserve(clients.flooding) {
		}
		require.EqualValues(t, limit/8*5, p.Reserved(), name)
		require.True(t, reserve(clients.other), name)
		for _, free := range frees {
			free()
		}
		require.Zero(t, p.Reserved(), name)
	}
}

func TestLargeSearchWaitsForThePortsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate()
		g.free = 1
		port := NewPort(Config{Gate: g})
		<-port.Gate.enter("1")
		searched := make(chan int, 2)
		for _, bytes := range []int{smallRequest + 1, smallRequest} {
			go g.RunSearch(bytes, func() { searched <- bytes })
		}
		synctest.Wait()
		require.Equal(t, smallRequest, <-searched)
		require.Empty(t, searched)
		port.Gate.leave()
		require.Equal(t, smallRequest+1, <-searched)
		<-g.enter("1") // the search has freed its place
	})
}

func TestSendersTakeTurnsAtAGate(t *testing.T) {
	g := NewGate()
	g.free = 1
	var flood []<-chan struct{}
	for range 30 {
		flood = append(flood, g.enter("1"))
	}
	other := g.enter("2")
	order := append([]<-chan struct{}{flood[0], flood[1], other}, flood[2:]...)
	for running := range order {
		for i, admitted := range order {
			select {
			case <-admitted:
				require.LessOrEqual(t, i, running)
			default:
				require.Greater(t, i, running)
			}
		}
		g.leave()
	}
	require.Equal(t, 1, g.free)
	require.Empty(t, g.waiting)
}
