package memnet_test

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/memnet"
)

func TestNetwork(t *testing.T) {
	var n memnet.Network
	_, err := n.Dial(t.Context(), "tcp", "a:1")
	require.ErrorContains(t, err, "a:1: nobody listens")
	l, err := n.Listen("a:1")
	require.NoError(t, err)
	require.Equal(t, "a:1", l.Addr().String())
	_, err = n.Listen("a:1")
	require.ErrorContains(t, err, "in use")

	accepted := make(chan net.Conn)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			accepted <- conn
		}
	}()
	local, err := n.Dial(t.Context(), "tcp", "a:1")
	require.NoError(t, err)
	far := <-accepted
	go local.Write([]byte("x")) //nolint:errcheck // the read below sees it
	got := make([]byte, 1)
	_, err = far.Read(got)
	require.NoError(t, err)
	require.Equal(t, "x", string(got))

	waiting, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = n.Dial(waiting, "tcp", "a:1")
	require.ErrorIs(t, err, context.Canceled, "nobody accepts")
	require.NoError(t, l.Close())
	require.NoError(t, l.Close())
	_, err = l.Accept()
	require.ErrorIs(t, err, net.ErrClosed)
	_, err = n.Listen("a:1")
	require.NoError(t, err, "the address is free again")
}
