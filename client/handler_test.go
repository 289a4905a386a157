package client_test

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
)

type wrappingError struct{ cause error }

func (e *wrappingError) Error() string { return "order: " + e.cause.Error() }
func (e *wrappingError) Unwrap() error { return e.cause }

// In each of these cases the consumer keeps its only handler slot, delivers the message again, and stops when it is asked to.
func TestConsumerSurvivesHandlers(t *testing.T) {
	var nilPointer *wrappingError
	cycle := new(wrappingError)
	cycle.cause = cycle
	for name, misbehave := range map[string]func(*client.Message) error{
		"GiveUp of nil":           func(*client.Message) error { return client.GiveUp(nil) },
		"GiveUp of a nil pointer": func(*client.Message) error { return client.GiveUp(nilPointer) },
		"nil pointer":             func(*client.Message) error { return nilPointer },
		"wrapped nil pointer":     func(*client.Message) error { return fmt.Errorf("wrapped: %w", nilPointer) },
		"nil cause":               func(*client.Message) error { return new(wrappingError) },
		"error that wraps itself": func(*client.Message) error { return cycle },
		"Goexit":                  func(*client.Message) error { runtime.Goexit(); return nil },
		"message overwritten":     func(m *client.Message) error { *m = client.Message{}; return context.Canceled },
	} {
		t.Run(name, func(t *testing.T) {
			h := func(_ context.Context, m *client.Message) error {
				if m.DequeueCount == 1 {
					return misbehave(m)
				}
				return nil
			}
			consume(t, h, client.ConsumerOptions{Concurrency: 1}, nil, func(t *testing.T, c *consuming) {
				c.Put("a", "b")
				tcptest.Pass(500 * time.Millisecond)
				require.Len(t, c.Bodies(), 2, "a failed message is not deleted")
				tcptest.Pass(5 * time.Second)
				require.Empty(t, c.Bodies())
				require.NoError(t, c.end())
			})
		})
	}
}

func TestHandlerContextHasTheDeadlineOfHandlerTimeout(t *testing.T) {
	for _, timeout := range []time.Duration{-1, 7 * time.Second} {
		var left time.Duration
		var limited bool
		var ends []error
		h := func(ctx context.Context, _ *client.Message) error {
			var deadline time.Time
			deadline, limited = ctx.Deadline()
			if !limited {
				return nil
			}
			left = time.Until(deadline)
			derived, cancel := context.WithTimeout(ctx, time.Hour)
			defer cancel()
			<-derived.Done()
			ends = []error{ctx.Err(), context.Cause(ctx), context.Cause(derived)}
			return nil
		}
		consume(t, h, client.ConsumerOptions{HandlerTimeout: timeout}, nil, func(t *testing.T, c *consuming) {
			c.Put("x")
			tcptest.Pass(10 * time.Second)
			require.Equal(t, timeout > 0, limited)
			require.Equal(t, max(timeout, 0), left)
			if limited {
				require.Equal(t, []error{context.Canceled, client.ErrHandlerTimeout, client.ErrHandlerTimeout}, ends)
			}
		})
	}
}

// A handler that gives the deadline to a socket can return just before its context is cancelled.
func TestHandlerThatFailsAtItsDeadlineHasTimedOut(t *testing.T) {
	var checked atomic.Int32
	h := func(ctx context.Context, _ *client.Message) error {
		deadline, _ := ctx.Deadline()
		<-time.After(time.Until(deadline))
		if checked.Add(1)%2 == 0 && ctx.Err() == nil {
			return nil // as a program does that drops a message after an error of its own
		}
		return client.GiveUp(os.ErrDeadlineExceeded)
	}
	failures := make(chan error, 16)
	delay := func(_ *client.Message, err error) time.Duration {
		failures <- err
		return time.Hour
	}
	o := client.ConsumerOptions{HandlerTimeout: time.Second, RetryDelay: delay}
	consume(t, h, o, nil, func(t *testing.T, c *consuming) {
		c.Put(numbered(cap(failures))...)
		tcptest.Pass(2 * time.Second)
		require.Len(t, failures, cap(failures))
		for range cap(failures) {
			require.Equal(t, client.ErrHandlerTimeout, <-failures)
		}
	})
}
