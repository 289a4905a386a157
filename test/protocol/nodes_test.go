package protocol

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/testserver"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// onNodes runs a test on a cluster with real disks.
func onNodes(count int) func(*testing.T, func(*server)) {
	return onVirtualTime(func(t *testing.T, options ...nodetest.Option) []*nodetest.Node {
		c := nodetest.Start(t, count, append(options, nodetest.OnRealDisk(t))...)
		c.AwaitNewestLevel()
		return c.Nodes()
	})
}

// startFunc starts nodes. The test's requests go to the last one.
type startFunc = func(*testing.T, ...nodetest.Option) []*nodetest.Node

// onVirtualTime runs a test on nodes that use virtual time and a network in memory, so a busy machine causes no election.
func onVirtualTime(start startFunc) func(*testing.T, func(*server)) {
	return func(t *testing.T, test func(*server)) {
		synctest.Test(t, func(t *testing.T) { test(startNodes(t, start)) })
	}
}

// startNodes starts nodes that share a clock.
func startNodes(t *testing.T, start startFunc) *server {
	offset := clock.NewOffset()
	started := start(t, nodetest.AllowLoopback, func(o *node.Options) {
		o.Clock, o.ClockSkew, o.UnsignedAdmin, o.Storage.CacheBytes = offset, 2*time.Hour, "loopback", 1<<20
	})
	var nodes []*node.Node
	for _, n := range started {
		nodes = append(nodes, n.Node)
	}
	key, last := nodetest.Key(), started[len(started)-1].Machine.Addr
	s := &server{
		t: t, host: last.HTTP, tcp: last.TCP, adminURL: "http://" + last.Admin, root: adminapi.Key{ID: key.ID, Secret: key.Secret},
		dial: nodetest.Dial, listen: nodetest.Listen, now: offset.Now,
		jump: func(d time.Duration) { require.NoError(t, testserver.Advance(t.Context(), offset, d, nodes...)) },
	}
	// Timestamps in seconds are exact if a test starts just after a whole second. The time of a replica set may be milliseconds behind.
	s.jump(1100*time.Millisecond - time.Duration(s.now().Nanosecond()))
	if last.ID > 1 {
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
