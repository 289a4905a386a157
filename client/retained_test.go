package client_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"unsafe"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
)

func TestRetainedMessageKeepsAtMost4KiBOfOtherBodies(t *testing.T) {
	const count, retainedIndex = 100, 50
	for _, size := range []int{100, 1024, 1500, 5000} {
		tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
			queue := newQueue(t, "q")
			body := func(i int) string { return fmt.Sprintf("%03d", i) + strings.Repeat("x", size-3) }
			for i := range count {
				queue.Put(body(i))
			}
			n.Start("a:1", queue.Handle)

			var retained *client.Message
			var others []weak.Pointer[byte]
			handled := 0
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			consumer := c.Queue("q").NewConsumer(func(_ context.Context, m *client.Message) error {
				if m.Body != body(handled) {
					t.Errorf("message %d has the body %.10q", handled, m.Body)
				}
				if handled == retainedIndex {
					retained = m
				} else {
					others = append(others, weak.Make(unsafe.StringData(m.Body)))
					m.Body += "must not reach the next body"
				}
				handled++
				if handled == count {
					stop()
				}
				return nil
			}, client.ConsumerOptions{Concurrency: 1, Prefetch: count, Batch: client.MaxWide})
			require.NoError(t, consumer.Run(ctx))

			runtime.GC()
			alive := 0
			for _, other := range others {
				if other.Value() != nil {
					alive += size
				}
			}
			require.LessOrEqual(t, alive, 4<<10, "bodies of %d bytes", size)
			runtime.KeepAlive(retained)
			runtime.KeepAlive(consumer)
		})
	}
}
