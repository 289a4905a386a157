package client_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestEarlierServersRewindOnlyToATime(t *testing.T) {
	for _, refusal := range []string{"(10390)lacked of required parameter startConsumeTime", "(10430)finish the upgrade"} {
		q := newClient(t, service(t, func(params url.Values) string {
			if params.Has("startConsumeTime") {
				return `{"code":0,"message":"","requestId":"1"}`
			}
			return `{"code":4000,"message":"` + refusal + `","requestId":"1"}`
		}).URL).Queue("q")
		require.NoError(t, q.Rewind(t.Context(), time.UnixMilli(1700000000250)))
		require.ErrorIs(t, q.RewindToMessage(t.Context(), "7"), client.ErrCannotRewindToMessage)
		require.ErrorIs(t, q.RewindToPosition(t.Context(), "0-0-0"), client.ErrCannotRewindToMessage)
		require.ErrorContains(t, q.RewindToPosition(t.Context(), ""), "is empty")
	}
}
