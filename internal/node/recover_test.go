package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/cluster/membership"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/health"
	"github.com/opencmq/cmq/internal/ops/recovery"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/route/search"
)

// awaitReadyzReason waits until the node's /readyz reports this reason.
func (m *memCluster) awaitReadyzReason(id api.NodeID, why string) {
	m.t.Helper()
	require.Eventually(m.t, func() bool {
		return slices.ContainsFunc(m.nodes[id].readyChecks(), func(c health.Check) bool { return c.Err != nil && strings.Contains(c.Err.Error(), why) })
	}, inMemoryTimeout, time.Millisecond, "node %d does not say %q", id, why)
}

// awaitCopied waits until a node has copied another node's data for all sets.
func (m *memCluster) awaitCopied(id, from api.NodeID) {
	m.t.Helper()
	require.Eventually(m.t, func() bool {
		return !slices.ContainsFunc(m.nodes[from].sets.All(), func(h *hosting.Replica) bool {
			own := m.nodes[id].sets.Get(h.ID)
			return own == nil || own.Host.Status().Last < h.Host.Status().Last
		})
	}, inMemoryTimeout, time.Millisecond, "node %d does not copy everything", id)
}

func (m *memCluster) survey(id api.NodeID) (*recovery.Plan, error) {
	return recovery.Survey(m.disks[id].Mount(), recovery.Request{Dirs: []string{"data"}, Dial: m.net.Dial})
}

// recover runs the recovery on the disk of a stopped node, so that it can serve without the other nodes.
func (m *memCluster) recover(id api.NodeID) *recovery.Plan {
	m.t.Helper()
	p, err := m.survey(id)
	require.NoError(m.t, err)
	for _, s := range p.Sets {
		require.Equal(m.t, recovery.Inherited, s.Outcome)
		require.Empty(m.t, s.Successor.Problems)
	}
	require.NoError(m.t, p.Apply())
	return p
}

// TestTwoEmptiedDisksOfThree checks that, in any start order, the last copy is neither overwritten nor ignored by a new cluster. All
// nodes report that they wait for an operator. After one command all data is available again, and the emptied nodes rejoin without
// changes.
func TestTwoEmptiedDisksOfThree(t *testing.T) {
	t.Parallel()
	for _, order := range [][]api.NodeID{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {2, 3, 1}, {3, 1, 2}, {3, 2, 1}} {
		t.Run(fmt.Sprint("all were stopped, node 3 has its disk ", order), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				twoEmptied(t, order, 3, false)
			})
		})
		t.Run(fmt.Sprint("the last one runs on ", order), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				twoEmptied(t, order, order[2], true)
			})
		})
	}
}

func twoEmptied(t *testing.T, order []api.NodeID, survivor api.NodeID, running bool) {
	m, three := newMemCluster(t), []api.NodeID{1, 2, 3}
	for _, id := range three {
		m.start(id, three, nil)
	}
	m.ready()
	bodies := m.send(m.nodes[1], "orders")
	m.awaitReplicated()
	cluster := m.nodes[1].identity.Load().ID
	emptied := slices.DeleteFunc(slices.Clone(three), func(id api.NodeID) bool { return id == survivor })
	m.stop(emptied...)
	if !running {
		m.stop(survivor)
	}
	m.replaceDisks(emptied...)
	for _, id := range order {
		if m.nodes[id] == nil {
			m.start(id, three, nil)
		}
		if m.nodes[survivor] == nil {
			m.awaitReadyzReason(id, "not answered")
		}
	}
	for _, id := range emptied {
		m.awaitCopied(id, survivor)
		m.awaitReadyzReason(id, "in repair")
		require.Equal(t, cluster, m.nodes[id].identity.Load().ID)
	}
	m.awaitReadyzReason(survivor, "no leader is known")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := m.nodes[emptied[0]].calls().Send(ctx, "1", "orders", [][]byte{[]byte("nobody can confirm this")}, 0)
	require.Error(t, err)

	m.stop(survivor)
	p := m.recover(survivor)
	m.start(survivor, three, nil)
	m.ready()
	for _, id := range emptied {
		require.Equal(t, p.NewID, m.nodes[id].identity.Load().ID)
		for _, h := range m.nodes[id].sets.All() {
			require.Greater(t, h.Host.Status().Last, uint64(set.IndexIncrement), "it was filled by the recovered set")
		}
	}
	require.Equal(t, bodies, m.receive(m.nodes[emptied[0]], "orders", len(bodies)))
	m.send(m.nodes[emptied[1]], "more")
}

