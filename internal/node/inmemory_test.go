package node

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/test/memnet"
)

// memCluster runs real nodes with in-memory disks and an in-memory network. A disk outlives its node.
type memCluster struct {
	t     *testing.T
	net   memnet.Network
	disks map[api.NodeID]*vfs.Disk
	nodes map[api.NodeID]*Node
}

// inMemoryTimeout limits waits that normally take milliseconds.
const inMemoryTimeout = 30 * time.Second

func (m *memCluster) timeout() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), inMemoryTimeout)
	m.t.Cleanup(cancel)
	return ctx
}

func newMemCluster(t *testing.T) *memCluster {
	m := &memCluster{t: t, disks: map[api.NodeID]*vfs.Disk{}, nodes: map[api.NodeID]*Node{}}
	t.Cleanup(func() {
		for id := range m.nodes {
			m.stop(id)
		}
	})
	return m
}

// replaceDisks gives the nodes new, empty disks.
func (m *memCluster) replaceDisks(ids ...api.NodeID) {
	for _, id := range ids {
		m.disks[id] = vfs.NewDisk(rand.New(rand.NewPCG(uint64(id), 1)))
	}
}

// start starts a node that has all nodes of the list in its configuration. change may be nil.
func (m *memCluster) start(id api.NodeID, list []api.NodeID, change func(*Options)) *Node {
	if m.disks[id] == nil {
		m.replaceDisks(id)
	}
	opt := Options{
		ID: id, DataDir: "data", Cluster: "test", Key: testKey, FS: m.disks[id].Mount(), Dial: m.net.Dial, DialEndpoint: network.Dial,
		LeaseClock: clock.Real().Mono,
		Storage:    Storage{SegmentSize: 1 << 20}, Logger: slog.New(slog.NewTextHandler(m.t.Output(), nil)),
	}
	for _, other := range list {
		opt.Nodes = append(opt.Nodes, api.Node{ID: other, Peer: fmt.Sprintf("node%d:7672", other)})
	}
	if change != nil {
		change(&opt)
	}
	if len(list) > 1 {
		peer, err := m.net.Listen(fmt.Sprintf("node%d:7672", id))
		require.NoError(m.t, err)
		opt.Peer = peer
	}
	n, err := Start(opt)
	require.NoError(m.t, err)
	m.nodes[id] = n
	return n
}

func (m *memCluster) stop(ids ...api.NodeID) {
	for _, id := range ids {
		require.NoError(m.t, m.nodes[id].Stop(m.timeout()))
		delete(m.nodes, id)
	}
}

func (m *memCluster) ready() {
	for _, n := range m.nodes {
		require.NoError(m.t, n.Ready(m.timeout()))
	}
}

// send creates a queue with some messages, and returns their bodies.
func (m *memCluster) send(n *Node, queue string) (bodies []string) {
	ctx := m.timeout()
	_, err := n.router.CreateQueue(ctx, "1", queue, api.QueueSettings{})
	require.NoError(m.t, err)
	for i := range 20 {
		bodies = append(bodies, fmt.Sprintf("%s-%02d", queue, i))
		_, err := n.calls().Send(ctx, "1", queue, [][]byte{[]byte(bodies[i])}, 0)
		require.NoError(m.t, err)
	}
	return bodies
}

// awaitReplicated waits until every replica has all entries of its set. After that, a node can be lost even if it acknowledged
// entries ahead of a slower node. A replica's last entry may be only in its memory, but an applied entry is on its disk.
func (m *memCluster) awaitReplicated() {
	m.t.Helper()
	require.Eventually(m.t, func() bool {
		last := map[api.SetID]uint64{}
		for _, n := range m.nodes {
			for _, h := range n.sets.All() {
				status := make(chan set.Status, 1)
				h.Host.Exec(func(now set.Now) { status <- h.Raft.Status(now) })
				s := <-status
				if had, ok := last[h.ID]; ok && had != s.Last || s.Applied != s.Last {
					return false
				}
				last[h.ID] = s.Last
			}
		}
		return true
	}, inMemoryTimeout, time.Millisecond, "a replica lags")
}

// receive receives want messages, and returns their bodies.
func (m *memCluster) receive(n *Node, queue string, want int) (bodies []string) {
	ctx, wait, seen := timeout(m.t), 10*time.Second, map[api.MsgID]bool{}
	var locksEnd time.Time // a receive whose response was lost may have locked messages until then
	for len(bodies) < want {
		msgs, err := n.calls().Receive(ctx, "1", queue, 16, &wait, 0)
		for err != nil && ctx.Err() == nil { // leaders change when a replica has caught up, and clients retry
			locksEnd = time.Now().Add(api.DefaultQueueAttributes().VisibilityTimeout + wait)
			n.pause(nil, time.Millisecond)
			msgs, err = n.calls().Receive(ctx, "1", queue, 16, &wait, 0)
		}
		require.NoError(m.t, err)
		require.True(m.t, len(msgs) > 0 || time.Now().Before(locksEnd), "%d of %d messages are there", len(bodies), want)
		for _, msg := range msgs {
			if !seen[msg.ID] { // the message's lock may have expired during the wait
				seen[msg.ID], bodies = true, append(bodies, string(msg.Body))
			}
		}
	}
	slices.Sort(bodies)
	return bodies
}

