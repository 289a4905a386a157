package transport_test

import (
	"encoding/binary"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/transport"
)

// awaitPeerInfo waits for a peer's NodeInfo and returns it.
func awaitPeerInfo(t *testing.T, tr *transport.Transport, id api.NodeID) (s transport.NodeInfo) {
	require.Eventually(t, func() (ok bool) { s, ok = tr.PeerInfo(id); return ok }, testTimeout, time.Millisecond)
	return s
}

func TestNodesExchangeNodeInfo(t *testing.T) {
	selves := map[api.NodeID]transport.NodeInfo{
		1: {Cluster: 9, Directory: 1 << 60, Incarnation: 3, Addr: "one:1", Level: 9, Version: "0.9.0"},
		2: {Cluster: 9, Directory: 7, Incarnation: 8, Addr: "two:2", Level: 258, Version: "0.3.0"},
	}
	a, b, _, _ := pair(t, func(c *transport.Config) { c.Self = selves[c.Node] })
	require.Equal(t, selves[2], awaitPeerInfo(t, a, 2))
	require.Equal(t, selves[1], awaitPeerInfo(t, b, 1))
	require.True(t, a.Connected(2))
	require.False(t, a.Connected(3))
	b.Close()
	require.Eventually(t, func() bool { return !a.Connected(2) }, testTimeout, time.Millisecond)
	require.Equal(t, selves[2], awaitPeerInfo(t, a, 2), "what it said last")
}

// rawHelloWithInfo encodes a hello with a NodeInfo, independently of the production code.
func rawHelloWithInfo(kind byte, id, life uint64) []byte {
	b := rawHello(1, kind, cluster, 2, 1)[12:]
	b = binary.LittleEndian.AppendUint64(append(b, 1, 8), id)
	b = append(b, 200, 3, 'n', 'e', 'w') // a tag of a later release
	return rawFrame(1, 0, binary.LittleEndian.AppendUint64(append(b, 3, 8), life))
}

// The stamp in the file headers does not identify a cluster: after a recovery, the nodes that were given up still have it.
func TestClusterIsIdentifiedByItsID(t *testing.T) {
	tr, _, _ := singleNode(t, func(c *transport.Config) { c.Self = transport.NodeInfo{Cluster: 5} })
	for name, row := range map[string]struct {
		say  []byte
		want byte
	}{
		"a member":          {rawHelloWithInfo(0, 5, 1), typeWelcome},
		"another cluster's": {rawHelloWithInfo(0, 6, 1), typeRefused},
		"no id":             {rawHello(1, 0, cluster, 2, 1), typeRefused},
	} {
		require.Equal(t, row.want, talk(t, tr, append(row.say, rawFrame(200, 0, nil)...))[4], name)
	}
}

func TestSecondProcessOfANodeIsRefused(t *testing.T) {
	tr, _, _ := singleNode(t, func(c *transport.Config) { c.Self = transport.NodeInfo{Cluster: 5} })
	first := dialAsMember(t, tr)
	_, err := first.Write(rawHelloWithInfo(0, 5, 1))
	require.NoError(t, err)
	awaitPeerInfo(t, tr, 2)
	got := talk(t, tr, rawHelloWithInfo(0, 5, 2))
	require.Equal(t, byte(typeRefused), got[4])
	require.Contains(t, string(got[12:]), "node 2 is already running at 127.0.0.1")
	require.NoError(t, first.Close())
	require.Eventually(t, func() bool { // once the first one is gone, the second is welcome
		return talk(t, tr, append(rawHelloWithInfo(0, 5, 2), rawFrame(200, 0, nil)...))[4] == typeWelcome
	}, testTimeout, time.Millisecond)
}

