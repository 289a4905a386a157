package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/store/datadir"
)

const (
	withCertificate = "CMQ_TLS_CERT_FILE=server.pem CMQ_TLS_KEY_FILE=server-key.pem "
	strongSecret    = "4f0c6d1b9a7e42c8"
)

// nodeWith returns the sources of a node with the given variables, and with data of a level; 0 means no data.
func nodeWith(t *testing.T, level api.Level, variables string) config.Sources {
	dir := t.TempDir()
	if level != 0 {
		identity := fmt.Appendf(nil, `{"cluster": "cmq", "node": 1, "id": "0000000000000007", "level": %d}`, level)
		require.NoError(t, os.WriteFile(filepath.Join(dir, datadir.IdentityName), identity, 0o600))
	}
	environ := []string{"CMQ_DATA_DIR=" + dir, "CMQ_SECRET_ID=AKIDa"}
	if !strings.Contains(variables, "SECRET_KEY") {
		environ = append(environ, "CMQ_SECRET_KEY="+strongSecret)
	}
	return config.Sources{Environ: append(environ, strings.Fields(variables)...)}
}

func TestClientsUseTLSUnlessTheOperatorSaysOtherwise(t *testing.T) {
	const (
		old      = api.Level(api.FeatureTLSByDefault) - 1
		optional = "CMQ_TLS_REQUIRED=false "
	)
	for name, row := range map[string]struct {
		level     api.Level
		variables string
		refusal   string
		required  bool
	}{
		"defaults":                {},
		"other loopback":          {variables: "CMQ_HTTP_ADDR=localhost:1 CMQ_TCP_ADDR=127.9.9.9:1"},
		"IPv6 loopback, and off":  {variables: "CMQ_HTTP_ADDR=[::1]:1 CMQ_TCP_ADDR=off"},
		"old data on loopback":    {level: old},
		"HTTP on the network":     {variables: "CMQ_HTTP_ADDR=10.0.0.1:7670", refusal: "http.addr is 10.0.0.1:7670"},
		"TCP on all interfaces":   {variables: "CMQ_TCP_ADDR=:7671", refusal: "tcp.addr is :7671"},
		"host name":               {variables: "CMQ_HTTP_ADDR=node1:7670", refusal: "http.addr is node1:7670"},
		"empty means unset":       {variables: "CMQ_TLS_REQUIRED= CMQ_HTTP_ADDR=:1", refusal: "http.addr is :1"},
		"old data on the network": {level: old, variables: "CMQ_HTTP_ADDR=:1", refusal: "and tls.required: true"},
		"network without TLS":     {variables: optional + "CMQ_HTTP_ADDR=:7670"},
		"certificate":             {variables: withCertificate + "CMQ_HTTP_ADDR=:7670", required: true},
		"certificate, new data":   {level: old + 1, variables: withCertificate, required: true},
		"certificate, old data":   {level: old, variables: withCertificate, refusal: "tls.required is not set"},
		"old data, both kinds":    {level: old, variables: withCertificate + optional},
		"old data, TLS is chosen": {level: old, variables: withCertificate + "CMQ_TLS_REQUIRED=true", required: true},
	} {
		t.Run(name, func(t *testing.T) {
			from := nodeWith(t, row.level, row.variables)
			c, err := config.LoadForStart(from)
			if row.refusal == "" {
				require.NoError(t, err)
				require.Equal(t, row.required, c.TLS.RefusesPlaintext())
				return
			}
			require.ErrorContains(t, err, row.refusal)
			require.ErrorContains(t, err, "add this line: tls.required: false")
			_, err = config.Load(from)
			require.NoError(t, err, "backups and recovery must still read the configuration")
		})
	}
}

func TestNewNodeInheritsTheChoiceOfTLS(t *testing.T) {
	for variables, wantHTTP := range map[string]string{
		"":                       "127.0.0.1:7670",
		"CMQ_TLS_REQUIRED=false": "10.0.0.4:7670",
		withCertificate:          "10.0.0.4:7670",
		withCertificate + "CMQ_TLS_REQUIRED=false": "10.0.0.4:7670",
	} {
		member, err := config.Load(nodeWith(t, 0, variables))
		require.NoError(t, err)
		joiner := drift.Joiner{
			ID: 1, Host: "10.0.0.4", Port: "7672", Cluster: "cmq", Members: []*api.Node{{ID: 2, Peer: "10.0.0.2:7672"}},
		}
		closed := variables == "" // such a member can listen for clients only on loopback
		joiner.OnLoopback = map[string]bool{"http.addr": closed, "tcp.addr": closed}
		printed := drift.JoinConfig(joiner, drift.Node{Settings: member.Shared()})
		from := nodeWith(t, api.FloorLevel, withClusterSecret(t)) // as at its second start in a cluster at that level
		from.File = writeFile(t, printed.YAML, 0o644)
		added, err := config.LoadForStart(from)
		require.NoError(t, err, printed.YAML)
		require.Equal(t, wantHTTP, added.HTTP.Addr, variables)
		require.Equal(t, tlsDigest(&member), tlsDigest(&added), variables)
		require.Equal(t, member.TLS.RefusesPlaintext(), added.TLS.RefusesPlaintext(), variables)
	}
}

func TestNewNodeGetsTheNamesOfItsOwnCertificate(t *testing.T) {
	var member config.Config
	member.Peer.CertFile = "/etc/cmq/node-1.pem"
	member.Peer.KeyFile = "/etc/cmq/node-1-key.pem"
	printed := drift.JoinConfig(drift.Joiner{ID: 4}, drift.Node{ID: 1, Settings: member.Shared()})
	require.Contains(t, printed.YAML, `cert_file: "/etc/cmq/node-4.pem"`)
	require.Contains(t, printed.YAML, `key_file: "/etc/cmq/node-4-key.pem"`)
	require.NotContains(t, fmt.Sprint(printed), "node-1")
}

func tlsDigest(c *config.Config) string {
	shared := c.Shared()
	return shared[slices.IndexFunc(shared, func(s drift.Setting) bool { return s.Name == drift.TLSRequired })].Digest
}
