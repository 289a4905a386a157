package surface

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http/pprof"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	adminserver "github.com/opencmq/cmq/internal/admin/server"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/cluster"
)

// TestSurfaceOfNode reads metrics from the code and admin routes from the endpoint table, and confirms them with a running node.
func TestSurfaceOfNode(t *testing.T) {
	t.Parallel()
	metricsCode, err := loadSource("../../internal/observe/metrics")
	require.NoError(t, err)
	siteCode, err := loadSource("../../internal/site/health")
	require.NoError(t, err)
	admin := startNode(t)
	t.Run("metrics", func(t *testing.T) { keep(t, "metrics.txt", metrics(t, admin, metricsCode, siteCode)) })
	t.Run("admin routes", func(t *testing.T) { keep(t, "admin.txt", adminRoutes(t, admin)) })
}

// startNode runs a node in this process and returns the URL of its admin address.
func startNode(t *testing.T) string {
	listen := func() net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		return l
	}
	web, tcp, peer, admin := listen(), listen(), listen(), listen()
	n, err := node.Start(node.Options{
		ID: 1, DataDir: "data", Cluster: "surface", HTTP: web, TCP: tcp, Peer: peer, Admin: admin, FS: vfs.NewDisk(rand.New(rand.NewPCG(1, 1))).Mount(),
		Nodes:    []api.Node{{ID: 1, HTTP: web.Addr().String(), TCP: tcp.Addr().String(), Peer: peer.Addr().String()}},
		Key:      api.AccessKey{ID: "i", Secret: "k", Owner: "1", Enabled: true},
		Storage:  node.Storage{SegmentSize: 1 << 20},
		Profiles: adminserver.Profiles{Index: pprof.Index, CPU: pprof.Profile, Symbol: pprof.Symbol, Trace: pprof.Trace},
		Logger:   slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		require.NoError(t, n.Stop(ctx))
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.NoError(t, n.Ready(ctx))
	_, err = cluster.Get("http://" + web.Addr().String() + "/?Action=ListQueue") // so that the node has counted a request
	require.NoError(t, err)
	return "http://" + admin.Addr().String()
}
