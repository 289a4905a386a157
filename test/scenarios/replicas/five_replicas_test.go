package replicas

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/ops/recovery"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
	"github.com/opencmq/cmq/test/support/tier"
)

func fiveReplicas(o *node.Options) { o.Replicas = 5 }
func balancing(o *node.Options)    { o.Balance = true }

func inZones(zones string) nodetest.Option {
	return func(o *node.Options) { o.Zone = zones[o.ID-1 : o.ID] }
}

// filledCluster has a queue with messages in each data set. Its operator uses node 1.
type filledCluster struct {
	*nodetest.Cluster
	queues map[string][]string
}

func fillCluster(m *nodetest.Cluster) *filledCluster {
	c := &filledCluster{m, map[string][]string{}}
	for _, id := range m.IDs() {
		name := fmt.Sprint("q", id)
		c.queues[name] = fillQueue(m, m.Node(1), name)
	}
	return c
}

func (c *filledCluster) requireMessages() {
	c.T.Helper()
	for name, bodies := range c.queues {
		require.Equal(c.T, bodies, fixture.ReceiveBodies(c.Cluster, c.Node(1), name, len(bodies)), name)
	}
}

func (c *filledCluster) setReplicas(n int) error {
	_, err := adminapi.SetReplicas.Call(c.Context(), c.Admin(1), &adminapi.ReplicasChange{Replicas: n})
	return err
}

func (c *filledCluster) change(do string, id, successor api.NodeID) error {
	_, err := adminapi.ChangeNode.Call(c.Context(), c.Admin(1), &adminapi.NodeChange{Do: do, Node: id, Successor: successor})
	return err
}

func (c *filledCluster) canStop(id api.NodeID) error {
	_, err := adminapi.CanStop.Call(c.Context(), c.Admin(1), url.Values{"node": {fmt.Sprint(id)}})
	return err
}

// awaitCopies waits until nothing moves, and set 0 and the data sets have exactly these numbers of complete replicas.
func (c *filledCluster) awaitCopies(controller, data int) {
	c.T.Helper()
	require.EventuallyWithT(c.T, func(t *assert.CollectT) {
		nodes, err := adminapi.ListNodes.Call(c.Context(), c.Admin(1), url.Values{adminapi.Copies: {""}})
		require.NoError(t, err)
		require.Empty(t, slices.Concat(nodes.Changing, nodes.Planned))
		for set, holders := range nodes.Holders() {
			running := slices.DeleteFunc(holders, func(m *adminapi.Member) bool { return c.Node(m.Node) == nil })
			require.Len(t, running, nodes.Copies[set], "set %d has an incomplete replica", set)
		}
		require.Equal(t, controller, nodes.Copies[api.ControllerSet])
		delete(nodes.Copies, api.ControllerSet)
		for set, copies := range nodes.Copies {
			require.Equal(t, data, copies, "set %d", set)
		}
	}, time.Minute, 500*time.Millisecond)
}

func (c *filledCluster) destroy(ids ...api.NodeID) {
	for _, id := range ids {
		c.Crash(id, vfs.KillProcess)
	}
	c.EmptyDisks(ids...)
}

func (c *filledCluster) restart(ids ...api.NodeID) {
	for _, id := range ids {
		c.Restart(id)
	}
}

func TestFiveReplicasSurviveTwoDestroyedDisks(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := fillCluster(nodetest.Start(t, 5, fiveReplicas))
		for _, pair := range [][]api.NodeID{{2, 3}, {4, 5}} {
			c.destroy(pair...)
			c.awaitCopies(3, 3)
			name := fmt.Sprint("without-", pair[0])
			c.queues[name] = fillQueue(c.Cluster, c.Node(1), name)
			require.ErrorContains(t, c.canStop(1), "needs 3 of its 5 replicas")
			c.restart(pair...)
			c.awaitCopies(5, 5)
		}
		c.destroy(1, 2) // the last of the first disks
		c.restart(1)
		c.awaitCopies(4, 4)
		require.NoError(t, c.canStop(3))
		c.requireMessages()
	})
}

func TestFiveReplicasServeSoonAfterTwoNodesFallSilent(t *testing.T) {
	pairs := [][]api.NodeID{{1, 2}, {1, 3}, {1, 4}, {1, 5}, {2, 3}, {2, 4}, {2, 5}, {3, 4}, {3, 5}, {4, 5}}
	for _, pair := range pairs[:tier.Size(1, len(pairs))] {
		t.Run(fmt.Sprint(pair), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				c := fillCluster(nodetest.Start(t, 5, fiveReplicas))
				for _, m := range c.Machines(pair...) {
					m.Silence()
				}
				began := time.Now()
				for _, n := range slices.DeleteFunc(c.Nodes(), func(n *nodetest.Node) bool { return slices.Contains(pair, n.ID) }) {
					sdk := c.CMQ(n.ID)
					for name := range c.queues {
						nodetest.Await(t, func() bool {
							_, sendErr := sdk.Queue(name).Send(c.Context(), "x")
							_, receiveErr := sdk.Queue(name).Receive(c.Context(), 0)
							return sendErr == nil && receiveErr == nil
						})
					}
				}
				t.Logf("all queues served after %v", time.Since(began))
				require.Less(t, time.Since(began), 3*time.Second)
			})
		})
	}
}

