package servercmd

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/app"
)

func TestReadyFindsTheAddressOfAServer(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cmq.yaml")
	require.NoError(t, os.WriteFile(file, []byte("admin: {addr: '10.0.0.1:1111'}"), 0o600))
	for _, row := range []struct{ command, variable, want string }{
		{"/cmq server", "", "127.0.0.1:7673"},
		{"/cmq server --config " + file, "", "10.0.0.1:1111"},
		{"/cmq server", "CMQ_ADMIN_ADDR=:2222", "127.0.0.1:2222"},
		{"/sbin/docker-init -- /cmq server --admin.addr 0.0.0.0:3333", "", "127.0.0.1:3333"},
		{"/cmq server --admin-addr off", "CMQ_HTTP_ADDR=:4444", "127.0.0.1:4444"},
		{"/cmq dev", "", ""},
		{"/other server", "", ""},
	} {
		proc := t.TempDir()
		for name, text := range map[string]string{"cmdline": strings.ReplaceAll(row.command+" ", " ", "\x00"), "environ": row.variable + "\x00"} {
			require.NoError(t, os.WriteFile(filepath.Join(proc, name), []byte(text), 0o600))
		}
		assert.Equal(t, row.want, addressOfServer(new(app.App), proc), row.command)
	}
}

// A node without an admin address is asked at its address for clients, which responds in the JSON form of the client API.
func TestReadyAcceptsTheAddressForClients(t *testing.T) {
	frontend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"code":0,"message":"","requestId":"1"}`)
	}))
	defer frontend.Close()
	require.NoError(t, askReady(t.Context(), httpclient.Direct(), frontend.URL))
}
