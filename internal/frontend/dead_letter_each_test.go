package frontend

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestDeadLettersAreRefusedOnlyIfNoneWasMoved(t *testing.T) {
	outcome := func(first, second error) (*api.Reply, error) {
		results := &deadLetterResults{left: 2, errors: make([]*api.Error, 3)}
		require.False(t, results.add([]int{0, 2}, &api.Reply{Errors: []*api.Error{nil, api.ErrHandleInvalid}}, first))
		require.True(t, results.add([]int{1}, &api.Reply{Errors: []*api.Error{nil}}, second))
		return results.outcome()
	}
	reply, err := outcome(nil, nil)
	require.NoError(t, err)
	require.Equal(t, []*api.Error{nil, nil, api.ErrHandleInvalid}, reply.Errors)

	_, err = outcome(api.ErrNoDeadLetters, api.ErrNoDeadLetters)
	require.ErrorIs(t, err, api.ErrNoDeadLetters)

	_, err = outcome(api.ErrThrottled, context.DeadlineExceeded)
	require.ErrorIs(t, err, context.DeadlineExceeded)

	_, err = outcome(nil, api.ErrThrottled)
	require.ErrorContains(t, err, "only some")
	require.False(t, errors.As(err, new(*api.Error)))
}
