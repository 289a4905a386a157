package socket

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// forEachWrapper runs a test with a wrapped connection and its plain peer. The unwrapped run shows that package net
// behaves as the test expects.
func forEachWrapper(t *testing.T, test func(t *testing.T, conn net.Conn, peer *net.TCPConn)) {
	unwrapped := func(conn net.Conn) net.Conn { return conn }
	for name, wrap := range map[string]func(net.Conn) net.Conn{"net": unwrapped, "Wrap": Wrap, "WrapStream": WrapStream} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer listener.Close()
			peer, err := net.Dial("tcp", listener.Addr().String())
			require.NoError(t, err)
			defer peer.Close()
			conn, err := listener.Accept()
			require.NoError(t, err)
			conn = wrap(conn)
			defer conn.Close()
			require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
			test(t, conn, peer.(*net.TCPConn))
		})
	}
}

func sendAndRead(t *testing.T, from, to net.Conn) {
	t.Helper()
	_, err := from.Write([]byte("x"))
	require.NoError(t, err)
	p := make([]byte, 100)
	n, err := to.Read(p)
	require.NoError(t, err)
	require.Equal(t, "x", string(p[:n]))
}

func TestEchoWithBuffersOfAllSizes(t *testing.T) {
	sent := make([]byte, 16<<20) // more than the sockets hold
	rand.Read(sent)
	forEachWrapper(t, func(t *testing.T, conn net.Conn, peer *net.TCPConn) {
		go io.Copy(peer, peer)
		written := make(chan error, 1)
		go func() {
			_, err := conn.Write(sent)
			written <- err
		}()
		got, p := make([]byte, 0, len(sent)), make([]byte, 1<<20)
		for i := 0; len(got) < len(sent); i++ {
			n, err := conn.Read(p[:1<<(i%21)])
			require.NoError(t, err)
			got = append(got, p[:n]...)
		}
		require.NoError(t, <-written)
		require.True(t, bytes.Equal(sent, got))
	})
}

func TestNoEventIsLostBetweenReads(t *testing.T) {
	forEachWrapper(t, func(t *testing.T, conn net.Conn, peer *net.TCPConn) {
		go io.Copy(peer, peer)
		for range 2000 {
			sendAndRead(t, conn, conn)
		}
	})
}

// The data and the end of the connection cause only one event.
func TestEndThatArrivesWithData(t *testing.T) {
	for name, linger := range map[string]int{"close": -1, "reset": 0} {
		t.Run(name, func(t *testing.T) {
			forEachWrapper(t, func(t *testing.T, conn net.Conn, peer *net.TCPConn) {
				sendAndRead(t, peer, conn)
				require.NoError(t, peer.SetLinger(linger))
				_, err := peer.Write([]byte("last"))
				require.NoError(t, err)
				require.NoError(t, peer.Close())
				var got bytes.Buffer
				_, err = io.Copy(&got, conn)
				require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
				require.Equal(t, "last", got.String())
			})
		})
	}
}

func TestConnectionWorksAfterATimeout(t *testing.T) {
	forEachWrapper(t, func(t *testing.T, conn net.Conn, peer *net.TCPConn) {
		sendAndRead(t, peer, conn)
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(time.Millisecond)))
		_, err := conn.Read(make([]byte, 10))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.True(t, os.IsTimeout(err))
		require.Regexp(t, "^read tcp ", err)
		require.NoError(t, conn.SetReadDeadline(time.Time{}))
		sendAndRead(t, peer, conn)
	})
}

func TestCloseEndsReadsAndReachesThePeer(t *testing.T) {
	forEachWrapper(t, func(t *testing.T, conn net.Conn, peer *net.TCPConn) {
		sendAndRead(t, peer, conn)
		go conn.Close()
		for range 2 {
			_, err := conn.Read(make([]byte, 10))
			require.ErrorIs(t, err, net.ErrClosed)
		}
		_, err := peer.Read(make([]byte, 10))
		require.Equal(t, io.EOF, err)
	})
}
