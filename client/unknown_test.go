package client_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
)

var (
	sendFailed = &tcptest.Answer{Result: 10090, Error: "send message failed"}
	queueFull  = &tcptest.Answer{Result: 10240, Error: "reach maximum retention number of message"}
)

// failingFirst returns a server that gives these responses, and then stores messages.
func failingFirst(answers ...*tcptest.Answer) *sends {
	return &sends{answer: func([]string) (next *tcptest.Answer) {
		if len(answers) > 0 {
			next, answers = answers[0], answers[1:]
		}
		return next
	}}
}

func alwaysFailing() *sends {
	return &sends{answer: func([]string) *tcptest.Answer { return sendFailed }}
}

// sendForm is one of the methods that send.
type sendForm func(ctx context.Context, c *client.Client) error

func plainSend(ctx context.Context, c *client.Client) error {
	return errorOf(c.Queue("q").Send(ctx, "x"))
}

func startedSend(ctx context.Context, c *client.Client) error {
	done := make(chan error, 1)
	c.Queue("q").StartSend(ctx, "x", func(_ string, err error) { done <- err })
	return <-done
}

var withoutSessions = []client.Option{client.WithoutSessions()}

// sendTo sends once to a server, in virtual time.
func sendTo(t *testing.T, server *sends, send sendForm, options ...client.Option) (err error) {
	tcpBubble(t, options, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		n.Start("a:1", server.start())
		err = send(t.Context(), c)
	})
	return err
}

func TestEveryFormOfSendRepeatsOnlyInASessionOrWithTheOption(t *testing.T) {
	two := []string{"x", "y"}
	for name, send := range map[string]sendForm{
		"Send": plainSend, "StartSend": startedSend,
		"BatchSend": func(ctx context.Context, c *client.Client) error {
			return errorOf(c.Queue("q").BatchSend(ctx, two, 0))
		},
		"SendMessages": func(ctx context.Context, c *client.Client) error {
			return errorOf(c.Queue("q").SendMessages(ctx, []client.Content{{Body: "x"}}, client.SendOptions{}))
		},
		"Publish": func(ctx context.Context, c *client.Client) error {
			return errorOf(c.Topic("t").Publish(ctx, "x", client.PublishOptions{}))
		},
		"BatchPublish": func(ctx context.Context, c *client.Client) error {
			return errorOf(c.Topic("t").BatchPublish(ctx, two, client.PublishOptions{}))
		},
		"Producer": func(ctx context.Context, c *client.Client) error {
			return errorOf(c.Queue("q").NewProducer(client.ProducerOptions{}).Send(ctx, "x"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, sendTo(t, failingFirst(sendFailed, sendFailed), send))

			err := sendTo(t, failingFirst(sendFailed), send, client.WithoutSessions())
			require.IsType(t, new(client.Error), err)
			require.Equal(t, "send message failed", err.(*client.Error).Message)
			require.Regexp(t, `code 6000.*may be stored.*DedupID.*WithRepeatUnknown`, err.Error())

			server := failingFirst(sendFailed, sendFailed)
			require.NoError(t, sendTo(t, server, send, client.WithRepeatUnknown(), client.WithoutSessions()))
			require.Len(t, server.sizes(), 3)

			err = sendTo(t, alwaysFailing(), send, client.WithRepeatUnknown())
			require.Equal(t, client.Unknown, client.OutcomeOf(err))
			require.Equal(t, 1, strings.Count(err.Error(), "may be stored"), err)
			require.NotContains(t, err.Error(), "WithRepeatUnknown", "the client already has it")
			require.NotContains(t, client.WithoutAdvice(err.Error()), "may be stored")
		})
	}
}

func TestErrorNamesNoRemedyThatWouldNotHelp(t *testing.T) {
	server := &sends{gated: true}
	cancelled := sendTo(t, server, func(ctx context.Context, c *client.Client) error {
		defer server.release()
		ctx, cancel := context.WithCancel(ctx)
		time.AfterFunc(time.Second, cancel)
		return plainSend(ctx, c)
	})
	withOnce := sendTo(t, alwaysFailing(), func(ctx context.Context, c *client.Client) error {
		return errorOf(c.Topic("t").NewProducer(client.ProducerOptions{Once: true}, client.PublishOptions{}).Send(ctx, "x"))
	})
	for _, err := range []error{cancelled, withOnce} {
		require.ErrorContains(t, err, "may be stored")
		require.NotContains(t, err.Error(), "WithRepeatUnknown")
	}
}