func TestTwoLostNodesAreReplacedOneAtATime(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := fillCluster(nodetest.Start(t, 5, fiveReplicas))
		require.ErrorContains(t, c.change("drain", 5, 0), "or run cmq cluster replicas 3")
		c.destroy(4, 5)
		nodetest.Await(t, func() bool {
			nodes, err := adminapi.ListNodes.Call(c.Context(), c.Admin(1), nil)
			return err == nil && !nodes.Nodes[3].Answers && !nodes.Nodes[4].Answers
		})
		for _, lost := range []api.NodeID{4, 5} {
			joinCluster(c.Cluster, lost+2, 1)
			c.AwaitReady()
			nodetest.Await(t, func() bool { return c.change("drain", lost, lost+2) == nil })
			c.awaitCopies(int(lost), int(lost))
			require.NoError(t, c.change("remove", lost, 0))
		}
		c.requireMessages()
	})
}

func TestFiveNodesShrinkToThreeWithoutForce(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := fillCluster(nodetest.Start(t, 3, balancing))
		require.ErrorContains(t, c.setReplicas(4), "give 3 or 5")
		require.ErrorContains(t, c.setReplicas(5), "and the cluster has 3")
		joinCluster(c.Cluster, 4, 1)
		joinCluster(c.Cluster, 5, 1, fiveReplicas)
		c.awaitCopies(5, 3)
		require.Contains(t, fmt.Sprint(c.Node(5).State(c.Context())), "run: cmq cluster replicas 5")
		for _, id := range []api.NodeID{2, 5} {
			require.NoError(t, c.change("drain", id, 0))
			c.awaitCopies(3, 3)
			require.NoError(t, c.change("remove", id, 0))
			c.Stop(id)
		}
		c.requireMessages()
	})
}

func TestSetZeroKeepsALostReplicaUntilItsNodeIsRemoved(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := fillCluster(nodetest.Start(t, 5, balancing, func(o *node.Options) { o.ReplaceAfter = time.Second }))
		c.destroy(5)
		c.awaitCopies(4, 3)
		require.Len(t, c.Node(1).Meta.Table().Set(api.ControllerSet).Replicas, 5)
		require.ErrorContains(t, c.setReplicas(5), "while node 5 does not answer")
		require.NoError(t, c.change("remove", 5, 0))
		c.awaitCopies(3, 3)
		c.requireMessages()
	})
}

func TestNoSendFailsWhileTheNumberOfReplicasChanges(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := fillCluster(nodetest.Start(t, 5))
		ctx, stop := context.WithCancel(t.Context())
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			for i := 0; ctx.Err() == nil; i++ {
				name, body, began := fmt.Sprint("q", 1+i%5), fmt.Sprintf("x%05d", i), time.Now()
				_, err := c.Node(api.NodeID(2+i%4)).Calls().Send(c.Context(), "1", name, [][]byte{[]byte(body)}, 0)
				assert.NoError(t, err)
				assert.Less(t, time.Since(began), time.Second)
				c.queues[name] = append(c.queues[name], body)
				<-time.After(30 * time.Millisecond)
			}
		}()
		for _, n := range []int{5, 3, 5} {
			require.NoError(t, c.setReplicas(n))
			c.awaitCopies(5, n)
		}
		stop()
		<-stopped
		c.requireMessages()
	})
}

func TestFiveReplicasSurviveTheLargestZone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := fillCluster(nodetest.Start(t, 5, balancing, inZones("abcccb")))
		c.awaitCopies(3, 3)
		require.ErrorContains(t, c.setReplicas(5), "three of five replicas would be in zone c")
		joinCluster(c.Cluster, 6, 1)
		c.awaitCopies(5, 3)
		require.NoError(t, c.setReplicas(5))
		c.awaitCopies(5, 5)
		c.destroy(3, 4, 5)
		c.awaitCopies(3, 3)
		c.requireMessages()
	})
}

func TestBootstrapNeedsTheSameNumberOfReplicas(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := nodetest.Launch(t, 5, func(o *node.Options) { o.Replicas = min(int(o.ID)*3, 5) })
		awaitReadyzReason(m, 2, "cluster.replicas is 5 here and 3 on node 1")
		m.Restart(1, fiveReplicas)
		m.AwaitReady()
		fillCluster(m).awaitCopies(5, 5)
	})
}

func TestSitesHaveTheirOwnNumberOfReplicas(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		small, large := fillCluster(nodetest.StartSite(t, 1, 3)), &filledCluster{}
		large.Cluster, large.queues = nodetest.StartSite(t, 2, 5), small.queues
		nodetest.LinkSites(t, small.Node(1), large.Node(1))
		require.NoError(t, large.setReplicas(5), "at the site that does not own the metadata")
		large.awaitCopies(5, 5)
		large.Node(1).MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, small.Node(1))
		large.destroy(4, 5)
		large.requireMessages()
		require.Equal(t, 3, small.Node(1).Meta.Table().ReplicationFactor())
		require.Equal(t, 5, large.Node(1).Meta.Table().ReplicationFactor())
	})
}

