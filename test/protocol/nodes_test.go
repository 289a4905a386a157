//go:build integration

package protocol

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/testserver"
	"github.com/opencmq/cmq/test/memnet"
)

func init() {
	deployments = append(deployments, deployment{"one node", onNodes(1)}, deployment{"three nodes", onNodes(3)})
}

// onNodes runs a test on nodes with real disks. They use virtual time and a network in memory, so a busy machine causes no election.
func onNodes(count int) func(*testing.T, func(*server)) {
	return func(t *testing.T, test func(*server)) {
		synctest.Test(t, func(t *testing.T) { test(startNodes(t, count)) })
	}
}

// startNodes starts a cluster whose nodes share a clock. The test's requests go to the last node.
func startNodes(t *testing.T, count int) *server {
	network, offset := &memnet.Network{Buffer: 256 << 10}, clock.NewOffset()
	key := api.AccessKey{ID: "AKIDtest", Secret: "secret", Enabled: true}
	listen := func(addr *string) net.Listener {
		l, err := network.Listen(anyPort)
		require.NoError(t, err)
		*addr = l.Addr().String()
		return l
	}
	addrs, options := make([]api.Node, count), make([]node.Options, count)
	for i := range count {
		a := &addrs[i]
		a.ID = api.NodeID(i + 1)
		options[i] = node.Options{
			ID: a.ID, Cluster: "test", Nodes: addrs, Key: key, DataDir: t.TempDir(), Storage: node.Storage{SegmentSize: 1 << 20, CacheBytes: 1 << 20},
			HTTP: listen(&a.HTTP), TCP: listen(&a.TCP), Peer: listen(&a.Peer), Admin: listen(&a.Admin), Dial: network.Dial, DialEndpoint: network.Dial,
			Clock: offset, LeaseClock: clock.Real().Mono, ClockSkew: 2 * time.Hour, PushAllow: []string{"127.0.0.0/8"}, UnsignedAdmin: "loopback",
			Logger:     slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
			TestServer: node.TestServer{SharesProcess: true},
		}
	}
	var nodes []*node.Node
	for _, opt := range options {
		n, err := node.Start(opt)
		require.NoError(t, err)
		t.Cleanup(func() {
			stopped, stop := context.WithCancel(context.Background())
			stop() // so that the node does not wait for requests or hand over its sets
			require.NoError(t, n.Stop(stopped))
		})
		nodes = append(nodes, n)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, n := range nodes {
		require.NoError(t, n.Ready(ctx))
	}
	for _, n := range nodes {
		require.NoError(t, n.AwaitNewestLevel(ctx))
	}
	last := addrs[count-1]
	s := &server{
		t: t, host: last.HTTP, tcp: last.TCP, adminURL: "http://" + last.Admin, root: adminapi.Key{ID: key.ID, Secret: key.Secret},
		dial: network.Dial, listen: network.Listen, now: offset.Now,
		jump: func(d time.Duration) { require.NoError(t, testserver.Advance(t.Context(), offset, d, nodes...)) },
	}
	// Timestamps in seconds are exact if a test starts just after a whole second. The time of a replica set may be milliseconds behind.
	s.jump(1100*time.Millisecond - time.Duration(s.now().Nanosecond()))
	if count > 1 {
		requireForwarding(s)
	}
	return s
}

// requireForwarding checks that other nodes lead the set of the metadata and the set of the first queue.
func requireForwarding(s *server) {
	admin := &adminapi.Client{URL: s.adminURL, Transport: &http.Transport{DialContext: s.dial, DisableKeepAlives: true}}
	state, err := adminapi.GetState.Call(s.t.Context(), admin, nil)
	require.NoError(s.t, err)
	for _, set := range state.Sets[:2] {
		require.False(s.t, set.Leading, "the node that gets the requests leads set %d", set.Set)
	}
}
