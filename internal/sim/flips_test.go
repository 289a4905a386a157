package sim

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/test/support/tier"
)

// stoppedCluster is a stopped cluster of three nodes: its disks, which have files of every kind, and the messages in its queue.
type stoppedCluster struct {
	cfg   Config
	disks []*vfs.Disk
	want  map[api.MsgID]string
	floor uint64 // from this index on, every replica still has the entries in its log
}

// idleWorld returns a world with small sizes and without faults or load. Only the test's own clients act in it.
func idleWorld(cfg Config) *world {
	w := newWorld(cfg)
	w.knobs = knobs{
		sets: 1, diskLatency: 50 * time.Microsecond, snapshotBytes: 4 << 10, segmentSize: 4 << 10, cacheBytes: 1, tailBytes: 1,
		maxBody: 64, thinkTime: 50 * time.Millisecond,
	}
	w.oracle = newOracle(w)
	w.addQueue("plain", 1).hasProducers = false
	w.phase = settling
	w.limit = 1 << 60
	return w
}

// runUntil runs events until done returns true, and fails the test after the time limit.
func (w *world) runUntil(t *testing.T, limit time.Duration, what string, done func() bool) {
	t.Helper()
	for end := w.now + limit; !done(); {
		it, ok := w.eventQueue.pop()
		require.True(t, ok, "nothing happens any more, but not %s", what)
		w.now = it.at
		it.run()
		require.Empty(t, w.violations)
		require.Less(t, w.now, end, "not %s: %s", what, w.describeBlockers())
	}
}

// mustCall retries a request until it succeeds.
func (w *world) mustCall(t *testing.T, a *actor, req api.Request) (reply *api.Reply) {
	t.Helper()
	for reply == nil {
		over := false
		a.call(1, req, 3*time.Second, func(ans answer) {
			over = true
			if ans.outcome == check.OK {
				reply = ans.reply
			}
		})
		w.runUntil(t, time.Minute, "an answer", func() bool { return over })
	}
	return reply
}

// newStoppedCluster sends, delays, receives and deletes messages, so that the replicas have snapshots, reference files, and archived
// and compacted segments. It then stops the nodes.
func newStoppedCluster(t *testing.T) *stoppedCluster {
	s := &stoppedCluster{cfg: Config{Seed: 4, Faults: []string{}}, want: map[api.MsgID]string{}}
	defer replaceCryptoRand(s.cfg.Seed)()
	w := idleWorld(s.cfg)
	for _, n := range w.nodes {
		n.start()
	}
	a := w.newActor(w.queues[0], 0)
	shard := w.queues[0].shard
	w.mustCall(t, a, api.Request{Shard: shard, Call: &api.OpenShard{Attributes: defaultAttributes(), Version: 1}})
	for i := range 150 {
		body := fmt.Sprintf("message %d, of which there is no other", i)
		send := &api.Send{Bodies: [][]byte{[]byte(body)}}
		if i%10 == 9 {
			send.Delay = time.Duration(6000+i) * time.Millisecond
		}
		s.want[w.mustCall(t, a, api.Request{Shard: shard, Call: send}).IDs[0]] = body
	}
	var handles []api.Handle
	for i := range 4 {
		for j, m := range w.mustCall(t, a, api.Request{Shard: shard, Call: &api.Receive{Max: 16, Lock: time.Second}}).Messages {
			if (i+j)%3 > 0 {
				handles = append(handles, m.Handle)
				delete(s.want, m.ID)
			}
		}
	}
	w.mustCall(t, a, api.Request{Shard: shard, Call: &api.Delete{Handles: handles}})
	end := w.now + 3*time.Second // time to take snapshots, and to archive and compact segments
	w.runUntil(t, time.Minute, "at rest", func() bool { return w.now > end && w.oracle.caughtUp() })
	kinds := map[string]bool{}
	for _, n := range w.nodes {
		s.floor = max(s.floor, n.replica(1).st.Log().FirstIndex())
		n.kill(vfs.LoseAll, "the scene is set")
		s.disks = append(s.disks, n.disk)
		for _, name := range n.files(func(string) bool { return true }) {
			kinds[path.Ext(name)] = true
		}
	}
	for _, kind := range []string{".seg", ".arc", ".image", ".chunk", "" /* MANIFEST, hardstate */} {
		require.True(t, kinds[kind], "no file of kind %q: %v", kind, s.disks[0].Files())
	}
	return s
}

