//go:build linux && faults

package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/goal"
)

// smallDisk is a disk size whose soft and hard free-space thresholds are 6.4 MiB and 3.2 MiB.
const smallDisk = 128 << 20

// smallThresholds continues the section "storage", and gives a larger disk the thresholds of smallDisk.
var smallThresholds = fmt.Sprintf("  soft_free_bytes: %d\n", smallDisk/20)

// The disks of a majority of nodes fill up. Sends are rejected with a specific error code, while receives and deletes keep working.
// With no space left at all, deletes still work and a new leader can be elected. When space is free again, the cluster resumes by
// itself.
func TestFullDisks(t *testing.T) {
	for _, where := range []string{"two nodes", "all nodes"} {
		t.Run(where, func(t *testing.T) {
			var resumed []time.Duration
			s := newScene(t, DiskOptions{Size: smallDisk}, smallFiles)
			for range cluster.Size(t, "CMQ_FULL_DISKS", 1) {
				resumed = append(resumed, s.fillDisks(map[string][]int{
					"two nodes": {s.Leader(s.set).ID - 1, s.Leader(s.set).ID % 3}, "all nodes": {0, 1, 2},
				}[where]))
			}
			got := s.drain()
			t.Logf("disks of %s full %d times: sends refused (%d in all), receives and deletes went on; sends resumed after %v at most; %d confirmed, 0 lost; %d deleted, 0 returned",
				where, len(resumed), got.Refused, slices.Max(resumed).Round(10*time.Millisecond), got.Confirmed, got.Deleted)
		})
	}
}

// The disk of one node fills up, first past the soft threshold and then completely. No request is rejected for that reason: the
// other nodes keep serving, and one of them leads. When space is free again, the node catches up by itself.
func TestOneFullDisk(t *testing.T) {
	for _, where := range []string{"the leader", "a follower"} {
		t.Run(where, func(t *testing.T) {
			const lasts = 5 * time.Second
			rounds := cluster.Size(t, "CMQ_FULL_DISKS", 1)
			config := smallFiles + smallThresholds
			s := newScene(t, DiskOptions{Size: diskFor(time.Duration(rounds) * 2 * lasts)}, config)
			ctx, cancel := context.WithCancel(t.Context())
			g, wait := s.watchGaps(ctx, t)
			for range rounds {
				i := map[string]int{"the leader": s.Leader(s.set).ID - 1, "a follower": s.Leader(s.set).ID % 3}[where]
				var free []func()
				for _, leave := range []int64{5 << 20, 0} {
					free = append(free, s.disks[i].Fill(leave))
					s.notRefused(lasts)
					s.receive(100)
					require.NoError(t, s.ledByOther(s.Nodes[i]))
				}
				for _, f := range free {
					f()
				}
				catchesUp(t, s.Cluster, s.set, s.Nodes[i])
				s.requireRunning()
			}
			longest := g.take()
			goal.AtMost(t, "longest time between two confirmed sends", longest, 2*time.Second)
			cancel()
			wait()
			got := s.drain()
			t.Logf("disk of %s full: no request was refused; longest time without a confirmed send %v; %d confirmed, 0 lost", where, longest.Round(10*time.Millisecond), got.Confirmed)
		})
	}
}

// notRefused sends for the given time, and until some sends are acknowledged. No send may be rejected because of a full disk.
func (s *scene) notRefused(lasts time.Duration) {
	s.t.Helper()
	confirmed := 0
	for start := time.Now(); time.Since(start) < lasts || confirmed < 20; {
		require.Less(s.t, time.Since(start), lasts+time.Minute, "%d sends were confirmed", confirmed)
		err := s.send(s.t.Context())
		require.NotErrorIs(s.t, err, client.ErrDiskFull)
		if err == nil {
			confirmed++
		}
	}
}

