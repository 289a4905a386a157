package node

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/contact"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/ops/doctor"
	"github.com/opencmq/cmq/test/tier"
)

// linkedCluster is a memCluster whose links can lose packets. Each node has a queue "qN" whose set it leads at first.
type linkedCluster struct {
	*memCluster
	ids  []api.NodeID
	http map[api.NodeID]string

	mu       sync.Mutex
	maxWrite func(from, to api.NodeID) int // the largest write that gets through
	changed  chan struct{}
}

func startLinkedCluster(t *testing.T, size int) *linkedCluster {
	c := &linkedCluster{memCluster: newMemCluster(t), http: map[api.NodeID]string{}, changed: make(chan struct{})}
	c.heal()
	t.Cleanup(c.heal)
	for id := range api.NodeID(size) {
		c.ids = append(c.ids, id+1)
	}
	for _, id := range c.ids {
		c.start(id, c.ids, func(o *Options) {
			o.HTTP, o.Dial = listen(t, anyPort), c.dialFrom(id)
			c.http[id] = "http://" + o.HTTP.Addr().String()
		})
		<-time.After(37 * time.Millisecond) // real nodes do not tick at the same moments
	}
	c.ready()
	for _, id := range c.ids {
		_, err := c.nodes[1].router.CreateQueue(c.timeout(), "1", fmt.Sprint("q", id), api.QueueSettings{})
		require.NoError(t, err)
	}
	<-time.After(time.Second)
	return c
}

func (c *linkedCluster) limit(maxWrite func(from, to api.NodeID) int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.changed)
	c.maxWrite, c.changed = maxWrite, make(chan struct{})
}

// cut cuts the links for which broken is true in either direction, and heals the others.
func (c *linkedCluster) cut(broken func(a, b api.NodeID) bool) {
	c.limit(func(from, to api.NodeID) int {
		if broken(from, to) || broken(to, from) {
			return 0
		}
		return math.MaxInt
	})
}

func (c *linkedCluster) heal() { c.cut(func(_, _ api.NodeID) bool { return false }) }

// await waits until the link lets a write through, as TCP does.
func (c *linkedCluster) await(ctx context.Context, from, to api.NodeID, size int) {
	for ctx.Err() == nil {
		c.mu.Lock()
		passes, changed := size <= c.maxWrite(from, to), c.changed
		c.mu.Unlock()
		if passes {
			return
		}
		pause(ctx, time.Hour, changed)
	}
}

func (c *linkedCluster) dialFrom(from api.NodeID) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, kind, addr string) (net.Conn, error) {
		to := api.NodeID(addr[len("node")] - '0')
		c.await(ctx, from, to, 1)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		far, err := c.net.Dial(ctx, kind, addr)
		if err != nil {
			return nil, err
		}
		local, near := net.Pipe()
		go c.forward(near, far, from, to)
		go c.forward(far, near, to, from)
		return local, nil
	}
}

func (c *linkedCluster) forward(src io.Reader, dst io.WriteCloser, from, to api.NodeID) {
	defer dst.Close()
	for buffer := make([]byte, 16<<10); ; {
		n, err := src.Read(buffer)
		c.await(context.Background(), from, to, max(n, 1))
		if err != nil {
			return
		}
		_, _ = dst.Write(buffer[:n]) // the other direction notices a closed connection
	}
}

// sendAt sends a message of 3,000 bytes through one node's HTTP front end, without retries.
func (c *linkedCluster) sendAt(id api.NodeID, key api.AccessKey, queue string) error {
	return c.withClient(id, key, func(cl *client.Client) error {
		_, err := cl.Queue(queue).Send(c.timeout(), strings.Repeat("x", 3000))
		return err
	})
}

func (c *linkedCluster) withClient(id api.NodeID, key api.AccessKey, use func(*client.Client) error) error {
	cl, err := client.New(c.http[id], key.ID, key.Secret, overNetwork(), client.WithRetries(0))
	require.NoError(c.t, err)
	defer cl.Close()
	return use(cl)
}

