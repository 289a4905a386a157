package witness

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/test/support/stall"
)

func TestAskEndsWithItsContextIfTheWitnessStalls(t *testing.T) {
	stall.Each(t, time.Second, func(t *testing.T, s *stall.Server) {
		s.TLS = link.Keys("code", asWitness, asSite)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		conn, err := s.Dial(ctx, "tcp", s.Addr)
		if err == nil { // the caller of Ask connects
			_, err = Ask(ctx, conn, "code", Request{})
		}
		require.Error(t, err)
	})
}
