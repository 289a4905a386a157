package recoverycmd

import (
	"bufio"
	"context"
	"encoding/json"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/ops/backup"
)

// TestBackupFailsOverOnlyWithinItsCluster: from the operator's machine, the addresses that a cluster reports may lead to another
// cluster.
func TestBackupFailsOverOnlyWithinItsCluster(t *testing.T) {
	var state atomic.Pointer[adminapi.State]
	node := func(clusterID, answer string) *httptest.Server {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == adminapi.GetState.Path:
				_ = json.NewEncoder(w).Encode(state.Load())
			case r.Method == http.MethodGet:
				_ = json.NewEncoder(w).Encode(adminapi.BackupInfo{ID: clusterID, Stamp: "1", Level: api.FloorLevel, Sets: []api.SetID{0}})
			default:
				encrypted, err := adminapi.EncryptFor(r.URL.Query().Get(adminapi.RecipientParam), []byte(answer))
				assert.NoError(t, err)
				_, _ = w.Write(encrypted)
			}
		}))
		t.Cleanup(s.Close)
		return s
	}
	first, foreign, third := node("1", "first"), node("2", "foreign"), node("1", "third")
	nodes := &adminapi.State{Node: 1}
	for i, s := range []*httptest.Server{first, foreign, third} {
		nodes.Nodes = append(nodes.Nodes, adminapi.Node{ID: api.NodeID(i + 1), Admin: strings.TrimPrefix(s.URL, "http://")})
	}
	state.Store(nodes)
	source, err := openBackupSource(t.Context(), &app.Operator{App: new(app.App), Admin: first.URL, ResponderAnnounced: true}, func(string) {})
	require.NoError(t, err)

	first.Close()
	_, err = source.Ask(t.Context(), 0, new(api.AskReplica))
	require.ErrorIs(t, err, backup.ErrBusy)
	_, err = source.Ask(t.Context(), 0, new(api.AskReplica))
	require.ErrorIs(t, err, backup.ErrBusy)
	require.ErrorContains(t, err, foreign.URL+": the node belongs to another cluster")
	answer, err := source.Ask(t.Context(), 0, new(api.AskReplica))
	require.NoError(t, err)
	require.Equal(t, "third", string(answer))
}

func TestBackupThroughTLSUsesOnlyAddressesWithTLS(t *testing.T) {
	for nodesHaveTLS, want := range map[bool][]string{false: nil, true: {"127.0.0.1:2"}} {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			other := adminapi.Node{ID: 2, Peer: "127.0.0.1:1", Admin: "127.0.0.1:2"}
			json.NewEncoder(w).Encode(adminapi.State{Node: 1, AdminTLS: nodesHaveTLS, Nodes: []adminapi.Node{other}})
		}))
		defer server.Close()
		o := &app.Operator{App: new(app.App), Admin: server.URL, ResponderAnnounced: true}
		o.App.Target.CA = filepath.Join(t.TempDir(), "ca.pem")
		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
		require.NoError(t, os.WriteFile(o.App.Target.CA, ca, 0o600))
		require.Equal(t, want, otherAdmins(t.Context(), o))
	}
}

func TestBackupRequestIsTimedByProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := func(pause time.Duration) ([]byte, error) {
			near, far := net.Pipe()
			go func() {
				_, _ = http.ReadRequest(bufio.NewReader(far))
				_, _ = io.WriteString(far, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n")
				for range 5 {
					select {
					case <-time.After(pause):
						_, _ = io.WriteString(far, "x")
					case <-t.Context().Done():
					}
				}
				_ = far.Close()
			}()
			c, err := adminapi.NewClient("127.0.0.1:1")
			require.NoError(t, err)
			c.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return near, nil }}
			return adminapi.ReadReplica.Call(t.Context(), c.ForTransfer(), new([]byte))
		}
		response, err := read(adminapi.DefaultTimeout / 2)
		require.NoError(t, err)
		require.Equal(t, "xxxxx", string(response))
		_, err = read(2 * adminapi.DefaultTimeout)
		require.ErrorContains(t, err, "no data was sent or received for 15s")
	})
}

func TestBackupLearnsStorageKeysAndNamesSilentNodes(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var response any = adminapi.BackupInfo{ID: "1", Stamp: "1", Sets: []api.SetID{0}, Encrypted: true}
		if r.URL.Path == adminapi.GetState.Path {
			response = adminapi.State{
				Node: 1, Nodes: []adminapi.Node{{ID: 1}, {ID: 2, Quiet: new(int64(5))}, {ID: 3}},
				StorageEncryption: &adminapi.StorageEncryption{Needed: []string{"a"}},
			}
		}
		_ = json.NewEncoder(w).Encode(response)
	}))
	defer s.Close()
	var said []string
	o := &app.Operator{App: new(app.App), Admin: s.URL, ResponderAnnounced: true}
	source, err := openBackupSource(t.Context(), o, func(text string) { said = append(said, text) })
	require.NoError(t, err)
	cluster, err := source.Cluster(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"a"}, cluster.StorageKeys)
	source.warnAboutSilentNodes(t.Context())
	require.Len(t, said, 1)
	require.Contains(t, said[0], "node 3 does not answer")
}