// withDamage returns a world with damaged copies of the cluster's disks. The function damage returns the messages that it has
// destroyed on every replica. The nodes are not started.
func (s *stoppedCluster) withDamage(damage func(disks []*vfs.Disk) []api.MsgID) *world {
	w := idleWorld(s.cfg)
	w.oracle.sets[1].level = api.FloorLevel // the raise may be in a snapshot
	var disks []*vfs.Disk
	for _, d := range s.disks {
		disks = append(disks, d.Fork(rand.New(rand.NewPCG(1, 1))))
	}
	for _, id := range damage(disks) {
		w.lost[store.Ref{Index: id.Index(), Slot: id.Slot()}] = true
	}
	for i, n := range w.nodes {
		n.disk = disks[i]
		n.damage = &nodeDamage{since: w.now}
	}
	return w
}

// repairAndDrain starts the nodes on damaged disks, waits until they are repaired, and drains the queue. The function damage returns
// the messages that it has destroyed on every replica.
func (s *stoppedCluster) repairAndDrain(t *testing.T, damage func(disks []*vfs.Disk) []api.MsgID) (got map[api.MsgID]string, w *world) {
	t.Helper()
	defer replaceCryptoRand(s.cfg.Seed)()
	w = s.withDamage(damage)
	for _, n := range w.nodes {
		n.start()
	}
	w.awaitRepair(t)
	got = w.drainQueue(t)
	w.requireConverged(t)
	return got, w
}

// awaitRepair waits until every replica has scrubbed all its files and has no damage left.
func (w *world) awaitRepair(t *testing.T) {
	t.Helper()
	next := time.Duration(0)
	w.runUntil(t, time.Minute, "whole", func() bool {
		if w.now < next {
			return false
		}
		next = w.now + time.Second
		return w.repairedAndScrubbed()
	})
}

// drainQueue receives and deletes all messages of the queue, and returns their bodies.
func (w *world) drainQueue(t *testing.T) (got map[api.MsgID]string) {
	t.Helper()
	a := w.newActor(w.queues[0], 0)
	shard := w.queues[0].shard
	got = map[api.MsgID]string{}
	for {
		r := w.mustCall(t, a, api.Request{Shard: shard, Call: &api.Receive{Max: 16, Lock: 30 * time.Second, Wait: 500 * time.Millisecond}})
		if len(r.Messages) == 0 {
			status := w.mustCall(t, a, api.Request{Shard: shard, Call: &api.Status{}})
			if c := status.Status; c.Active+c.Inactive+c.Delayed == 0 {
				return got
			}
			continue
		}
		var handles []api.Handle
		for _, m := range r.Messages {
			require.NotContains(t, got, m.ID)
			got[m.ID] = string(m.Body)
			handles = append(handles, m.Handle)
		}
		w.mustCall(t, a, api.Request{Shard: shard, Call: &api.Delete{Handles: handles}})
	}
}

// requireConverged waits until the replicas have caught up. It requires that their states are equal, and that there was no violation
// and no refused start.
func (w *world) requireConverged(t *testing.T) {
	t.Helper()
	w.runUntil(t, time.Minute, "level", w.oracle.caughtUp)
	w.oracle.checkReplicasEqual()
	require.Empty(t, w.violations)
	require.Zero(t, w.stats.hits["starts refused for damage"], "nobody had to do anything by hand")
}

// quarantined returns the number of messages that the nodes have given up as lost.
func (w *world) quarantined() (n uint64) {
	for _, x := range w.nodes {
		if x.up {
			n += x.replica(1).m.Stats().Quarantined.Load()
		}
	}
	return n
}