// TestLostNodeWithItsOldDiskGivesAdvice also checks that the node brings no old data back into the cluster.
func TestLostNodeWithItsOldDiskGivesAdvice(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, two := newMemCluster(t), []api.NodeID{1, 2}
		for _, id := range two {
			m.start(id, two, nil)
		}
		m.ready()
		m.stop(1, 2)
		m.recover(2)
		for _, id := range two {
			m.start(id, two, nil)
		}
		m.awaitReadyzReason(1, membership.AdviceHasOldData)
		require.NoError(t, m.nodes[2].Ready(m.timeout()))
		m.stop(1)
		_, err := m.survey(1)
		require.ErrorContains(t, err, "the cluster was already recovered without data, and its node 2 is running at node2:7672")
	})
}

// TestOnlySurvivorServes checks that the node keeps serving, although the metadata still lists the lost nodes.
func TestOnlySurvivorServes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, three := newMemCluster(t), []api.NodeID{1, 2, 3}
		for _, id := range three {
			m.start(id, three, keepAudit)
		}
		m.ready()
		bodies := m.send(m.nodes[1], "orders")
		m.awaitReplicated()
		m.stop(three...)
		m.recover(2)
		m.start(2, three, keepAudit)
		for n, start := m.nodes[2], time.Now(); time.Since(start) < 2*search.UnreachableAfter; n.pause(nil, time.Millisecond) {
			require.False(t, n.contact.RejectsClients())
		}
		m.ready()
		require.Equal(t, bodies, m.receive(m.nodes[2], "orders", len(bodies)))
		requireAuditedOnce(t, m.nodes[2], "RecoverCluster")
	})
}

func keepAudit(o *Options) { o.KeepAudit = time.Hour }

// requireAuditedOnce waits until the node has moved the offline actions of its directory to the audit log, and checks that the action is there.
func requireAuditedOnce(t *testing.T, n *Node, action string) {
	require.Eventually(t, func() bool { return len(n.identity.Load().Unaudited) == 0 }, time.Minute, 100*time.Millisecond)
	lines, err := auditLines(timeout(t), n)
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(slices.Concat(lines...)), `"action":"`+action+`"`))
}

// TestTwoOfFiveAreLeftOnTwoMachines has sets that keep their majority, sets that survive on only one of the two nodes, and one lost
// set. Both recoveries must give the cluster the same ID, and serve the remaining data.
func TestTwoOfFiveAreLeftOnTwoMachines(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, five := newMemCluster(t), []api.NodeID{1, 2, 3, 4, 5}
		for _, id := range five {
			m.start(id, five, nil)
		}
		m.ready()
		queues, lost := map[string][]string{}, 0
		for i := range 10 { // in all sets
			name := fmt.Sprint("q", i)
			queues[name] = m.send(m.nodes[1], name)
		}
		m.awaitReplicated()
		m.stop(five...)
		var plans []*recovery.Plan
		for _, id := range []api.NodeID{1, 2} {
			p, err := recovery.Survey(m.disks[id].Mount(), recovery.Request{Dirs: []string{"data"}, Elsewhere: []api.NodeID{3 - id}, Dial: m.net.Dial})
			require.NoError(t, err)
			require.NoError(t, p.Apply())
			plans = append(plans, p)
		}
		require.Equal(t, plans[0].NewID, plans[1].NewID)
		for _, s := range plans[0].Sets {
			if s.Outcome == recovery.Lost {
				lost += len(s.Queues)
				for _, name := range s.Queues {
					delete(queues, name)
				}
			}
		}
		require.Positive(t, lost)
		require.Len(t, queues, 10-lost)
		m.start(1, five, nil)
		m.start(2, five, nil)
		m.ready()
		for name, bodies := range queues {
			require.Equal(t, bodies, m.receive(m.nodes[1], name, len(bodies)), name)
		}
	})
}

// TestHealthyClusterIsNotRecovered checks that recovery refuses a stopped node of a healthy cluster, because that would create a
// second cluster with the same queues.
func TestHealthyClusterIsNotRecovered(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, three := newMemCluster(t), []api.NodeID{1, 2, 3}
		for _, id := range three {
			m.start(id, three, nil)
		}
		m.ready()
		m.stop(1)
		_, err := m.survey(1)
		require.ErrorContains(t, err, "node 2 is not lost: it is running at node2:7672")
		require.ErrorContains(t, err, "node 3 is not lost")
	})
}

// TestEmptiedDiskIsNotMistakenForTheLastCopy checks that recovery refuses an emptied disk while a complete copy exists, and accepts
// it with a warning afterwards.
func TestEmptiedDiskIsNotMistakenForTheLastCopy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, three := newMemCluster(t), []api.NodeID{1, 2, 3}
		for _, id := range three {
			m.start(id, three, nil)
		}
		m.ready()
		m.stop(1, 2)
		m.replaceDisks(1, 2)
		m.start(1, three, nil)
		m.start(2, three, nil)
		m.awaitCopied(1, 3)
		m.stop(1)
		_, err := m.survey(1)
		require.ErrorContains(t, err, "node 3 is not lost")
		require.NotContains(t, err.Error(), "node 2", "it has copies only")
		m.stop(3)
		p, err := m.survey(1)
		require.NoError(t, err)
		require.Contains(t, p.Text(), "The replica on node 1 may be incomplete")
	})
}

