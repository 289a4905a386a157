package sqsclient

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/test/support/stall"
)

func TestStalledServiceIsATemporaryFailure(t *testing.T) {
	stall.Each(t, retryPeriod+maxRetryPause+requestTimeout, func(t *testing.T, s *stall.Server) {
		transport := httpclient.Transport(httpclient.Options{TLS: s.Client, Dial: s.Dial})
		c := New(Config{Endpoints: []string{s.URL}, Transport: transport})
		err := c.call(t.Context(), "ListQueues", struct{}{}, nil)
		require.True(t, IsTemporary(err), "%v", err)
	})
}
