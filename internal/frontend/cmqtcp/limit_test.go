package cmqtcp

import (
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// A frame that cannot be answered closes its connection. Other connections are not affected.
func TestBadFramesCloseTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		other := r.login()
		long := rawFrame(nil)
		for name, frame := range map[string][]byte{
			"marker":            {0, 1, 6, 0, 0, 0},
			"length under 6":    {0, 0, 5, 0, 0, 0},
			"oversized garbage": append(binary.LittleEndian.AppendUint32([]byte{0, 0}, uint32(r.server.maxFrame)+1), 0),
			"no seqno":          rawFrame([]byte{0x10, 0x90, 0x08}),
			"no cmd":            rawFrame([]byte{0x08, 0x01}),
			"nothing":           long,
			"group":             rawFrame([]byte{0x08, 0x01, 0x10, 0x90, 0x08, 0x1b, 0x1c}),
			"garbage":           rawFrame([]byte("GET / HTTP/1.1\r\n")),
			"HTTP":              []byte("GET / HTTP/1.1\r\n\r\n"),
			"seqno of a string": rawFrame([]byte{0x0a, 0x01, '1', 0x10, 0x90, 0x08}),
		} {
			c := r.login()
			c.write(frame)
			c.closed()
			require.Equal(t, ok, text(other.call(ask(1, cmdHeartbeat))), name)
		}
		synctest.Wait()
		require.EqualValues(t, 10, r.server.Stats().BadFrames)
		anonymous := r.dial()
		anonymous.write(binary.LittleEndian.AppendUint32([]byte{0, 0}, maxLoginFrame+1))
		anonymous.closed()
		other.conn.Close()
	})
}

func TestLargestFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.login()
		m := batchSendTo(1, "jq", 0, strings.Repeat("x", r.server.maxFrame-40))
		require.Equal(t, result(api.ErrMsgSize), text(c.call(m)), "within the cap it is answered")
		limit := int64(1 << 20)
		_, err := r.fake.SetQueueAttributes(t.Context(), "me", "jq", api.QueueSettings{MaxMsgSize: &limit})
		require.NoError(t, err)
		body := strings.Repeat("body", 1<<18)
		require.Len(t, c.call(sendTo(2, "jq", body)).Msgids, 1)
		require.Equal(t, body, string(c.call(receiveFrom(3, "jq", 0)).PullRsp.MsgBody))
		c.conn.Close()
	})
}

func TestTooManyConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r := newRig(t, func(c *Config) {
			c.MaxConns, c.MaxUnauthenticated = 4, 2
			c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		})
		first, second := r.login(), r.login()
		oldest, young := r.dial(), r.dial()
		require.Equal(t, Stats{Conns: 4, Unauthenticated: 2}, r.server.Stats())
		r.dial().closed()
		require.EqualValues(t, 1, r.server.Stats().Refused)
		require.Contains(t, log.String(), "port=tcp max_connections=4")
		second.conn.Close()
		synctest.Wait()
		newcomer := r.login() // a client with a key gets in, and the oldest unauthenticated connection is evicted
		oldest.closed()
		synctest.Wait() // the server stops counting a connection shortly after closing it
		require.Equal(t, Stats{Conns: 3, Unauthenticated: 1, Refused: 2}, r.server.Stats())
		require.EqualValues(t, resultNotAuthorized, young.call(ask(1, cmdHeartbeat)).GetResult())
		for _, c := range []*client{first, newcomer, young} {
			c.conn.Close()
		}
		synctest.Wait()
		require.Zero(t, r.server.Stats().Conns)
		require.Empty(t, r.server.tracker.perIP)
		require.Zero(t, r.server.tracker.unauthenticated.Len())
	})
}

// The server stops reading from a client that does not read its responses, then closes the connection and releases its messages.
func TestClientThatDoesNotReadIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		limit := int64(1 << 20)
		_, err := r.fake.SetQueueAttributes(t.Context(), "me", "jq", api.QueueSettings{MaxMsgSize: &limit})
		require.NoError(t, err)
		big := strings.Repeat("x", 1<<20)
		for range 16 {
			r.send(big)
		}
		c := r.login()
		began := time.Now()
		frame := frameOf(t, receiveFrom(1, "jq", 0))
		for err == nil {
			_, err = c.conn.Write(frame)
		}
		require.InDelta(t, writeTimeout.Seconds(), time.Since(began).Seconds(), 3)
		synctest.Wait()
		_, status, err := r.fake.QueueAttributes(t.Context(), "me", "jq")
		require.NoError(t, err)
		require.EqualValues(t, 16, status.Active, "all are released")
	})
}

func TestReceiveThatGetsNoMemoryIsThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.NodeMemory = 1 }) // each part of the memory holds one reply
		for range 4 {
			r.send(strings.Repeat("x", 40<<10))
		}
		for range 2 {
			r.login().send(receiveFrom(1, "jq", 0)) // never read
			synctest.Wait()
		}
		c, throttled := r.login(), result(frontend.ErrNoReplyMemory)
		require.Equal(t, throttled, text(c.call(batchReceiveFrom(1, "jq", 2, 1))))
		c.burst(receiveFrom(2, "jq", 1), receiveFrom(3, "jq", 1)) // joined
		for _, answer := range c.answers(2) {
			require.Equal(t, throttled, text(answer))
		}
		<-time.After(writeTimeout)
		require.Zero(t, r.server.config.Memory.Reserved()+r.server.replies.Unread())
		require.Len(t, bodiesOf(c.call(batchReceiveFrom(4, "jq", 4, 0))), 4)
	})
}

// TestReaderBackpressure: a connection with too many requests is not read from until some are answered.
func TestReaderBackpressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := &stalledBackend{}
		r := newRig(t, func(c *Config) { c.Backend = frontend.NewBackend(hung) })
		c := r.login()
		m := sendTo(1, "jq", "x")
		m.IsOneway = proto.Int32(1)
		frame := frameOf(t, m)
		began := time.Now()
		for range maxCalls {
			c.write(frame)
		}
		require.Zero(t, time.Since(began))
		c.write(frame) // is read together with the earlier frames, or waits
		c.write(frame)
		c.write(frame)
		require.Equal(t, 8*time.Second, time.Since(began), "until the first were given up")
		c.conn.Close()
	})
}

func TestTooManyPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Polls = frontend.NewPolls(2) })
		c := r.login()
		c.send(receiveFrom(1, "jq", 30))
		c.send(batchReceiveFrom(2, "jq", 16, 30))
		require.Equal(t, result(api.ErrThrottled), text(c.call(receiveFrom(3, "jq", 30))))
		require.Equal(t, result(api.ErrNoMessage), text(c.call(receiveFrom(4, "jq", 0))), "one that does not wait needs no place")
		c.conn.Close()
		synctest.Wait()
		require.Zero(t, r.server.config.Polls.Open())
	})
}

// An unavailable server ends its polls, closes its connections, and refuses new ones until it is available again.
func TestUnavailableServerClosesConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.login()
		c.send(receiveFrom(1, "jq", 30))
		synctest.Wait()
		began := time.Now()
		r.server.SetUnavailable(true)
		require.Equal(t, result(api.ErrNoMessage), text(c.next()))
		c.requireLastFrame()
		_, err := r.dial().conn.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		require.Zero(t, time.Since(began))
		r.server.SetUnavailable(false)
		require.Equal(t, result(api.ErrNoMessage), text(r.login().call(receiveFrom(1, "jq", 0))))
	})
}

// This holds for clients with waiting polls, and for unauthenticated connections that have sent half a frame.
func TestWaitingConnectionsHoldNoBuffers(t *testing.T) {
	if !readsSockets {
		t.Log("sockets are not read directly here")
		return
	}
	r := newRig(t, nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- r.server.Serve(l) }()
	login := frameOf(t, authFrame(0, goldenID, goldenSecret))
	poll := frameOf(t, receiveFrom(1, "none", 0))
	for i := range 500 {
		conn, err := net.Dial("tcp", l.Addr().String())
		require.NoError(t, err)
		defer conn.Close()
		c := &client{t, conn}
		if i%2 == 0 {
			c.write(append(login, poll...)) // two frames at once
			require.Zero(t, c.next().GetResult())
			require.Equal(t, result(api.ErrQueueNotExist), text(c.next()))
		} else {
			c.write(login[:20])
		}
	}
	require.Eventually(t, func() bool { return r.server.chunks.held.Load() == 0 }, 20*time.Second, time.Millisecond)
	l.Close()
	require.ErrorIs(t, <-served, ErrClosed)
}
