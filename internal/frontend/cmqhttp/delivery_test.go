package cmqhttp

import (
	"bytes"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// pausedConn is a connection whose server is descheduled after it has written a message body.
type pausedConn struct {
	*net.TCPConn
	resume <-chan struct{}
}

func (c pausedConn) Write(b []byte) (int, error) {
	n, err := c.TCPConn.Write(b)
	if bytes.Contains(b, []byte(`"msgBody"`)) {
		<-c.resume
	}
	return n, err
}

type pausedListener struct {
	net.Listener
	resume <-chan struct{}
}

func (l pausedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return pausedConn{conn.(*net.TCPConn), l.resume}, nil
}

// HAProxy resets its connection as soon as it has the response for a client that does not keep connections.
func TestResetAfterTheResponseReleasesNothing(t *testing.T) {
	for _, halfClosed := range []bool{false, true} {
		r := newRig(t)
		r.fake.Released = make(chan []api.Handle, 1)
		r.ok("CreateQueue", "queueName=q")
		r.ok("SendMessage", "queueName=q", "msgBody=x")
		sent, reset := make(chan struct{}), make(chan struct{})
		r.fake.Received = func() { <-sent }
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		server := r.server.NewHTTPServer()
		go server.Serve(pausedListener{listener, reset})

		c := dial(t, listener.Addr().String())
		conn := c.conn.(*net.TCPConn)
		c.post("ReceiveMessage", "queueName=q")
		if halfClosed {
			require.NoError(t, conn.CloseWrite())
		}
		close(sent)
		_, _, body := c.answer()
		require.Contains(t, body, `"msgBody":"x"`)
		require.NoError(t, conn.SetLinger(0))
		require.NoError(t, conn.Close())
		close(reset)
		require.NoError(t, server.Shutdown(t.Context()))
		require.Empty(t, r.fake.Released, "half closed: %t", halfClosed)
	}
}
