package otlp

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/test/support/stall"
)

func TestStalledCollectorEndsARequest(t *testing.T) {
	stall.Each(t, httpclient.DefaultSetupTimeout, func(t *testing.T, s *stall.Server) {
		e := New(Config{Endpoint: s.URL})
		e.client.Transport = httpclient.Transport(httpclient.Options{TLS: s.Client, Dial: s.Dial})
		require.Equal(t, s.Phase != stall.Body, e.post(t.Context(), nil).retryable)
	})
}