func TestNodeInMemoryIsReadyAtOnce(t *testing.T) {
	best := time.Hour
	for range 10 { // on a busy machine, at least one attempt gets enough CPU time
		m := newMemCluster(t)
		began := time.Now()
		m.start(1, []api.NodeID{1}, nil)
		m.ready()
		best = min(best, time.Since(began))
		m.stop(1)
	}
	t.Logf("ready after %v", best)
	require.Less(t, best, 100*time.Millisecond)
}

func TestClusterInMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, three := newMemCluster(t), []api.NodeID{1, 2, 3}
		for _, id := range three {
			m.start(id, three, nil)
		}
		m.ready()
		bodies := m.send(m.nodes[2], "orders")
		m.stop(three...)
		for _, id := range three {
			m.start(id, three, nil)
		}
		m.ready()
		require.Equal(t, bodies, m.receive(m.nodes[3], "orders", len(bodies)))
	})
}

// TestLongerListMovesNoQueue checks that placement is not computed from the configured list of nodes.
func TestLongerListMovesNoQueue(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, three, five := newMemCluster(t), []api.NodeID{1, 2, 3}, []api.NodeID{1, 2, 3, 4, 5}
		for _, id := range three {
			m.start(id, three, nil)
		}
		m.ready()
		queues := map[string][]string{}
		for i := range 6 { // in all sets
			name := fmt.Sprint("q", i)
			queues[name] = m.send(m.nodes[1], name)
		}
		m.stop(three...)
		for _, id := range five {
			m.start(id, five, nil)
		}
		m.ready()
		for name, bodies := range queues {
			require.Equal(t, bodies, m.receive(m.nodes[4], name, len(bodies)), name)
		}
	})
}

// TestNodeOfAnotherClusterWithTheSameNameIsRejected uses a second cluster with the same name and node numbers. Its node is rejected
// even while the real node with that number is down. The remaining nodes elect new leaders and keep working.
func TestNodeOfAnotherClusterWithTheSameNameIsRejected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, other, three := newMemCluster(t), newMemCluster(t), []api.NodeID{1, 2, 3}
		for _, id := range three {
			m.start(id, three, nil)
			other.start(id, three, nil)
		}
		m.ready()
		other.ready()
		bodies := m.send(m.nodes[1], "orders")
		m.stop(3)
		other.stop(3)
		ours := m.disks[3]
		m.disks[3] = other.disks[3] // start the other cluster's node at the address of our node 3
		refused := m.nodes[1].network.Transport().Counters().Refused.Load()
		outsider := m.start(3, three, nil)
		require.Eventually(t, func() bool {
			reported, _ := m.nodes[1].network.Transport().PeerInfo(3)
			if reported.Directory == uint64(outsider.identity.Load().Directory) {
				t.Fatal("the other cluster's node was accepted as node 3")
			}
			return m.nodes[1].network.Transport().Counters().Refused.Load() > refused
		}, inMemoryTimeout, time.Millisecond)
		for i := range 3 { // in all sets
			name := fmt.Sprint("more", i)
			sent := m.send(m.nodes[1], name)
			require.Equal(t, sent, m.receive(m.nodes[2], name, len(sent)))
		}
		m.stop(3)
		m.disks[3] = ours
		m.start(3, three, nil)
		m.ready()
		require.Equal(t, bodies, m.receive(m.nodes[3], "orders", len(bodies)))
	})
}

// calls is a node's router, with methods for requests about messages.
type calls struct {
	*route.Router
	frontendtest.Caller
}

func (n *Node) calls() calls { return calls{n.router, frontendtest.Caller{Put: n.router.Start}} }

// pause waits on the node's clock until it receives from wakeup, d has passed, or the node stops.
func (n *Node) pause(wakeup <-chan struct{}, d time.Duration) { clock.Wait(n.ctx, n.clock, d, wakeup) }

// sumOfMetrics reads Prometheus metrics from a path of the admin address, and adds up the series that match a regular expression.
func (n *Node) sumOfMetrics(t *testing.T, path, series string) (sum int) {
	response := httptest.NewRecorder()
	n.admin.Load().ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
	assert.Equal(t, http.StatusOK, response.Code)
	for _, match := range regexp.MustCompile(`(?m)^`+series+` (.+)$`).FindAllStringSubmatch(response.Body.String(), -1) {
		value, err := strconv.Atoi(match[1])
		assert.NoError(t, err)
		sum += value
	}
	return sum
}

// pause waits until it receives from wakeup, ctx ends, or d has passed in the test's time, which may differ from a node's clock.
func pause(ctx context.Context, d time.Duration, wakeup <-chan struct{}) {
	clock.Wait(ctx, clock.Real(), d, wakeup)
}
