package protocol

import (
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
	"github.com/opencmq/cmq/test/nodetest"
)

// onNodes runs a test on nodes with real disks. They use virtual time and a network in memory, so a busy machine causes no election.
func onNodes(count int) func(*testing.T, func(*server)) {
	return func(t *testing.T, test func(*server)) {
		synctest.Test(t, func(t *testing.T) { test(startNodes(t, count)) })
	}
}

// startNodes starts a cluster whose nodes share a clock. The test's requests go to the last node.
func startNodes(t *testing.T, count int) *server {
	offset := clock.NewOffset()
	c := nodetest.Start(t, count, nodetest.OnRealDisk(t), nodetest.AllowLoopback, func(o *node.Options) {
		o.Clock, o.ClockSkew, o.UnsignedAdmin, o.Storage.CacheBytes = offset, 2*time.Hour, "loopback", 1<<20
	})
	c.AwaitNewestLevel()
	var nodes []*node.Node
	for _, n := range c.Nodes() {
		nodes = append(nodes, n.Node)
	}
	key, last := nodetest.Key(), c.Machine(api.NodeID(count)).Addr
	s := &server{
		t: t, host: last.HTTP, tcp: last.TCP, adminURL: "http://" + last.Admin, root: adminapi.Key{ID: key.ID, Secret: key.Secret},
		dial: nodetest.Dial, listen: nodetest.Listen, now: offset.Now,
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