func TestStartedSendOnAnOpenConnectionIsRepeated(t *testing.T) {
	server := failingFirst(nil, sendFailed)
	require.NoError(t, sendTo(t, server, func(ctx context.Context, c *client.Client) error {
		require.NoError(t, plainSend(ctx, c))
		return startedSend(ctx, c)
	}, client.WithRepeatUnknown()))
	require.Len(t, server.sizes(), 3)
}

func TestSendWithoutAResponseNamesTheRemedies(t *testing.T) {
	server := &sends{gated: true}
	err := sendTo(t, server, func(ctx context.Context, c *client.Client) error {
		defer server.release()
		return plainSend(ctx, c)
	}, client.WithoutSessions())
	require.IsType(t, new(client.TransportError), err)
	require.Regexp(t, `no answer.*may be stored.*DedupID.*WithRepeatUnknown`, err.Error())
}

func TestRepeatUnknownLeavesSomeFailuresToTheCaller(t *testing.T) {
	prepared := func(ctx context.Context, c *client.Client) error {
		return errorOf(c.Queue("q").SendPrepared(ctx, "x", 0))
	}
	producer := func(o client.ProducerOptions) sendForm {
		return func(ctx context.Context, c *client.Client) error {
			return errorOf(c.Topic("t").NewProducer(o, client.PublishOptions{}).Send(ctx, "x"))
		}
	}
	withOnce := producer(client.ProducerOptions{Once: true})
	sessionLost := &tcptest.Answer{Result: 10840, Error: "the producer session does not exist any more"}
	for name, c := range map[string]struct {
		server   *sends
		send     sendForm
		outcome  client.Outcome
		requests int
	}{
		"a full queue":               {failingFirst(queueFull), plainSend, client.NotStored, 1},
		"unknown, then a full queue": {failingFirst(sendFailed, queueFull), plainSend, client.Unknown, 2},
		"a lost session":             {failingFirst(sessionLost), plainSend, client.Unknown, 1},
		"a prepared message":         {alwaysFailing(), prepared, client.Unknown, 1},
		"Once without a session":     {alwaysFailing(), withOnce, client.NotStored, 0},
		"a negative RetryFor":        {alwaysFailing(), producer(client.ProducerOptions{RetryFor: -1}), client.Unknown, 1},
	} {
		t.Run(name, func(t *testing.T) {
			err := sendTo(t, c.server, c.send, client.WithRepeatUnknown(), client.WithoutSessions())
			require.Equal(t, c.outcome, client.OutcomeOf(err), err)
			require.Equal(t, c.outcome == client.Unknown, strings.Contains(err.Error(), "may be stored"), err)
			require.Len(t, c.server.sizes(), c.requests)
		})
	}
	require.Error(t, sendTo(t, failingFirst(sendFailed), plainSend, client.WithRepeatUnknown(), client.WithRetries(0)))
}

func TestRepeatsEndInTime(t *testing.T) {
	ends := func(after time.Duration, want error, send sendForm) {
		t.Helper()
		var took time.Duration
		err := sendTo(t, alwaysFailing(), func(ctx context.Context, c *client.Client) error {
			defer func(begun time.Time) { took = time.Since(begun) }(time.Now())
			return send(ctx, c)
		}, client.WithRepeatUnknown())
		require.Equal(t, after, took)
		require.ErrorIs(t, err, want)
		require.Equal(t, client.Unknown, client.OutcomeOf(err))
	}
	failed := &client.Error{Code: 6000, Module: 10090}
	ends(30*time.Second, failed, plainSend)
	ends(time.Second, context.DeadlineExceeded, func(ctx context.Context, c *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return plainSend(ctx, c)
	})
	closing := func(send sendForm) sendForm {
		return func(ctx context.Context, c *client.Client) error {
			time.AfterFunc(time.Second, func() { c.Close() })
			return send(ctx, c)
		}
	}
	ends(time.Second, client.ErrClosed, closing(plainSend))
	ends(time.Second, client.ErrClosed, closing(startedSend))
}