// repairedAndScrubbed reports whether every replica has scrubbed all its files since its start, and has no damage left.
func (w *world) repairedAndScrubbed() bool {
	for _, n := range w.nodes {
		if !n.up || len(n.replicas) == 0 || n.replica(1).r.Status(n.now()).Scrub.Passes == 0 || w.remainingDamage(n) != "" {
			return false
		}
	}
	return true
}

// exhaustive reports whether the full run is wanted (make soak NAME=exhaustive).
func exhaustive() bool {
	on, _ := strconv.ParseBool(os.Getenv("CMQ_EXHAUSTIVE"))
	return on
}

// usedLength returns the length of a file's contents without the trailing zeros, which were never written.
func usedLength(p []byte) int {
	return len(bytes.TrimRight(p, "\x00"))
}

// TestEveryFlippedByteIsRepaired flips one bit in one file of a stopped replica: in every byte in the exhaustive run, and otherwise
// in a sample of the bytes. No client gets wrong data, and the replica repairs itself. The byte is restored, or its file is
// rewritten, or the file is no longer needed because its contents are in memory until the next snapshot.
func TestEveryFlippedByteIsRepaired(t *testing.T) {
	s := newStoppedCluster(t)
	rng := rand.New(rand.NewPCG(1, 2))
	victim := 1
	d := s.disks[victim]
	names := slices.DeleteFunc(d.Files(), func(name string) bool {
		return strings.HasSuffix(name, "LOCK") || isIdentityFile(name) || isTraceFile(name)
	})
	tried := map[string]int{}
	for _, name := range names {
		p, err := vfs.ReadFile(d.Mount(), name)
		require.NoError(t, err)
		end, step := usedLength(p), 1
		if !exhaustive() {
			step = max(end/tier.Size(1, 6), 1)
		}
		for off := rng.IntN(step); off < end; off += 1 + rng.IntN(2*step-1) {
			if path.Base(name) == "hardstate" && off%4096 >= 64 {
				continue // the space between the slots is unused
			}
			bit := uint(rng.IntN(8))
			what := fmt.Sprintf("%s, bit %d of byte %d", name, bit, off)
			var w *world
			ok := t.Run("", func(t *testing.T) {
				defer func() {
					if t.Failed() {
						t.Log(what)
					}
				}()
				var got map[api.MsgID]string
				got, w = s.repairAndDrain(t, func(disks []*vfs.Disk) []api.MsgID {
					require.NoError(t, disks[victim].Flip(name, int64(off), bit))
					return nil
				})
				require.Equal(t, s.want, got)
				n := w.nodes[victim]
				now, err := vfs.ReadFile(n.disk.Mount(), name)
				noticed := n.replica(1).r.Status(n.now()).Scrub.Damaged > 0
				if err == nil && !noticed && stillDamaged(now, flipped(p, off, bit), off) {
					t.Error("it is still there, and nobody noticed")
				}
			})
			if !ok {
				t.Fatal("see above")
			}
			tried[path.Ext(name)]++
		}
	}
	t.Logf("bytes flipped, by kind of file: %v", tried)
}

// TestFlippedByteOfARunningReplicaIsRepaired repeatedly flips bits in the files of a running replica. The replica must find them
// without a restart. It reads only two things solely at its start: its votes, and the marker of a closed log, which the next batch
// overwrites.
func TestFlippedByteOfARunningReplicaIsRepaired(t *testing.T) {
	s := newStoppedCluster(t)
	lives := uint64(1)
	if exhaustive() {
		lives = 50
	}
	for life := range lives {
		s.flipRunning(t, rand.New(rand.NewPCG(life, 4)), 20)
	}
}

