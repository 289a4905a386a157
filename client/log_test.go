package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
)

var silent = client.WithLogger(slog.New(slog.DiscardHandler))

// withDefaultLog is consume for a client without WithLogger. The program sets its default logger after New.
func withDefaultLog(t *testing.T, h client.Handler, o client.ConsumerOptions, set func(*queue), f func(*consuming)) {
	o.NoErrorReports = true // the client has no HTTP endpoint for them
	tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, cl *client.Client) {
		c := &consuming{queue: newQueue(t, "q"), n: n, q: cl.Queue("q"), log: new(lockedWriter)}
		defer log.SetFlags(log.Flags())
		defer log.SetOutput(log.Writer())
		defer slog.SetDefault(slog.Default())
		slog.SetDefault(slog.New(slog.NewTextHandler(c.log, &slog.HandlerOptions{Level: slog.LevelDebug})))
		if set != nil {
			set(c.queue)
		}
		n.Start("a:1", c.Handle)
		ctx, stop := context.WithCancel(t.Context())
		c.stop = stop
		c.done = make(chan error, 1)
		go func() { c.done <- c.q.Consume(ctx, h, o) }()
		defer c.end()
		f(c)
	})
}

// The handlers are slow enough for releases, the queue is at its MaxInFlight, and the stop cancels handlers.
func TestHealthyConsumerLogsNothing(t *testing.T) {
	h := func(ctx context.Context, _ *client.Message) error {
		select {
		case <-time.After(time.Minute):
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	receives := 0
	atMaxInFlight := func(q *queue) {
		q.Refuse = func(r *tcptest.Request) *tcptest.Answer {
			if r.Cmd != 1024 || receives == 5 {
				return nil
			}
			receives++
			return &tcptest.Answer{Result: 10690, Error: "too many unacked(inactive) messages or delayed messages"}
		}
	}
	withDefaultLog(t, h, client.ConsumerOptions{}, atMaxInFlight, func(c *consuming) {
		c.Put(numbered(100)...)
		tcptest.Pass(3*time.Minute + 10*time.Second)
		require.NoError(t, c.end())
		require.Empty(t, c.log.String())
	})
}

func TestDefaultLogIsRateLimitedByKind(t *testing.T) {
	h := func(_ context.Context, m *client.Message) error {
		if m.Body == "panic" {
			panic("out of range")
		}
		return errors.New("not now")
	}
	o := client.ConsumerOptions{RetryDelay: func(*client.Message, error) time.Duration { return time.Hour }}
	withDefaultLog(t, h, o, nil, func(c *consuming) {
		c.Put(numbered(100)...)
		tcptest.Pass(time.Second)
		require.Equal(t, 5, strings.Count(c.log.String(), "not now"))
		c.Put("panic")
		tcptest.Pass(time.Minute)
		require.Regexp(t, `level=ERROR msg="cmq: a handler panicked".*out of range.*log_test.go`, c.log.String())
		c.Put("one more")
		tcptest.Pass(time.Second)
		require.Contains(t, c.log.String(), `error="not now" suppressed=96`)
	})
}

func TestLogHasNoBodyAndNoHandle(t *testing.T) {
	for name, fail := range map[string]func(m *client.Message) error{
		"quoted":  func(m *client.Message) error { _, err := strconv.Atoi(m.Body); return err },
		"printed": func(m *client.Message) error { return fmt.Errorf("cannot handle %v", *m) },
		"panic":   func(m *client.Message) error { panic(m.Body) },
	} {
		var handle string
		h := func(_ context.Context, m *client.Message) error { handle = m.Handle; return fail(m) }
		withDefaultLog(t, h, client.ConsumerOptions{}, nil, func(c *consuming) {
			c.Put(`{"card":"4111-1111"}`)
			tcptest.Pass(time.Millisecond)
			require.Contains(t, c.log.String(), "[body]", name)
			require.NotContains(t, c.log.String(), "4111-1111", name)
			require.NotContains(t, c.log.String(), handle, name)
		})
	}
}

// The handler ignores its context, so the line cannot wait for its return.
func TestCancelledHandlerIsLoggedAtOnce(t *testing.T) {
	h := func(_ context.Context, m *client.Message) error {
		if m.DequeueCount == 1 {
			<-time.After(time.Hour)
		}
		return nil
	}
	withDefaultLog(t, h, client.ConsumerOptions{}, nil, func(c *consuming) {
		c.Put("x")
		tcptest.Pass(30*time.Minute - time.Second)
		require.Empty(t, c.log.String())
		tcptest.Pass(time.Minute)
		require.Regexp(t, `ConsumerOptions.HandlerTimeout.*timeout=30m`, c.log.String())
		require.Empty(t, c.Bodies(), "the message was delivered again")
	})
	withDefaultLog(t, h, client.ConsumerOptions{}, refuseChanges(10810), func(c *consuming) {
		c.Put("x")
		tcptest.Pass(30 * time.Second)
		require.Contains(t, c.log.String(), "the lock on its message was lost")
	})
}

func TestOutageAndItsEndAreLogged(t *testing.T) {
	withDefaultLog(t, new(slowHandlers).handle, client.ConsumerOptions{}, nil, func(c *consuming) {
		tcptest.Pass(time.Second)
		c.n.Stop("a:1")
		tcptest.Pass(40 * time.Second)
		require.Contains(t, c.log.String(), "the receive failed")
		p := c.q.NewProducer(client.ProducerOptions{})
		_, err := p.SendAsync(context.Background(), "x")
		require.NoError(t, err)
		tcptest.Pass(15 * time.Second)
		require.Contains(t, c.log.String(), "a producer cannot reach the service")
		require.NotContains(t, c.log.String(), "responds again")
		c.n.Start("a:1", c.Handle)
		tcptest.Pass(5 * time.Second)
		require.NoError(t, p.Close(context.Background()))
		require.Equal(t, 2, strings.Count(c.log.String(), "the service responds again"), "one line of each")
		require.Equal(t, 1, c.Waiting())
	})
}
