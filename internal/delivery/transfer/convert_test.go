package transfer

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

var errRefused = errors.New("refused")

// wrap puts a body in brackets, which do not count as its size. It refuses a body of two bytes.
func wrap(m *api.Message) (Converted, error) {
	c := Converted{Body: []byte("[" + string(m.Body) + "]"), Changed: true, Size: len(m.Body)}
	if len(m.Body) == 2 {
		c.Refusal = errRefused
	}
	return c, nil
}

func listed(list *api.Reply) *Source {
	s := &Source{Set: 1, Shard: 5, Outbox: true}
	s.Begin()
	s.Answered(list, nil)
	return s
}

func TestConvertedMessagesAreNeverShared(t *testing.T) {
	for _, set := range []api.SetID{1, 2} {
		step := listed(transferList(9, 1, 1, 2, 1)).Found(Destination{Set: set, MaxMsgSize: 1, Convert: wrap, FailFast: true}, true)
		require.Equal(t, [][]byte{[]byte("[\x00]"), []byte("[\x00]")}, step.Request.Call.(*api.Spread).Bodies)
	}
	unchanged := func(m *api.Message) (Converted, error) { return Unchanged(m), nil }
	require.Equal(t, "move 7 at 1", describe(listed(transferList(9, 1)).Found(Destination{Set: 1, MaxMsgSize: 1, Convert: unchanged}, true)))
}

func TestFailedConversionIsRetried(t *testing.T) {
	failing := func(*api.Message) (Converted, error) { return Converted{}, errRefused }
	step := listed(transferList(0, 1)).Found(Destination{Set: 1, Convert: failing, FailFast: true}, true)
	require.Equal(t, MinBackoff, step.Backoff)
}

func TestRefusedMessageIsConvertedOnceForTheDeadLetterQueue(t *testing.T) {
	s, to := listed(transferList(9, 2, 1)), Destination{Set: 2, MaxMsgSize: 9, Convert: wrap, FailFast: true}
	require.Equal(t, "find 9", describe(s.Found(to, true)))
	call := s.Found(to, true).Request.Call.(*api.Transfer)
	require.Equal(t, [][]byte{[]byte("[\x00\x00]")}, call.Bodies)
	require.Equal(t, "refused", call.Sources[0].Why)
}

func TestDeletedQueue(t *testing.T) {
	deleted := Destination{Deleted: true, FailFast: true}
	require.Equal(t, "forget 9 at 1", describe(listed(transferList(0, 1, 1)).Found(deleted, false)))

	s := listed(transferList(9, moveBytes, 1))
	require.Equal(t, "find 9", describe(s.Found(deleted, false)))
	require.Len(t, s.Found(Destination{Set: 2}, true).Request.Call.(*api.Transfer).Bodies, 1)
	require.Equal(t, "forget 8 at 1", describe(s.Answered(&api.Reply{NextTransfer: 8}, nil)))
	require.Len(t, s.Answered(&api.Reply{}, nil).GivenUp.Messages, 1, "the second message is reported with the next transfer")
}

func TestDeletedDeadLetterQueueDoesNotBlockTheOutbox(t *testing.T) {
	s := listed(transferList(9, 2, 1))
	require.Equal(t, "find 9", describe(s.Found(Destination{Set: 2, MaxMsgSize: 9, Convert: wrap, FailFast: true}, true)))
	require.Equal(t, "forget 8 at 1", describe(s.Found(Destination{Deleted: true}, false)))
	require.False(t, s.Answered(&api.Reply{}, nil).GivenUp.DeadLettered)
}
