package client_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
)

// refusingBad returns a server that refuses the bodies "long" and "empty", with different errors.
func refusingBad() *sends {
	return &sends{answer: func(bodies []string) *tcptest.Answer {
		switch {
		case slices.Contains(bodies, "long"):
			return &tcptest.Answer{Result: 10230, Error: "message is too long"}
		case slices.Contains(bodies, "empty"):
			return &tcptest.Answer{Result: 10120, Error: "message is empty"}
		}
		return nil
	}}
}

func TestFlushAndCloseReportEachUnreadFailureOnce(t *testing.T) {
	producing(t, client.ProducerOptions{InFlight: 1}, refusingBad(), func(t *testing.T, p *client.Producer) {
		futures := accept(t, p, "good", "long", "empty")
		err := p.Flush(t.Context())
		require.ErrorIs(t, err, client.ErrMsgSize)
		require.ErrorContains(t, err, "2 messages have failed")
		require.Equal(t, client.Unknown, client.OutcomeOf(err), "one message is stored")
		_, err = futures[1].Wait(t.Context())
		require.Equal(t, client.NotStored, client.OutcomeOf(err))

		accept(t, p, "good")
		require.NoError(t, p.Flush(t.Context()))

		accept(t, p, "long")
		synctest.Wait()
		require.ErrorContains(t, p.Close(t.Context()), "1 message has failed")
	})
}

func TestFlushDoesNotReportFailuresThatWereRead(t *testing.T) {
	producing(t, client.ProducerOptions{InFlight: 1}, refusingBad(), func(t *testing.T, p *client.Producer) {
		_, err := p.Send(t.Context(), "long")
		require.ErrorIs(t, err, client.ErrMsgSize)
		require.NoError(t, p.Flush(t.Context()))

		futures := accept(t, p, "long", "empty")
		synctest.Wait()
		for range 2 {
			_, err = futures[0].Wait(t.Context())
			require.ErrorIs(t, err, client.ErrMsgSize)
		}
		require.ErrorContains(t, p.Flush(t.Context()), "1 message has failed: SendMessage: message is empty")
	})
}

func TestEachWaitingFlushReportsAFailure(t *testing.T) {
	server := refusingBad()
	server.gated = true
	producing(t, client.ProducerOptions{}, server, func(t *testing.T, p *client.Producer) {
		accept(t, p, "long")
		results := make(chan error)
		for range 2 {
			go func() { results <- p.Flush(t.Context()) }()
		}
		synctest.Wait()
		server.release()
		require.ErrorIs(t, <-results, client.ErrMsgSize)
		require.ErrorIs(t, <-results, client.ErrMsgSize)
	})
}

func TestFlushThatTimesOutLeavesTheFailureToClose(t *testing.T) {
	server := refusingBad()
	server.gated = true
	producing(t, client.ProducerOptions{}, server, func(t *testing.T, p *client.Producer) {
		accept(t, p, "long")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, p.Flush(ctx), context.DeadlineExceeded)
		server.release()
		synctest.Wait()
		require.ErrorIs(t, p.Close(t.Context()), client.ErrMsgSize)
	})
}

func TestWaitThatTimesOutLeavesTheFailureToClose(t *testing.T) {
	server := refusingBad()
	server.gated = true
	producing(t, client.ProducerOptions{}, server, func(t *testing.T, p *client.Producer) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := p.Send(ctx, "long")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		server.release()
		require.ErrorIs(t, p.Close(t.Context()), client.ErrMsgSize)
	})
}

func TestTopicsRefuseADelay(t *testing.T) {
	topic := newClient(t, startFrontends(t)).Topic("events")
	p := topic.NewProducer(client.ProducerOptions{}, client.PublishOptions{})
	_, err := p.SendDelayedAsync(t.Context(), "remind", time.Hour)
	require.ErrorIs(t, err, client.ErrUnsupportedCombination)
	require.Equal(t, client.NotStored, client.OutcomeOf(err))
	require.NoError(t, p.Close(t.Context()))

	delayed := []client.Content{{Body: "x", Delay: time.Hour}}
	_, err = topic.PublishMessages(t.Context(), delayed, client.PublishOptions{})
	require.ErrorIs(t, err, client.ErrUnsupportedCombination)
}
