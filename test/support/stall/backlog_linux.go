package stall

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// fillBacklog makes the kernel drop further connection requests to a listener that does not accept.
func fillBacklog(t *testing.T, l *net.TCPListener) {
	raw, err := l.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) { err = syscall.Listen(int(fd), 0) })) // leaves room for one
	require.NoError(t, err)
	conn, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
}