// flipRunning starts the cluster, and flips bits in the files of one replica, one after another.
func (s *stoppedCluster) flipRunning(t *testing.T, rng *rand.Rand, rounds int) {
	defer replaceCryptoRand(s.cfg.Seed)()
	w := s.withDamage(func([]*vfs.Disk) []api.MsgID { return nil })
	for _, n := range w.nodes {
		n.start()
	}
	w.awaitRepair(t)
	n, a := w.nodes[1], w.newActor(w.queues[0], 0)
	want := maps.Clone(s.want)
	for round := range rounds {
		names := n.files(func(name string) bool { return path.Base(name) != "hardstate" && n.disk.Size(name) > 0 })
		name := names[rng.IntN(len(names))]
		p, err := vfs.ReadFile(n.disk.Mount(), name)
		require.NoError(t, err)
		if usedLength(p) == 0 {
			continue
		}
		off, bit := rng.IntN(usedLength(p)), uint(rng.IntN(8))
		require.NoError(t, n.disk.Flip(name, int64(off), bit))
		body := fmt.Sprintf("message of round %d", round)
		want[w.mustCall(t, a, api.Request{Shard: w.queues[0].shard, Call: &api.Send{Bodies: [][]byte{[]byte(body)}}}).IDs[0]] = body
		w.runUntil(t, 2*time.Minute, fmt.Sprintf("healed: %s, bit %d of byte %d", name, bit, off), func() bool {
			now, err := vfs.ReadFile(n.disk.Mount(), name)
			return err != nil || !stillDamaged(now, flipped(p, off, bit), off)
		})
	}
	require.Equal(t, want, w.drainQueue(t))
	w.requireConverged(t)
}

// stillDamaged reports whether a file is still the damaged version. Comparing one byte is not enough: a rewritten file may have the
// same byte at that offset by chance, but not also the same preceding bytes.
func stillDamaged(now, damaged []byte, off int) bool {
	before := max(off-64, 0)
	return off < len(now) && bytes.Equal(now[before:off+1], damaged[before:off+1]) && usedLength(now) == usedLength(damaged)
}

func flipped(p []byte, off int, bit uint) []byte {
	p = bytes.Clone(p)
	p[off] ^= 1 << bit
	return p
}

// TestMessageIntactOnAnyReplicaIsKept damages each message on a random subset of the replicas. Exactly the messages that are damaged
// on all replicas are gone afterwards.
func TestMessageIntactOnAnyReplicaIsKept(t *testing.T) {
	s := newStoppedCluster(t)
	rounds := 4
	if exhaustive() {
		rounds = 400
	}
	lost := 0
	for round := range rounds {
		rng := rand.New(rand.NewPCG(uint64(round), 9))
		want := maps.Clone(s.want)
		got, w := s.repairAndDrain(t, func(disks []*vfs.Disk) (removed []api.MsgID) {
			for _, id := range slices.Sorted(maps.Keys(s.want)) {
				where := rng.IntN(8) // a bit for each replica
				if where == 7 && id.Index() >= s.floor {
					continue // the log entry would be lost on all replicas, and no replica may discard a committed entry
				}
				all := true
				for i, disk := range disks {
					if where>>i&1 == 1 {
						corruptBody(t, rng, disk, s.want[id])
					} else {
						all = false
					}
				}
				if all {
					delete(want, id)
					removed = append(removed, id)
				}
			}
			lost += len(removed)
			return removed
		})
		require.Equal(t, want, got, "round %d", round)
		require.Equal(t, uint64(len(s.want)-len(want)), w.quarantined(), "round %d", round)
	}
	require.Positive(t, lost)
}

// corruptBody flips a bit in every copy of a message body on the disk.
func corruptBody(t *testing.T, rng *rand.Rand, disk *vfs.Disk, body string) {
	t.Helper()
	found := false
	for _, name := range disk.Files() {
		if ext := path.Ext(name); ext != ".seg" && ext != ".arc" {
			continue
		}
		p, err := vfs.ReadFile(disk.Mount(), name)
		require.NoError(t, err)
		for from := 0; ; {
			i := bytes.Index(p[from:], []byte(body))
			if i < 0 {
				break
			}
			found = true
			require.NoError(t, disk.Flip(name, int64(from+i+rng.IntN(len(body))), uint(rng.IntN(8))))
			from += i + len(body)
		}
	}
	require.True(t, found, "%q is on no disk", body)
}
