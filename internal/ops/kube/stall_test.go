package kube

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/test/support/stall"
)

func TestStalledAPIServerEndsARequest(t *testing.T) {
	stall.Each(t, httpclient.DefaultSetupTimeout, func(t *testing.T, s *stall.Server) {
		dir := t.TempDir()
		for name, content := range map[string][]byte{"namespace": nil, "token": []byte("t"), "ca.crt": s.CA} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
		}
		host, port, _ := net.SplitHostPort(s.Addr)
		env := map[string]string{"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": port}
		c, err := InCluster(func(name string) string { return env[name] }, dir)
		require.NoError(t, err)
		c.http.Transport.(*http.Transport).DialContext = s.Dial
		_, err = c.Zone(t.Context(), "m")
		require.True(t, httpclient.IsTimeout(err), "%v", err)
	})
}
