package awsconfig

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/test/support/stall"
)

// AWS's module makes three attempts, with pauses of less than 20 s.
func TestStalledTokenServiceEndsTheRequest(t *testing.T) {
	stall.Each(t, 3*(requestTimeout+20*time.Second), func(t *testing.T, s *stall.Server) {
		home := t.TempDir()
		token := filepath.Join(home, "token")
		require.NoError(t, os.WriteFile(token, []byte("token"), 0o600))
		env := map[string]string{
			"HOME": home, "AWS_EC2_METADATA_DISABLED": "true", "AWS_WEB_IDENTITY_TOKEN_FILE": token, "AWS_ROLE_ARN": "r",
		}
		r, err := NewResolver(t.Context(), Config{Env: func(name string) string { return env[name] }})
		require.NoError(t, err)
		r.proxied = httpclient.Transport(httpclient.Options{TLS: s.Client, Dial: s.Dial})
		fetch, err := r.Provider(s.URL, "us-east-1")
		require.NoError(t, err)
		_, err = fetch(t.Context())
		require.ErrorContains(t, err, "cannot assume the role")
	})
}
