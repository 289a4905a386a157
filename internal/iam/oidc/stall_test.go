package oidc_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/oidc"
	"github.com/opencmq/cmq/test/support/stall"
)

func TestStalledIssuerIsUnreachable(t *testing.T) {
	t.Parallel()
	stall.EachOnLoopback(t, func(t *testing.T, s *stall.Server) {
		config := oidc.Config{Name: "stalled", URL: s.URL, CAFile: filepath.Join(t.TempDir(), "ca.pem")}
		require.NoError(t, os.WriteFile(config.CAFile, s.CA, 0o600))
		_, err := oidc.New([]oidc.Config{config}, clock.Real()).All()[0].Discover(t.Context())
		require.ErrorIs(t, err, oidc.ErrUnreachable)
	})
}
