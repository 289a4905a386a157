package client_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestAnotherServiceRewindsOnlyToATime(t *testing.T) {
	q := newClient(t, service(t, func(params url.Values) string {
		if params.Has("startConsumeTime") {
			return `{"code":0,"message":"","requestId":"1"}`
		}
		return `{"code":4000,"message":"(10390)lacked of required parameter startConsumeTime","requestId":"1"}`
	}).URL).Queue("q")
	require.NoError(t, q.Rewind(t.Context(), time.UnixMilli(1700000000250)))
	require.ErrorContains(t, q.RewindToMessage(t.Context(), "7"), "startConsumeTime")
	require.ErrorContains(t, q.RewindToPosition(t.Context(), "0-0-0"), "startConsumeTime")
	require.ErrorContains(t, q.RewindToPosition(t.Context(), ""), "is empty")
}

func TestEveryFractionOfASecondReachesTheServer(t *testing.T) {
	var sent string
	q := newClient(t, service(t, func(params url.Values) string {
		sent = params.Get("startConsumeTimeMs")
		return `{"code":0,"message":"","requestId":"1"}`
	}).URL).Queue("q")
	for nanos, want := range map[int64]string{0: "", 5: "1700000000001", 250_900_000: "1700000000250"} {
		result, err := q.RewindFrom(t.Context(), client.RewindStart{Time: time.Unix(1700000000, nanos)})
		require.NoError(t, err)
		require.Equal(t, want, sent)
		require.Nil(t, result.Restored, "this server does not count")
	}
	_, err := q.RewindFrom(t.Context(), client.RewindStart{MessageID: "7", Position: "0-0-0"})
	require.ErrorContains(t, err, "exactly one")
}
