package formstore

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytesOfRequestsAndReplies(t *testing.T) {
	var exchanged []byte
	other := New(Cluster{Self: 2})
	s := New(Cluster{
		Self: 1, Clock: clock.OrReal(nil),
		Call: func(_ context.Context, _ api.NodeID, request []byte) ([]byte, error) {
			reply, err := other.Serve(request[1:])
			require.NoError(t, err)
			exchanged = slices.Concat(exchanged, request, reply)
			return reply, nil
		},
	})
	for _, op := range []operation{opClaim, opClaim, opRelease} {
		s.ask(t.Context(), 2, op, Key{3}, nil)
	}
	s.ask(t.Context(), 2, opPut, Key{3}, []byte("a"))
	s.ask(t.Context(), 2, opGet, Key{3}, nil)
	golden.Bytes(t, "requests and replies about console forms", api.Level10, exchanged)
}
