//go:build !race

// With the race detector, sync.Pool drops items at random.

package sqs

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
)

// cannedBackend answers message requests at once, always with the same reply.
type cannedBackend struct {
	frontend.Unguarded
	reply *api.Reply
}

func (b cannedBackend) Start(_ api.Caller, _, _ string, _ api.Call, done func(*api.Reply, error)) api.Pending {
	done(b.reply, nil)
	return api.Answered{}
}

// replayConn is a client without a socket. It sends its request a given number of times, and counts the successful responses.
type replayConn struct {
	net.Conn
	request         []byte
	unread          bytes.Reader // the rest of the current request
	left, succeeded int
	closed          chan struct{}
}

func (c *replayConn) Read(b []byte) (int, error) {
	if c.unread.Len() == 0 && c.left > 0 {
		c.left--
		c.unread.Reset(c.request)
	}
	return c.unread.Read(b)
}

func (c *replayConn) Write(b []byte) (int, error) {
	if bytes.HasPrefix(b, []byte("HTTP/1.1 200 ")) {
		c.succeeded++
	}
	return len(b), nil
}

func (c *replayConn) SetReadDeadline(time.Time) error  { return nil }
func (c *replayConn) SetWriteDeadline(time.Time) error { return nil }
func (c *replayConn) RemoteAddr() net.Addr             { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
func (c *replayConn) Close() error {
	close(c.closed)
	return nil
}

// singleListener accepts one connection, and fails when the server has closed that connection.
type singleListener struct {
	net.Listener
	conn     *replayConn
	accepted bool
}

func (l *singleListener) Accept() (net.Conn, error) {
	if l.accepted {
		<-l.conn.closed
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *singleListener) Close() error { return nil }

// replayer returns a function that makes the front end serve the same request n times. The request has the headers of the AWS SDK for
// Go, and its message has 1 KiB.
func replayer(t *testing.T, action string) func(n int) {
	text := strings.Repeat("x", 1024)
	reply := &api.Reply{IDs: []api.MsgID{1}, Errors: []*api.Error{nil}, Messages: []api.Message{{ID: 1, Handle: 1, Body: []byte(text)}}}
	r := newRig(t)
	backend := frontend.NewBackend(cannedBackend{r.fake, reply})
	port := cmqhttp.New(cmqhttp.Config{Backend: backend, Keys: r.users})
	port.AddProtocol(awscall.New(awscall.Config{Port: port.Port(), Backend: backend, Clock: r.clock}, Service()))

	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
	member := map[string]string{
		"SendMessage":    fmt.Sprintf(`"MessageBody":%q`, text),
		"ReceiveMessage": `"WaitTimeSeconds":20`,
		"DeleteMessage":  fmt.Sprintf(`"ReceiptHandle":%q`, r.receive("q")[0].ReceiptHandle),
	}[action]
	request := r.request(http.MethodPost, "/", action, fmt.Sprintf(`{"QueueUrl":"http://%s/000000000001/q",%s}`, r.host, member))
	for name, value := range map[string]string{
		"User-Agent": "aws-sdk-go-v2/1.39.0 ua/2.1 os/linux lang/go#1.26 md/GOOS#linux md/GOARCH#amd64 api/sqs#1.42.0", "Accept-Encoding": "gzip",
		"Amz-Sdk-Invocation-Id": "0b7e6c1e-5f0a-4d5e-9d53-2f6f0c1a7b11", "Amz-Sdk-Request": "attempt=1; max=3",
		"Content-Type": "application/x-amz-json-1.0", "X-Amzn-Query-Mode": "true",
	} {
		request.Header.Set(name, value)
	}
	var wire bytes.Buffer
	require.NoError(t, request.Write(&wire))
	return func(n int) {
		conn, server := &replayConn{request: wire.Bytes(), left: n, closed: make(chan struct{})}, port.NewHTTPServer()
		server.Serve(&singleListener{conn: conn})
		server.Shutdown(t.Context())
		require.Equal(t, n, conn.succeeded)
	}
}

// The limits are a little above the present numbers. They detect, for example, a struct that awswire can decode or encode only with
// package json.
func TestAllocationsOfMessageActions(t *testing.T) {
	const requests = 500
	for action, limit := range map[string]float64{"SendMessage": 26, "ReceiveMessage": 30, "DeleteMessage": 24} {
		replay := replayer(t, action)
		require.LessOrEqual(t, testing.AllocsPerRun(1, func() { replay(requests) })/requests, limit, action)
	}
}