// recoverTogether copies the directories of stopped nodes to one machine, recovers them there, and copies them back.
func recoverTogether(t *testing.T, m *nodetest.Cluster, ids ...api.NodeID) {
	require.NoError(t, tryRecoverTogether(t, m, ids...))
}

func tryRecoverTogether(t *testing.T, m *nodetest.Cluster, ids ...api.NodeID) error {
	return tryRecoverWith(t, m, recovery.Request{}, ids...)
}

// tryRecoverWith brings the directories of stopped nodes to one machine, recovers them, and puts them back.
func tryRecoverWith(t *testing.T, m *nodetest.Cluster, request recovery.Request, ids ...api.NodeID) error {
	shared := nodetest.New(t).Machine(1).Disk.Mount()
	request.Dial = nodetest.Dial
	request.Proof = nodetest.Proof(t)
	for _, id := range ids {
		request.Dirs = append(request.Dirs, fmt.Sprint("copy", id))
		copyDisk(t, m.Machine(id).Disk.Mount(), nodetest.DataDir, shared, fmt.Sprint("copy", id))
	}
	plan, err := recovery.Survey(shared, request)
	require.NoError(t, err)
	if err := plan.Apply(); err != nil {
		return err
	}
	m.EmptyDisks(ids...)
	for i, id := range ids {
		copyDisk(t, shared, request.Dirs[i], m.Machine(id).Disk.Mount(), nodetest.DataDir)
	}
	return nil
}

func TestBothSurvivorsOfFiveServeBeforeAnyCopy(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := fillCluster(nodetest.Start(t, 5, fiveReplicas))
		c.AwaitReplicated()
		c.destroy(3, 4, 5)
		c.StopTogether(1, 2)
		recoverTogether(t, c.Cluster, 1, 2)
		began := time.Now()
		c.restart(1, 2)
		c.AwaitReady()
		c.queues["new"] = fillQueue(c.Cluster, c.Node(2), "new")
		require.Less(t, time.Since(began), 5*time.Second)
		c.requireMessages()
	})
}

func TestRecoveredSetsOfFiveNodesGetAllReplicasBack(t *testing.T) {
	for name, row := range map[string]struct{ replicas, survivors int }{
		"set 0 keeps its majority":      {3, 3},
		"two of five replicas are left": {5, 2},
		"one is left":                   {5, 1},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				c := fillCluster(nodetest.Start(t, 5, balancing))
				require.NoError(t, c.setReplicas(row.replicas)) // so that the snapshots have outdated voters
				c.awaitCopies(5, row.replicas)
				left, lost := c.IDs()[:row.survivors], c.IDs()[row.survivors:]
				c.AwaitReplicated()
				c.destroy(lost...)
				c.StopTogether(left...)
				recoverTogether(t, c.Cluster, left...)
				c.restart(left...)
				c.AwaitReady()
				c.restart(lost...)
				c.awaitCopies(5, row.replicas)
				c.requireMessages()
			})
		})
	}
}

// A snapshot that Raft rejects costs a timeout of 5 s, in each of the six sets.
func TestSecondSurvivorRejoinsWithItsFirstSnapshot(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := fillCluster(nodetest.Start(t, 5, fiveReplicas, balancing))
		c.AwaitReplicated()
		c.destroy(3, 4, 5)
		c.StopTogether(1, 2)
		recoverTogether(t, c.Cluster, 1, 2)
		var log downloadCounter
		for _, id := range []api.NodeID{1, 2} {
			c.Restart(id, func(o *node.Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		}
		c.AwaitReady()
		c.restart(3, 4, 5)
		c.awaitCopies(5, 5)
		require.EqualValues(t, len(c.Node(1).Meta.Table().Sets()), log.Load())
	})
}

// downloadCounter is a log that counts the downloads of snapshots.
type downloadCounter struct{ atomic.Int64 }

func (c *downloadCounter) Write(line []byte) (int, error) {
	c.Add(int64(bytes.Count(line, []byte(`msg="fetching a snapshot"`))))
	return len(line), nil
}

func TestRestoredClusterGrowsBackToFiveReplicas(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, place := fillCluster(nodetest.Start(t, 5, fiveReplicas)), backup.Dir(t.TempDir())
		_, err := backup.Create(c.Context(), fixture.BackupSource(c.Node(1), func() {}), place, backup.Options{})
		require.NoError(t, err)
		c.destroy(c.IDs()...)
		require.Zero(t, restoreOn(c.Cluster, 1, place).Missing)
		unset := func(o *node.Options) { o.Replicas = 0 }
		c.StartNode(1, []api.NodeID{1}, balancing, unset)
		c.AwaitReady()
		for id := api.NodeID(6); id <= 9; id++ {
			joinCluster(c.Cluster, id, 1, balancing, unset)
			if id == 7 {
				c.awaitCopies(3, 3)
			}
		}
		c.awaitCopies(5, 5)
		c.destroy(6, 7)
		c.awaitCopies(3, 3)
		c.requireMessages()
	})
}
