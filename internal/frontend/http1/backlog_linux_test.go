package http1

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// layeredListener is a layer above a listener, as for TLS.
type layeredListener struct{ *net.TCPListener }

func (l layeredListener) NetListener() net.Listener { return l.TCPListener }

// Closing the listener would reset such a connection, and its request would have an unknown outcome.
func TestNoConnectionIsEstablishedAfterTheLastAccept(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	server := NewServer(testConfig())
	server.stop()
	server.acceptBacklog(layeredListener{l.(*net.TCPListener)})
	_, err = net.DialTimeout("tcp", l.Addr().String(), 50*time.Millisecond)
	require.True(t, timedOut(err), "%v", err)
}
