package http1

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// counted is a reservation that always finds room.
type counted struct {
	total *int64
	bytes int64
}

func (c *counted) Grow(bytes int64) bool {
	c.bytes += bytes
	*c.total += bytes
	return true
}

func (c *counted) Free() { *c.total -= c.bytes }

// Connections that hold large requests at the same time never share a buffer, and each has reserved exactly its buffer.
func TestLargeRequestsHaveTheirOwnReservedBuffers(t *testing.T) {
	var reserved int64
	config := testConfig()
	config.MaxBody = 3 << 20
	config.Reserve = func(_ net.Conn, bytes int64) Reservation {
		r := &counted{total: &reserved}
		r.Grow(bytes)
		return r
	}
	server := NewServer(config)
	for range 2 { // the second round finds the buffers of the first
		bodies := make(map[*Conn]string)
		for i, size := range []int{17_000, 60_000, 60_000, 1 << 20, 1_000_000, 3 << 20, 300_000} {
			body := strings.Repeat(fmt.Sprint(i), size)
			client := &textConn{text: fmt.Appendf(nil, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s", size, body), fragmentSize: 50_000}
			c := &Conn{server: server, net: client, connState: new(connState), parkDeadline: time.Now().Add(time.Minute)}
			before := reserved
			_, err := c.nextRequest(true)
			require.NoError(t, err)
			require.EqualValues(t, cap(c.buf), reserved-before)
			require.LessOrEqual(t, cap(c.buf), 2*c.end)
			bodies[c] = body
		}
		for c, body := range bodies {
			require.True(t, string(c.request.Body) == body, "a body of %d bytes has changed", len(body))
			c.releaseBuffer()
		}
		require.Zero(t, reserved)
	}
}