// requireServing checks that the nodes are ready, and store messages in the queues of all sets.
func (c *linkedCluster) requireServing(ids ...api.NodeID) {
	c.t.Helper()
	for _, id := range ids {
		require.Empty(c.t, c.nodes[id].Waits(), "node %d", id)
		for _, q := range c.ids {
			require.NoError(c.t, c.sendAt(id, testKey, fmt.Sprint("q", q)), "node %d, queue %d", id, q)
		}
	}
}

// stayReady lets time pass, and checks every 50 ms that the nodes are ready.
func (c *linkedCluster) stayReady(d time.Duration, ids ...api.NodeID) {
	c.t.Helper()
	for began := time.Now(); time.Since(began) < d; <-time.After(50 * time.Millisecond) {
		for _, id := range ids {
			require.Empty(c.t, c.nodes[id].Waits(), "node %d after %v", id, time.Since(began))
		}
	}
}

func (c *linkedCluster) except(ids ...api.NodeID) []api.NodeID {
	return slices.DeleteFunc(slices.Clone(c.ids), func(id api.NodeID) bool { return slices.Contains(ids, id) })
}

// findings returns what cmq doctor says about a node, as one text.
func (c *linkedCluster) findings(id api.NodeID) string {
	return fmt.Sprint(doctor.Judge(doctor.Health{}, doctor.Health{}, new(c.nodes[id].state(c.timeout()))))
}

// queueLedBy returns a queue whose set a node leads.
func (c *linkedCluster) queueLedBy(id api.NodeID) string {
	for _, q := range c.ids {
		if name := fmt.Sprint("q", q); c.nodes[id].sets.Leads(c.nodes[id].meta.Table().Queue("1", name).Shards[0].Set) {
			return name
		}
	}
	require.FailNow(c.t, "the node leads no queue")
	return ""
}

func TestDeletedKeyIsRefusedBehindACutLink(t *testing.T) {
	rows := []struct {
		name   string
		nodes  int
		behind api.NodeID
		wait   time.Duration // between the cut and the deletion
	}{
		{"replica, deleted at the moment of the cut", 3, 2, 0},
		{"replica, deleted later", 3, 3, 5 * time.Second},
		{"no replica, deleted at the moment of the cut", 5, 5, 0},
	}
	for _, row := range rows[:tier.Size(1, len(rows))] {
		t.Run(row.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := startLinkedCluster(t, row.nodes)
				leader := c.nodes[1].sets.Leader(api.ControllerSet)
				require.NotEqual(t, leader, row.behind)
				key := api.AccessKey{ID: "AKIDsecond", Secret: "second secret", Owner: "1", Enabled: true}
				require.NoError(t, c.nodes[leader].meta.ChangeIAM(c.timeout(), &meta.PutKey{Key: key}))
				<-time.After(time.Second)
				require.NoError(t, c.sendAt(row.behind, key, "q1"))
				c.cut(func(a, b api.NodeID) bool { return a == leader && b == row.behind })
				c.stayReady(row.wait, c.ids...)
				require.NoError(t, c.nodes[leader].meta.DeleteKey(c.timeout(), key.ID))
				c.stayReady(time.Second, c.ids...)
				require.ErrorContains(t, c.sendAt(row.behind, key, "q1"), "secret id is not existed")

				c.stayReady(2*time.Second, c.ids...)
				c.requireServing(c.ids...)
				for _, id := range []api.NodeID{leader, row.behind} {
					require.Contains(t, c.findings(id), fmt.Sprintf("the link between nodes %d and %d is broken", leader, row.behind))
					require.NotContains(t, c.findings(id), "cmq recover")
				}
			})
		})
	}
}

// Nodes 3, 4 and 5 are a complete replica set, but nodes 1 and 2 can change the metadata without them.
func TestNodesWithoutPathToTheMetadataStopServing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startLinkedCluster(t, 5)
		queue, polled := c.queueLedBy(3), make(chan error)
		go func() {
			polled <- c.withClient(4, testKey, func(cl *client.Client) error {
				_, err := cl.Queue(queue).Receive(c.timeout(), 20*time.Second)
				return err
			})
		}()
		c.cut(func(a, b api.NodeID) bool { return a <= 2 && b > 2 })
		began := time.Now()
		require.Error(t, <-polled)
		require.LessOrEqual(t, time.Since(began), contact.StaleAfter+200*time.Millisecond, "a waiting poll ends too")
		<-time.After(time.Second)
		for _, id := range c.except(1, 2) {
			require.Contains(t, c.nodes[id].Waits(), "may have missed metadata changes")
			require.Error(t, c.sendAt(id, testKey, queue))
		}
		c.heal()
		c.ready()
		require.NoError(t, c.sendAt(4, testKey, queue))
	})
}

