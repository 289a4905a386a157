package client_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/stall"
)

func TestStalledServerEndsACall(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"https", "tcps"} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			stall.EachOnLoopback(t, func(t *testing.T, s *stall.Server) {
				c := newClient(t, scheme+"://"+s.Addr,
					client.WithTLS(s.Client), client.WithTimeout(200*time.Millisecond), client.WithRetries(0))
				defer c.Close()
				_, err := c.Queue("orders").Send(t.Context(), "x")
				require.ErrorAs(t, err, new(*client.TransportError))
			})
		})
	}
}