// TestNodeWithoutDataRejoinsTheRecoveredCluster covers a node that can rejoin automatically, because it has no data that could be
// lost.
func TestNodeWithoutDataRejoinsTheRecoveredCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, two := newMemCluster(t), []api.NodeID{1, 2}
		for _, id := range two {
			m.start(id, two, nil)
		}
		m.ready()
		bodies := m.send(m.nodes[1], "orders")
		m.start(3, []api.NodeID{1, 2, 3}, func(o *Options) { o.Join = true })
		m.ready()
		m.stop(1, 2)
		m.recover(2)
		m.start(2, two, nil)
		require.Eventually(t, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := m.nodes[3].calls().Send(ctx, "1", "orders", [][]byte{[]byte("through node 3")}, 0)
			return err == nil
		}, inMemoryTimeout, time.Millisecond)
		require.Subset(t, m.receive(m.nodes[3], "orders", len(bodies)+1), bodies)
	})
}

// recoveredFromOneNode returns a three-node cluster that was recovered from node 3 after nodes 1 and 2 lost their disks. Node 3 is
// the only voter, and the other nodes have old copies.
func recoveredFromOneNode(t *testing.T) (m *memCluster, bodies []string) {
	m, three := newMemCluster(t), []api.NodeID{1, 2, 3}
	for _, id := range three {
		m.start(id, three, nil)
	}
	m.ready()
	bodies = m.send(m.nodes[1], "orders")
	m.awaitReplicated()
	m.stop(1, 2)
	m.replaceDisks(1, 2)
	m.start(1, three, nil)
	m.start(2, three, nil)
	m.awaitCopied(1, 3)
	m.awaitCopied(2, 3)
	m.stop(3)
	m.recover(3)
	m.start(3, three, nil)
	m.ready()
	return m, bodies
}

// TestNodeIsNotReadyWithoutALeaderElsewhere covers a node whose replicas are non-voting old copies, which get no messages from a
// leader.
func TestNodeIsNotReadyWithoutALeaderElsewhere(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, _ := recoveredFromOneNode(t)
		for _, id := range []api.NodeID{1, 2} {
			for _, s := range m.nodes[id].state(m.timeout()).Sets {
				require.EqualValues(t, 3, s.Leader)
			}
		}
		m.stop(3)
		m.replaceDisks(3)
		m.start(3, []api.NodeID{1, 2, 3}, nil)
		for _, id := range []api.NodeID{1, 2} {
			for _, s := range m.nodes[id].sets.All() {
				name := fmt.Sprintf("set-%d-leader", s.ID)
				require.Eventually(t, func() bool {
					return slices.ContainsFunc(m.nodes[id].readyChecks(), func(c health.Check) bool { return c.Name == name && c.Err != nil })
				}, inMemoryTimeout, time.Millisecond, "node %d takes set %d for served", id, s.ID)
			}
		}
	})
}

// recoverOld runs the recovery on the old copies on the disks of stopped nodes.
func (m *memCluster) recoverOld(id api.NodeID) (*recovery.Plan, error) {
	p, err := recovery.Survey(m.disks[id].Mount(), recovery.Request{Dirs: []string{"data"}, OldCopies: true, Dial: m.net.Dial})
	if err == nil {
		err = p.Apply()
	}
	return p, err
}

// TestOldCopiesAreNotMistakenForTheLatest covers copies that the set has continued without. If two machines each took theirs for the
// latest, both would lead every set.
func TestOldCopiesAreNotMistakenForTheLatest(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, bodies := recoveredFromOneNode(t)
		three := []api.NodeID{1, 2, 3}
		require.Equal(t, bodies, m.receive(m.nodes[3], "orders", len(bodies)))
		m.stop(three...)
		m.replaceDisks(3)
		for _, id := range []api.NodeID{1, 2} {
			p, err := recovery.Survey(m.disks[id].Mount(), recovery.Request{Dirs: []string{"data"}, Elsewhere: []api.NodeID{3 - id}, Dial: m.net.Dial})
			require.NoError(t, err)
			require.ErrorContains(t, p.Apply(), "had its only current replica on node 3")
			require.Contains(t, p.Text(), "messages deleted after that time are delivered again")
			_, err = recovery.Survey(m.disks[id].Mount(), recovery.Request{Dirs: []string{"data"}, Elsewhere: []api.NodeID{3 - id}, OldCopies: true, Dial: m.net.Dial})
			require.ErrorContains(t, err, "--old-copies cannot be combined with --survivors")
		}
		second := m.disks[2].Fork(rand.New(rand.NewPCG(2, 2)))
		one, err := m.recoverOld(1)
		require.NoError(t, err)
		two, err := m.recoverOld(2)
		require.NoError(t, err)
		require.NotEqual(t, one.NewID, two.NewID, "they never take each other for the same cluster")

		m.disks[2] = second
		for _, id := range three {
			m.start(id, three, nil)
		}
		m.awaitReadyzReason(2, membership.AdviceHasOldData)
		m.stop(2)
		m.replaceDisks(2)
		m.start(2, three, nil)
		m.ready()
		require.Equal(t, bodies, m.receive(m.nodes[2], "orders", len(bodies)))
	})
}