// catchesUp waits until the node has applied what the leader has now.
func catchesUp(t *testing.T, c *cluster.Cluster, set uint64, n *cluster.Node) {
	t.Helper()
	applied := func(n *cluster.Node) float64 {
		m, err := n.Metrics()
		require.NoError(t, err)
		return m.Of("cmq_set_applied_index", set)
	}
	want := applied(c.Leader(set))
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		if have := applied(n); have < want {
			return fmt.Errorf("node %d has applied %v entries of %v", n.ID, have, want)
		}
		return nil
	}))
}

// fillDisks fills the disks of these nodes, first past the soft threshold and then completely. It frees the space again, and returns
// the time until a send was acknowledged.
func (s *scene) fillDisks(nodes []int) time.Duration {
	s.t.Helper()
	moreConfirms(s.t, s.l, 50)
	var free []func()
	fill := func(leave int64) {
		for _, i := range nodes {
			if s.disks[i].Free() > leave {
				free = append(free, s.disks[i].Fill(leave))
			}
		}
	}
	fill(5 << 20) // enough for the receives, and for writes before the node checks its free space
	s.refused()
	s.receive(300)
	locked := s.lock(200)
	fill(0)
	s.refused()
	for len(locked) > 0 { // deletes must always succeed
		n := min(len(locked), 10)
		require.NoError(s.t, cluster.Eventually(30*time.Second, func() error { return s.l.Delete(s.t.Context(), s.queue, locked[:n]) }))
		locked = locked[n:]
	}
	old := s.Leader(s.set)
	s.Freeze(old)
	require.NoError(s.t, cluster.Eventually(30*time.Second, func() error { return s.ledByOther(old) }), "nobody else was elected")
	s.Signal(old, unix.SIGCONT)
	s.refused()
	for _, f := range free {
		f()
	}
	took := s.resumed()
	s.requireRunning()
	return took
}

// Other files fill all disks to the last byte. Deletes must still work, and the nodes must reclaim the space of the deleted
// messages, although that itself needs space for a snapshot and for the next log segments.
func TestFullDisksAreFreedByDeletes(t *testing.T) {
	o := DiskOptions{Size: smallDisk}
	t.Run("small segments", func(t *testing.T) { freeFullDisks(t, newScene(t, o, smallFiles)) })
	t.Run("default segments", func(t *testing.T) { freeFullDisks(t, newScene(t, o, "")) })
}

// XFS frees the space of a removed file later than ext4 does, and keeps other reserves.
func TestFullDisksWithXFS(t *testing.T) {
	onXFS := func(t *testing.T) *scene { return newScene(t, DiskOptions{XFS: true}, smallFiles+smallThresholds) }
	t.Run("all disks fill", func(t *testing.T) {
		s := onXFS(t)
		s.fillDisks([]int{0, 1, 2})
		s.drain()
	})
	t.Run("deletes free them", func(t *testing.T) { freeFullDisks(t, onXFS(t)) })
	t.Run("a node starts", func(t *testing.T) { startOnAFullDisk(t, onXFS(t)) })
	t.Run("space is freed before sends are refused", func(t *testing.T) { refillNearlyFullDisks(t, onXFS(t)) })
}

func freeFullDisks(t *testing.T, s *scene) {
	s.load.StopSending()
	backlog(t.Context(), t, s.l, s.queue, "more", 6000)
	locked := s.lock(5000)
	var free []func()
	for _, d := range s.disks {
		free = append(free, d.Fill(0))
	}
	before := s.disks[0].Free()
	for len(locked) > 0 {
		n, tried := min(len(locked), 10), false
		require.NoError(t, cluster.Eventually(30*time.Second, func() error {
			err := s.l.Delete(t.Context(), s.queue, locked[:n])
			if tried && errors.Is(err, client.ErrHandleInvalid) {
				return nil // the previous attempt got no response, but was carried out
			}
			tried = true
			return err
		}), "%d to go", len(locked))
		locked = locked[n:]
	}
	for i, d := range s.disks {
		require.NoError(t, cluster.Eventually(time.Minute, func() error {
			if now := d.Free(); now < before+3<<20 {
				return fmt.Errorf("%d bytes are free on the disk of node %d after the deletes, and were %d before", now, i+1, before)
			}
			return nil
		}))
	}
	s.requireRunning()
	for _, f := range free {
		f()
	}
	s.resumed()
	s.drain()
}