// Stopped processes cannot change the metadata, so the other nodes have missed nothing.
func TestQueuesAreServedWhileSetZeroIsStopped(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startLinkedCluster(t, 5)
		queue := c.queueLedBy(3)
		c.stop(1, 2)
		<-time.After(1500 * time.Millisecond) // a leader without a majority has stepped down by then
		require.Contains(t, c.nodes[5].Waits(), "set-5-leader: no leader is known", "no election can succeed on nodes 5, 1 and 2")
		<-time.After(2 * contact.StaleAfter)
		for _, id := range c.except(1, 2) {
			require.NoError(t, c.sendAt(id, testKey, queue))
		}
	})
}

func TestLeaderThatLosesLargePacketsIsReplaced(t *testing.T) {
	const faulty = api.NodeID(1)
	for _, direction := range []string{"outgoing", "incoming"}[:tier.Size(1, 2)] {
		t.Run(direction, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := startLinkedCluster(t, 3)
				queue := c.queueLedBy(faulty)
				c.limit(func(from, to api.NodeID) int {
					if direction == "outgoing" && from == faulty || direction == "incoming" && to == faulty {
						return 1400
					}
					return math.MaxInt
				})
				for began := time.Now(); c.sendAt(2, testKey, queue) != nil; {
					require.Less(t, time.Since(began), 3*time.Second)
				}
				c.stayReady(3*time.Second, 2, 3)
				for range 24 { // includes an attempt to restore the preferred leaders
					c.stayReady(250*time.Millisecond, 2, 3)
					require.Contains(t, c.nodes[faulty].Waits(), "contact")
					require.False(t, slices.ContainsFunc(c.nodes[faulty].state(c.timeout()).Sets, isLeading))
				}
				c.requireServing(2, 3)
				for _, id := range c.ids {
					require.Contains(t, c.findings(id), "the likely cause is a wrong MTU")
					require.NotContains(t, c.findings(id), "cmq recover")
				}

				c.heal()
				c.ready()
				c.requireServing(c.ids...)
			})
		})
	}
}

func isLeading(s adminapi.Set) bool { return s.Leading }

func TestHealthyNodesStayReadyWhileOneIsCutOff(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startLinkedCluster(t, 3)
		for _, faulty := range c.ids {
			c.cut(func(a, _ api.NodeID) bool { return a == faulty })
			c.stayReady(2*time.Second, c.except(faulty)...)
			require.NotEmpty(t, c.nodes[faulty].Waits())
			c.heal()
			c.stayReady(2*time.Second, c.except(faulty)...)
		}
	})
}

// outside returns a function that is true for the links that are not between neighbours in one of the paths.
func outside(paths ...string) func(a, b api.NodeID) bool {
	all := strings.Join(paths, " ")
	return func(a, b api.NodeID) bool {
		return !strings.Contains(all, fmt.Sprintf("%d%d", a, b)) && !strings.Contains(all, fmt.Sprintf("%d%d", b, a))
	}
}

func TestEveryNodeServesInRingAndBridge(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startLinkedCluster(t, 5)
		for _, paths := range [][]string{{"135241"}, {"123451"}, {"1231", "3453"}}[:tier.Size(1, 3)] {
			c.cut(outside(paths...))
			c.stayReady(4*time.Second, c.ids...)
			c.requireServing(c.ids...)
			c.heal()
			c.stayReady(time.Second, c.ids...)
		}
	})
}

// Node 5 is three links away from node 2, which leads a set of which node 5 has no replica.
func TestNodeWithoutRouteToALeaderIsNotReady(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startLinkedCluster(t, 5)
		c.cut(outside("13451", "23"))
		c.stayReady(9*time.Second, 1, 3, 4)
		c.requireServing(1, 3, 4)
		require.Contains(t, c.nodes[5].Waits(), "set-2-route: this node cannot reach the leader of the set")
	})
}