// TestBackupsOfTwoNodesGiveThreeCopies tests the procedure in the manual's page on backups: two nodes are stopped and copied one
// after the other, and then every disk is lost.
func TestBackupsOfTwoNodesGiveThreeCopies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, three := newMemCluster(t), []api.NodeID{1, 2, 3}
		for _, id := range three {
			m.start(id, three, nil)
		}
		m.ready()
		bodies := m.send(m.nodes[1], "orders")
		backups := map[api.NodeID]*vfs.Disk{}
		for _, id := range three[:2] {
			m.stop(id)
			backups[id] = m.disks[id].Fork(rand.New(rand.NewPCG(uint64(id), 2)))
			m.start(id, three, nil)
			m.ready()
			m.send(m.nodes[3], fmt.Sprint("after", id))
		}
		m.stop(three...)
		m.replaceDisks(3)
		m.disks[1], m.disks[2] = backups[1], backups[2]
		for _, id := range three {
			m.start(id, three, nil)
		}
		m.ready()
		m.awaitReplicated()
		m.stop(1) // the refilled node counts toward the majority
		require.Equal(t, bodies, m.receive(m.nodes[3], "orders", len(bodies)))
		m.send(m.nodes[3], "more")
	})
}

// copyDisk copies a directory to another disk.
func copyDisk(t *testing.T, from vfs.FS, dir string, to vfs.FS, as string) {
	t.Helper()
	require.NoError(t, to.MkdirAll(as, 0o700))
	names, err := from.ReadDir(dir)
	require.NoError(t, err)
	for _, name := range names {
		source, target := dir+"/"+name, as+"/"+name
		info, err := from.Stat(source)
		require.NoError(t, err)
		if info.Dir {
			copyDisk(t, from, source, to, target)
			continue
		}
		data, err := vfs.ReadFile(from, source)
		require.NoError(t, err)
		require.NoError(t, vfs.WriteFile(to, target, data))
	}
}

// TestOldCopiesOfSeveralNodes puts the copies on one machine, and each set restarts from its newest copy. A node that does not get
// set 0 must still find it.
func TestOldCopiesOfSeveralNodes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, bodies := recoveredFromOneNode(t)
		three := []api.NodeID{1, 2, 3}
		m.stop(three...)
		m.replaceDisks(3)
		both := vfs.NewDisk(rand.New(rand.NewPCG(1, 2)))
		for _, id := range []api.NodeID{1, 2} {
			copyDisk(t, m.disks[id].Mount(), "data", both.Mount(), fmt.Sprint("node", id))
		}
		p, err := recovery.Survey(both.Mount(), recovery.Request{Dirs: []string{"node1", "node2"}, OldCopies: true, Dial: m.net.Dial})
		require.NoError(t, err)
		require.NoError(t, p.Apply())
		m.disks[1], m.disks[2] = both, both
		for _, id := range three {
			m.start(id, three, func(o *Options) {
				if id != 3 {
					o.DataDir = fmt.Sprint("node", id)
				}
			})
		}
		m.ready()
		require.Equal(t, bodies, m.receive(m.nodes[2], "orders", len(bodies)))
	})
}

// TestThreeCopiesAgain checks that the nodes with old copies become voters again after a recovery, so that the node with the last
// copy can be stopped.
func TestThreeCopiesAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, bodies := recoveredFromOneNode(t)
		last := m.nodes[3]
		for _, s := range last.meta.Table().Sets() {
			require.Equal(t, []api.NodeID{3}, s.Replicas)
			require.NoError(t, last.meta.SetReplicas(m.timeout(), &meta.SetReplicas{Set: s.ID, Expected: s.Replicas, Wanted: []api.NodeID{3, 1, 2}}))
		}
		m.awaitPlacement(last, map[api.NodeID]int{1: 4, 2: 4, 3: 4})
		m.awaitReplicated()
		m.stop(3)
		m.ready()
		require.Equal(t, bodies, m.receive(m.nodes[1], "orders", len(bodies)))
	})
}