func TestNodesWithoutAClusterAskEachOther(t *testing.T) {
	tr, h, log := singleNode(t, func(c *transport.Config) {
		c.Cluster = 0
		c.OnDiscovery = func(q []byte) []byte { return append([]byte("you asked: "), q...) }
	})
	other := transport.New(transport.Config{Auth: testAuth(), Node: 2,
		Listener: listen(t, "127.0.0.1:0"), Handler: h, Logger: slog.New(slog.DiscardHandler)})
	defer other.Close()
	answer, err := other.Ask(t.Context(), 1, tr.Addr().String(), cluster, []byte("who?"))
	require.NoError(t, err)
	require.Equal(t, "you asked: who?", string(answer))
	var refused *transport.RefusedError
	_, err = other.Ask(t.Context(), 3, tr.Addr().String(), cluster, nil)
	require.ErrorAs(t, err, &refused)
	require.Contains(t, refused.Why, "expects node 3 at this address, but this is node 1")
	got := talk(t, tr, rawHello(1, 0, cluster, 2, 1))
	require.Contains(t, string(got[12:]), "node 1 does not belong to a cluster yet")
	require.Eventually(t, func() bool { return log.count("does not belong to a cluster yet") == 1 }, testTimeout, time.Millisecond)
	require.Equal(t, 1, log.count("level=INFO msg=\"peer connection refused\""), "every cluster begins so")
	said := &logs{}
	member := transport.New(transport.Config{Auth: testAuth(), Node: 2, Cluster: cluster,
		Listener: listen(t, "127.0.0.1:0"), Handler: h,
		Peers: map[api.NodeID][]string{1: {tr.Addr().String()}}, Logger: slog.New(slog.NewTextHandler(said, nil))})
	defer member.Close()
	require.Eventually(t, func() bool { return said.count("cannot connect to peer; retrying") > 0 }, testTimeout, time.Millisecond)
	require.Zero(t, said.count("level=WARN"))
	tr.JoinCluster(cluster, transport.NodeInfo{})
	require.Equal(t, byte(typeWelcome), speak(t, tr, 0, rawFrame(200, 0, nil))[4])
}

// Only a level that is in force stops the refused node. Below the floor, such nodes may be the majority of a working cluster.
func TestProgramsThatDoNotKnowTheLevelAreRefused(t *testing.T) {
	const supports = "node 2 supports feature levels up to 8, but "
	for inForce, want := range map[api.ClusterLevel]string{
		api.Level8:     supports + "node 1 runs cmq x, which needs level 9: " + api.AdviceBelowFloor,
		api.FloorLevel: "this program is too old: " + supports + "the cluster uses level 9; install cmq 0.9.0 or newer on that node",
	} {
		tr, h, _ := singleNode(t, func(c *transport.Config) { c.ClusterLevel, c.Self.Version = inForce, "x" })
		var stopped atomic.Bool
		said := &logs{}
		old := transport.New(transport.Config{
			Auth: testAuth(), Node: 2, Cluster: cluster, Self: transport.NodeInfo{Level: api.Level8},
			Listener: listen(t, "127.0.0.1:0"), Handler: h,
			Peers: map[api.NodeID][]string{1: {tr.Addr().String()}}, TooOld: func(error) { stopped.Store(true) },
			Logger: slog.New(slog.NewTextHandler(said, nil)),
		})
		defer old.Close()
		require.Eventually(t, func() bool { return said.count(want) > 0 }, testTimeout, time.Millisecond)
		require.Equal(t, inForce == api.FloorLevel, stopped.Load())
	}
}

func TestLevelIsRaisedWhileConnected(t *testing.T) {
	tr, _, _ := singleNode(t, nil)
	require.Equal(t, byte(typeWelcome), speak(t, tr, 0, rawFrame(200, 0, nil))[4])
	tr.RequireLevel(api.NewestLevel)
	tr.RequireLevel(api.FloorLevel)
	tr.JoinCluster(cluster, transport.NodeInfo{})
	require.Equal(t, byte(typeRefused), talk(t, tr, rawHello(1, 0, cluster, 2, 1))[4])
}
