package cmqtcp

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireLastFrame reads the frame that announces the close, and the end of the connection.
func (c *client) requireLastFrame() {
	c.t.Helper()
	last := c.next()
	require.EqualValues(c.t, lastFrameSeqno, last.GetSeqno())
	require.EqualValues(c.t, cmdHeartbeat, last.GetCmd())
	require.EqualValues(c.t, resultNotAuthorized, last.GetResult())
	_, err := c.conn.Read(make([]byte, 1))
	require.ErrorIs(c.t, err, io.EOF)
}

func TestShutdownAnnouncesTheCloseAndResetsNoLateRequest(t *testing.T) {
	r := newRig(t, nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	ours, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer ours.Close()
	theirs, err := l.Accept()
	require.NoError(t, err)
	r.server.accept(theirs)
	c := &client{t, ours}
	require.Zero(t, c.call(authFrame(1, goldenID, goldenSecret)).GetResult())

	stopped := make(chan error, 1)
	go func() { stopped <- r.server.Shutdown(t.Context()) }()
	c.requireLastFrame()
	c.send(receiveFrom(2, "jq", 0))
	c.send(receiveFrom(3, "jq", 0)) // would fail after a reset
	require.NoError(t, ours.Close())
	require.NoError(t, <-stopped)
}
