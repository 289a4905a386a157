package transport_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/transport"
)

func startControl(from *transport.Transport) api.Pending {
	return from.StartControl(2, []byte("control"), time.Time{}, func([]byte, error) {}, nil)
}

func TestControlCallOvertakesBlockedCalls(t *testing.T) {
	a, conn, got := stalledPair(t)
	defer close(conn.resume)
	startControl(a).Cancel() // opens the connection
	require.Eventually(t, func() bool { return a.Counters().Connects.Load() >= 4 }, testTimeout, time.Millisecond)
	startControl(a)
	require.Equal(t, "control", <-got)
}
