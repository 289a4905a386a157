package client_test

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// meteredConn adds the bytes that it writes to a counter.
type meteredConn struct {
	net.Conn
	written *atomic.Int64
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.written.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func TestOversizedTCPRequestIsRefusedWithoutBeingSent(t *testing.T) {
	var dials, written atomic.Int64
	dial := client.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		dials.Add(1)
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return meteredConn{conn, &written}, err
	})
	ctx := t.Context()
	c := newClient(t, startFrontends(t), client.WithTCP(), dial)
	_, err := c.CreateQueue(ctx, "orders", client.Settings{})
	require.NoError(t, err)
	q := c.Queue("orders")
	_, err = q.Send(ctx, "before")
	require.NoError(t, err)
	refused := func(err, want error) {
		t.Helper()
		require.ErrorIs(t, err, want)
		require.ErrorContains(t, err, "a TCP request may have 16842752, and its messages 1048576")
		require.False(t, client.Temporary(err))
		require.Equal(t, client.NotStored, client.OutcomeOf(err))
	}
	huge := strings.Repeat("x", 17<<20)

	_, err = q.Send(ctx, huge)
	refused(err, client.ErrMsgSize)
	_, err = q.BatchSend(ctx, slices.Repeat([]string{huge[:1_000_000]}, 20), 0)
	refused(err, &client.Error{Code: 4470, Module: 10300})
	started := make(chan error)
	q.StartSend(ctx, huge, func(_ string, err error) { started <- err })
	refused(<-started, client.ErrMsgSize)

	producer := q.NewProducer(client.ProducerOptions{})
	_, err = producer.Send(ctx, huge)
	refused(err, client.ErrMsgSize)
	_, err = producer.Send(ctx, "after")
	require.NoError(t, err)
	require.NoError(t, producer.Close(ctx))

	require.EqualValues(t, 1, dials.Load())
	require.Less(t, written.Load(), int64(10_000))
}