// refillNearlyFullDisks consumes a backlog that leaves little room on the disks. Its space must be free again long
// before the usual time for a snapshot, although the disks were never full. A second backlog then fits.
func refillNearlyFullDisks(t *testing.T, s *scene) {
	const messages, room = 20_000, 6 << 20
	s.load.StopSending()
	backlog(t.Context(), t, s.l, s.queue, "first", messages)
	for _, d := range s.disks {
		d.Fill(smallDisk/20 + room)
	}
	s.drain()
	cluster.Elapse(6 * time.Second) // the time for three snapshots
	for i := 0; i < messages/2; i += client.MaxBatch {
		keys := make([]string, client.MaxBatch)
		for k := range keys {
			keys[k] = fmt.Sprint("second-", i+k)
		}
		require.NotErrorIs(t, s.l.Send(t.Context(), s.queue, keys, 1024), client.ErrDiskFull, "after %d messages", i)
	}
	s.drain()
}

// One disk is smaller than the others, and the stored messages no longer fit on it. The other nodes continue without that node. When
// the queue is empty again, the node must free its own space, using the data that it gets from the others.
func TestSmallerDisk(t *testing.T) {
	s := newScene(t, DiskOptions{Size: smallDisk}, smallFiles)
	i := s.Leader(s.set).ID % 3
	free := s.disks[i].Fill(12 << 20)
	backlog(t.Context(), t, s.l, s.queue, "more", 20_000)
	require.NoError(t, cluster.Eventually(10*time.Second, func() error { return s.full(i, true) }))
	got := s.drain()
	start := time.Now()
	require.NoError(t, cluster.Eventually(time.Minute, func() error { return s.full(i, false) }), "%d bytes are free", s.disks[i].Free())
	took := time.Since(start)
	catchesUp(t, s.Cluster, s.set, s.Nodes[i])
	s.requireRunning()
	free()
	t.Logf("more was stored than one disk holds: it had room %v after the queue was empty; %d confirmed, 0 lost", took.Round(100*time.Millisecond), got.Confirmed)
}

// full returns an error unless the node's report of a full disk equals want.
func (s *scene) full(i int, want bool) error {
	m, err := s.Nodes[i].Metrics()
	if have := m.Sum("cmq_disk_full"); err == nil && (have != 0) != want {
		err = fmt.Errorf("the disk of node %d is full by %v", i+1, have)
	}
	return err
}

// A node is killed and restarted while its disk is full, either past the thresholds or to the last byte. It must start, so that it
// can receive the entries that free space. The other nodes keep serving.
func TestStartOnAFullDisk(t *testing.T) {
	startOnAFullDisk(t, newScene(t, DiskOptions{Size: smallDisk}, smallFiles))
}

func startOnAFullDisk(t *testing.T, s *scene) {
	i := s.Leader(s.set).ID % 3
	for _, leave := range []int64{5 << 20, 0} {
		free := s.disks[i].Fill(leave)
		moreConfirms(t, s.l, 500)
		for range 3 {
			s.Kill(s.Nodes[i])
			s.Start(s.Nodes[i])
			require.NoError(t, cluster.Eventually(30*time.Second, func() error {
				_, err := s.Nodes[i].Metrics()
				return err
			}))
			s.notRefused(time.Second)
		}
		free()
		catchesUp(t, s.Cluster, s.set, s.Nodes[i])
		awaitHealthy(t, s.Cluster, s.Nodes[i])
	}
	s.drain()
}
