package set

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/maphash"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
	_ "github.com/opencmq/cmq/test/support/ballast"
)

// The timing and limits of package maintain, on which the tests depend.
const (
	scrubFirst               = 10 * time.Second
	fileCheckPause           = time.Minute
	lowSpaceSnapshotInterval = 2 * time.Second
	calmFor                  = 10 * time.Second
	sortRetry                = 10 * time.Second
	failedSortRetry          = 5 * time.Minute
)

// list is a state machine whose state is the list of all entries. Each entry is also a message, which is live unless its text begins
// with "dead". The entry "clear" removes all earlier entries.
type list struct {
	entries     []string
	indexes     []uint64
	index       uint64
	queue       []string
	leading     bool
	closed      bool
	abandoned   bool
	now         int64
	space       Space
	corruption  uint64              // makes this replica's state diverge
	damagedRefs msgindex.IndexRange // the range in which references are damaged
	coding      []byte
	slices      int
	buffersFull bool
	overflows   bool
	mixed       bool  // the messages wait in mixedQueues queues
	due         int64 // when the mixed messages are due
	weightless  bool  // a bug makes compaction drop files with live messages

	pressure, peerPressure Pressure
	budget, peerBudget     int64
	takenAt                uint64 // index at the last TakeDeletions
	seeded                 bool   // the deletions come from a seed of the other site

	snapshots   int   // that have been started
	snapshotErr error // fails the snapshots
}

func (l *list) BuffersFull() bool     { return l.buffersFull }
func (l *list) BuffersOverflow() bool { return l.overflows }

func (l *list) ReportedPressure() (Pressure, int64)      { return l.pressure, l.budget }
func (l *list) SetPeerPressure(p Pressure, budget int64) { l.peerPressure, l.peerBudget = p, budget }

func (l *list) Apply(index, _ uint64, data []byte) {
	if l.index != 0 && index != l.index+1 {
		panic(fmt.Sprintf("entry %d applied after %d", index, l.index))
	}
	l.index = index
	if string(data) == "clear" {
		l.entries, l.indexes = nil, nil
	}
	if data != nil {
		l.entries, l.indexes = append(l.entries, string(data)), append(l.indexes, index)
	}
}
func (l *list) Lead(uint64) { l.leading = true }
func (l *list) Follow()     { l.leading, l.queue = false, nil }
func (l *list) Abandon()    { l.abandoned = true }
func (l *list) Close()      { l.closed = true }
func (l *list) Waiting() int {
	n := 0
	for _, q := range l.queue {
		n += len(q)
	}
	return n
}
func (l *list) NextEntry(now int64, _ int) []byte {
	l.now = now
	if len(l.queue) == 0 {
		return nil
	}
	q := l.queue[0]
	l.queue = l.queue[1:]
	return []byte(q)
}
func (l *list) Wake() int64      { return 0 }
func (l *list) Due(int64)        {}
func (l *list) Time() int64      { return 0 }
func (l *list) SetSpace(s Space) { l.space = s }

func (l *list) Digest() uint64 {
	sum := l.corruption
	for i, e := range l.entries {
		sum = (sum^maphash.String(hashSeed, e))*0x9E3779B97F4A7C15 + l.indexes[i]
	}
	return sum
}

var hashSeed = maphash.MakeSeed()

func (l *list) encode() []byte {
	var b []byte
	for i, e := range l.entries {
		b = binary.AppendUvarint(b, l.indexes[i])
		b = binary.AppendUvarint(b, uint64(len(e)))
		b = append(b, e...)
	}
	return b
}

func (l *list) StartSnapshot() {
	l.coding, l.slices = l.encode(), 0
	l.snapshots++
}

func (l *list) StepSnapshot(int) bool { l.slices++; return l.slices == 3 }
func (l *list) TakeSnapshot() maintain.SnapshotJob {
	if l.damagedRefs != (msgindex.IndexRange{}) {
		return &listSnapshot{data: l.coding, live: partialLive{l.living(), l.damagedRefs}}
	}
	if l.weightless {
		return &listSnapshot{data: l.coding, live: weightlessLive{l.living()}}
	}
	return &listSnapshot{data: l.coding, live: l.living(), err: l.snapshotErr}
}

func (l *list) Restore(index uint64, snapshot []byte, _ []msgindex.File) error {
	l.entries, l.indexes, l.index, l.coding, l.corruption = nil, nil, index, nil, 0
	for len(snapshot) > 0 {
		at, k := binary.Uvarint(snapshot)
		snapshot = snapshot[k:]
		n, k := binary.Uvarint(snapshot)
		l.entries, l.indexes = append(l.entries, string(snapshot[k:k+int(n)])), append(l.indexes, at)
		snapshot = snapshot[k+int(n):]
	}
	return nil
}

func (l *list) Live(snapshot []byte, _ []msgindex.File) (store.Live, error) {
	other := list{mixed: l.mixed, due: l.due}
	err := other.Restore(1, snapshot, nil)
	return other.living(), err
}

func (l *list) living() listLive {
	live := listLive{}
	for i, e := range l.entries {
		if !strings.HasPrefix(e, "dead") {
			live = append(live, store.Run{Index: l.indexes[i], N: 1, Bytes: uint32(len(e))})
		}
	}
	if l.mixed {
		for i := range live {
			live[i].Queue = live[i].Index % mixedQueues
			live[i].Waiting = true
			live[i].Due = l.due
		}
		slices.SortStableFunc(live, func(a, b store.Run) int { return cmp.Compare(a.Queue, b.Queue) })
	}
	return live
}

// listSnapshot is the SnapshotJob of a list.
type listSnapshot struct {
	data []byte
	live store.Live
	err  error
}

func (j *listSnapshot) Run(throttle func(int) error) ([][]byte, []msgindex.File, store.Live, error) {
	half := len(j.data) / 2
	return [][]byte{j.data[:half], j.data[half:]}, nil, j.live, cmp.Or(j.err, throttle(len(j.data)))
}
func (j *listSnapshot) Done(error) {}

// listLive is one message per entry.
type listLive []store.Run

func (l listLive) Weigh(f func(lo, hi, bytes uint64)) error {
	for _, run := range l {
		f(run.Index, run.Index+1, uint64(run.Bytes))
	}
	return nil
}

func (l listLive) Each(lo, hi uint64, f func(store.Run) error) error {
	for _, run := range l {
		if run.Index >= lo && run.Index < hi {
			if err := f(run); err != nil {
				return err
			}
		}
	}
	return nil
}

// partialLive is a listLive of which a part is unknown, because references are damaged.
type partialLive struct {
	listLive
	dark msgindex.IndexRange
}

func (l partialLive) Each(lo, hi uint64, f func(store.Run) error) error {
	err := l.listLive.Each(lo, hi, func(run store.Run) error {
		if l.dark.Lo <= run.Index && run.Index < l.dark.Hi {
			return nil
		}
		return f(run)
	})
	if err == nil && l.dark.Lo < hi && lo < l.dark.Hi {
		err = &msgindex.PartialError{Ranges: []msgindex.IndexRange{l.dark}, Damage: []*msgindex.DamageError{{Why: "damaged by the test"}}}
	}
	return err
}

// wholeEntry treats a whole entry as one message. Long entries end with a checksum.
func wholeEntry(entry segment.Payload, _ uint16) (store.Message, error) {
	body := make([]byte, entry.Size())
	if n, err := entry.ReadAt(body, 0); n < len(body) {
		return store.Message{}, err
	}
	if n := len(body) - 8; n > 100 && sumOf(string(body[:n])) != string(body[n:]) {
		return store.Message{}, errors.New("the checksum is wrong")
	}
	return store.Message{Body: body}, nil
}

func sumOf(text string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(text))) }

// member is one node of a test set.
type member struct {
	id   api.NodeID
	disk *vfs.Disk
	fs   vfs.FS
	st   *store.Store
	m    *list
	r    *Replica
	jobs []*disk.Job
	life uint32
	up   bool
	err  error

	written time.Duration // when the write in progress ends; 0 if not known yet
}

// setMachine replaces the machine of a running replica.
func (m *member) setMachine(machine Machine) {
	m.r.machine = machine
	m.r.files.Machine = machine
}

// scrubSoon starts a scrub, as a failed read from the archive does.
func (m *member) scrubSoon() { m.r.files.Suspect(0) }

// testSet is a replica set that the test drives directly. Time passes in ticks, and messages arrive at once.
type testSet struct {
	t             *testing.T
	voters        []api.NodeID
	members       map[api.NodeID]*member
	now           time.Duration
	partitioned   map[[2]api.NodeID]bool
	hold          map[api.NodeID]bool                 // disk jobs of the node are not run
	disks         map[api.NodeID]func() time.Duration // latency of the node's next log write; nil means none
	seen          map[raftpb.MessageType]int
	snapshots     int
	segment       map[api.NodeID]int64                   // segment size, if not 16 KiB
	lose          func(from api.NodeID, e Envelope) bool // selects messages to drop; nil drops none
	log           *slog.Logger                           // for replicas started from now on; if nil, see logger
	neverSettles  bool                                   // advance time even if the set never becomes idle
	eraseDeadline time.Duration                          // for replicas started from now on
}

func newThreeNodeSet(t *testing.T) *testSet { return newSet(t, 1, 2, 3) }

// newSet is a set with these replicas.
func newSet(t *testing.T, voters ...api.NodeID) *testSet {
	c := &testSet{t: t, members: map[api.NodeID]*member{}, partitioned: map[[2]api.NodeID]bool{}, hold: map[api.NodeID]bool{}, seen: map[raftpb.MessageType]int{}, snapshots: 1 << 30}
	conf := &raftpb.ConfState{}
	for _, id := range voters {
		conf.Voters = append(conf.Voters, uint64(id))
	}
	c.voters = voters
	for _, id := range voters {
		m := &member{id: id, disk: vfs.NewDisk(rand.New(rand.NewPCG(1, uint64(id))))}
		st, err := store.Create(m.disk.Mount(), "set", c.options(id), bootSnapshot(conf))
		require.NoError(t, err)
		require.NoError(t, st.Close())
		c.members[id] = m
		c.boot(id)
	}
	return c
}

func (c *testSet) options(id api.NodeID) store.Options {
	size := int64(16 << 10)
	if n := c.segment[id]; n != 0 {
		size = n
	}
	return store.Options{
		Cluster: 9, Set: 4, Replica: uint64(id), SegmentSize: size, CacheBytes: 4 << 10, ReadCacheBytes: 4 << 10,
		Message: wholeEntry, Voters: Voters,
	}
}

func newRand() *rand.Rand { return rand.New(rand.NewPCG(7, 7)) }

func bootSnapshot(conf *raftpb.ConfState) store.Snapshot {
	return store.Snapshot{Index: 1, Term: 1, ConfState: mustMarshal(conf)}
}

func (c *testSet) boot(id api.NodeID) {
	m := c.members[id]
	m.fs = m.disk.Mount()
	st, err := store.Open(m.fs, "set", c.options(id))
	require.NoError(c.t, err)
	m.st, m.m, m.jobs, m.up = st, &list{}, nil, true
	m.life++
	m.r, err = NewReplica(Config{
		Set: 4, Node: id, Incarnation: m.life, Machine: m.m, Store: st, Logger: c.logger(),
		KeepLag: 1, Replicas: c.voters,
		Maintenance: maintain.Settings{
			SnapshotBytes: c.snapshots, ScrubPause: 30 * time.Second, EraseDeadline: c.eraseDeadline,
		},
	})
	require.NoError(c.t, err)
}

// logger returns a logger that prints only if CMQ_TEST_LOG is set.
func (c *testSet) logger() *slog.Logger {
	if c.log != nil {
		return c.log
	}
	if os.Getenv("CMQ_TEST_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(c.t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func (c *testSet) crash(id api.NodeID) {
	c.members[id].up = false
	c.members[id].disk.Crash(vfs.CrashModes()[0])
}

func (c *testSet) clock() Now { return Now{Mono: c.now, Wall: epoch + c.now.Milliseconds()} }

// work runs all replicas until they are idle.
func (c *testSet) work() {
	for n := range 10_000 {
		moved := n > 300 && c.neverSettles
		if moved {
			return
		}
		for _, id := range c.voters {
			moved = c.turn(c.members[id]) || moved
		}
		if !moved {
			return
		}
	}
	c.t.Fatal("the set never comes to rest")
}

func (c *testSet) turn(m *member) bool {
	if !m.up || m.err != nil {
		return false
	}
	out := m.r.Ready(c.clock())
	m.err = out.Failed
	m.jobs = append(m.jobs, out.Jobs...)
	for _, e := range out.Envelopes {
		c.deliver(m.id, e)
	}
	moved := len(out.Envelopes) > 0 || out.Wake != 0 && out.Wake <= c.now
	if c.hold[m.id] {
		return moved
	}
	jobs := m.jobs
	m.jobs = nil
	for _, j := range jobs {
		if c.writing(m, j) {
			m.jobs = append(m.jobs, j)
			continue
		}
		j.Run()
		m.r.Done(c.clock(), j)
		moved = true
	}
	return moved
}

// writing reports whether the job is a log write that the simulated disk has not finished.
func (c *testSet) writing(m *member, j *disk.Job) bool {
	if c.disks[m.id] == nil || j != m.r.disk {
		return false
	}
	if m.written == 0 {
		m.written = c.now + c.disks[m.id]()
	}
	if c.now < m.written {
		return true
	}
	m.written = 0
	return false
}

func (c *testSet) deliver(from api.NodeID, e Envelope) {
	if e.Raft != nil {
		c.seen[e.Raft.GetType()]++
	}
	if c.lose != nil && c.lose(from, e) {
		return
	}
	if to := c.members[e.To]; to.up && to.err == nil && !c.partitioned[[2]api.NodeID{from, e.To}] {
		to.r.Step(c.clock(), from, e.Message)
	}
}

func (c *testSet) tick(n int) {
	for range n {
		c.now += TickInterval
		for _, id := range c.voters {
			if m := c.members[id]; m.up && m.err == nil {
				m.r.TickTo(c.clock(), int64(c.now/TickInterval))
			}
		}
		c.work()
	}
}

// leader ticks until there is a leader, and returns it.
func (c *testSet) leader() *member {
	for range 200 {
		for _, m := range c.members {
			if m.up && m.m.leading {
				return m
			}
		}
		c.tick(1)
	}
	c.t.Fatal("nobody leads")
	return nil
}

func (c *testSet) elect(id api.NodeID) *member {
	c.members[id].r.Campaign()
	c.work()
	l := c.leader()
	require.Equal(c.t, id, l.id)
	return l
}

func (c *testSet) propose(m *member, entries ...string) {
	m.m.queue = append(m.m.queue, entries...)
	c.work()
}

func (c *testSet) same(entries ...string) {
	for id, m := range c.members {
		if m.up {
			require.Equal(c.t, entries, m.m.entries, "node %d", id)
		}
	}
}

func TestReplicates(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(2)
	c.propose(l, "a", "b")
	c.tick(2)
	c.same("a", "b")
	require.Equal(t, api.NodeID(2), c.members[1].r.Leader())
	require.InDelta(t, epoch+c.now.Milliseconds(), l.m.now, 200)
}

// A follower learns of an entry's commit from the next entry, if that follows at once. Only the last commit needs a separate
// message.
func TestOneMessageForEachEntry(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	clear(c.seen)
	var entries []string
	for i := range 10 {
		entries = append(entries, fmt.Sprint(i))
	}
	c.propose(l, entries...)
	require.Equal(t, map[raftpb.MessageType]int{raftpb.MsgApp: 2 * (10 + 1), raftpb.MsgAppResp: 2 * (10 + 1)}, c.seen)
	c.same(entries...)
}

func TestCommittedEntriesSurviveCrashOfAllReplicas(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.propose(l, "a", "b")
	require.Equal(t, []string{"a", "b"}, l.m.entries)
	for id := range c.members {
		c.crash(id)
	}
	for id := range c.members {
		c.boot(id)
	}
	c.propose(c.leader(), "c")
	c.tick(2)
	c.same("a", "b", "c")
}

func TestCommitNeedsMajority(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.hold[2], c.hold[3] = true, true
	c.propose(l, "a")
	require.Empty(t, l.m.entries)
	c.hold[2] = false
	c.work()
	require.Equal(t, []string{"a"}, l.m.entries)
}

func TestLeaderWaitsForItsOwnDisk(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.hold[1] = true
	c.propose(l, "a")
	require.Empty(t, l.m.entries, "raft applies only what is durable here too")
	c.hold[1] = false
	c.work()
	require.Equal(t, []string{"a"}, l.m.entries)
}

func TestPartitionedLeaderStepsDownAndLosesUncommittedEntries(t *testing.T) {
	c := newThreeNodeSet(t)
	old := c.elect(1)
	c.partitioned[[2]api.NodeID{1, 2}], c.partitioned[[2]api.NodeID{1, 3}], c.partitioned[[2]api.NodeID{2, 1}], c.partitioned[[2]api.NodeID{3, 1}] = true, true, true, true
	c.propose(old, "lost")
	c.tick(60)
	require.False(t, old.m.leading)
	next := c.leader()
	require.NotEqual(t, old.id, next.id)
	c.propose(next, "kept")
	clear(c.partitioned)
	c.tick(20)
	c.same("kept")
}

// The followers campaign in turn, without Raft's random timeout of up to 24 ticks.
func TestSilentLeaderIsReplacedInTurn(t *testing.T) {
	for range 10 {
		c := newThreeNodeSet(t)
		c.elect(1)
		c.tick(5)
		for _, id := range []api.NodeID{2, 3} {
			c.partitioned[[2]api.NodeID{1, id}], c.partitioned[[2]api.NodeID{id, 1}] = true, true
		}
		c.tick(16)
		require.True(t, c.members[2].m.leading || c.members[3].m.leading)
	}
}

// If writing a vote takes longer than the election timeout, candidates must not displace each other forever.
func TestSlowVotesElectALeader(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, seed) // raft's timeouts
			c := newThreeNodeSet(t)
			c.elect(1)
			c.tick(5)
			slow := func() time.Duration { return 2 * time.Second }
			c.disks = map[api.NodeID]func() time.Duration{2: slow, 3: slow}
			c.crash(1)
			for !c.members[2].m.leading && !c.members[3].m.leading {
				require.Less(t, c.now, time.Minute)
				c.tick(1)
			}
		})
	}
}

// A leader that can send but not receive cannot commit. The followers replace it without waiting for it to step down, even if the
// first candidate loses because it is missing an entry.
func TestLeaderThatCannotReceiveIsReplaced(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(5)
	c.partitioned[[2]api.NodeID{2, 1}], c.partitioned[[2]api.NodeID{3, 1}], c.partitioned[[2]api.NodeID{1, 2}] = true, true, true
	c.propose(l, "a")
	c.work()
	c.partitioned[[2]api.NodeID{1, 2}] = false
	noticed := []api.NodeID{2}
	for range 6 {
		for _, id := range noticed {
			c.members[id].r.PeerSilent(c.clock(), 1)
		}
		c.tick(2)
		noticed = []api.NodeID{2, 3}
	}
	require.True(t, l.m.leading)
	require.True(t, c.members[3].m.leading)
}

// A follower that gets no answers from the leader does not disrupt the other replicas.
func TestUnansweredFollowerDoesNotDisrupt(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(5)
	term := l.r.term
	c.partitioned[[2]api.NodeID{2, 1}] = true
	for range 20 {
		c.members[2].r.PeerSilent(c.clock(), 1)
		c.tick(2)
	}
	require.True(t, l.m.leading)
	c.partitioned[[2]api.NodeID{2, 1}] = false
	c.tick(20)
	require.Equal(t, api.NodeID(1), c.members[2].r.Leader())
	require.Equal(t, term, l.r.term)
}

// A leader that is told that it has no quorum steps down without waiting for Raft's check.
func TestLeaderWithoutQuorumStepsDown(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(2)
	for _, id := range []api.NodeID{2, 3} {
		c.partitioned[[2]api.NodeID{1, id}], c.partitioned[[2]api.NodeID{id, 1}] = true, true
	}
	c.propose(l, "a")
	l.r.QuorumLost()
	c.work()
	require.False(t, l.m.leading)
	require.False(t, l.m.abandoned)
	l.r.QuorumLost()
	require.True(t, l.m.abandoned)
}

func TestDeadLeaderIsReplacedAtOnce(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(2)
	c.crash(l.id)
	c.members[2].r.PeerDown(c.clock(), 1)
	c.members[3].r.PeerDown(c.clock(), 1)
	c.work()
	require.Zero(t, c.members[2].r.Leader())
	wake := c.members[2].r.Ready(c.clock()).Wake
	require.NotZero(t, wake)
	c.now = wake
	c.work()
	require.True(t, c.members[2].m.leading)
	require.Less(t, c.now, 300*time.Millisecond)
}

func TestTransfer(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(3)
	c.tick(2)
	require.True(t, l.r.Transfer(c.clock()))
	c.work()
	require.False(t, l.m.leading)
	require.NotEqual(t, l.id, c.leader().id)
	require.False(t, l.r.Transfer(c.clock()), "not the leader any more")

	other := c.leader()
	c.tick(2)
	require.True(t, other.r.TransferTo(c.clock(), 3))
	c.work()
	require.Equal(t, api.NodeID(3), c.leader().id)
}

func TestStallingDiskHandsOver(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(2)
	c.hold[1] = true
	c.propose(l, "a")
	c.tick(25)
	require.False(t, l.m.leading)
	c.hold[1] = false
	c.tick(40)
	c.same("a")
}

func TestFullBuffersCauseAnEarlySnapshot(t *testing.T) {
	c := smallSnapshots(t)
	l, other := c.elect(1), c.members[2]
	l.m.snapshotErr = syscall.EMFILE
	c.snapshotOn(l)
	l.m.snapshotErr = nil
	l.m.buffersFull = true
	c.fillUp(l, 1)
	require.EqualValues(t, 1, l.r.storage.snapshot.Index, "the replica has applied too little since a failure")
	c.fillUp(l, 3)
	c.tick(2)
	require.Greater(t, l.r.storage.snapshot.Index, other.r.storage.snapshot.Index)
	c.propose(l, "one small entry for many subscriptions")
	c.tick(2)
	require.Equal(t, l.r.applied, l.r.storage.snapshot.Index)
}

func TestLongAbsentReplicaGetsASnapshot(t *testing.T) {
	c := newThreeNodeSet(t)
	c.snapshots = 8 << 10
	for id := range c.members {
		c.members[id].up = false
		require.NoError(t, c.members[id].st.Close())
		c.boot(id)
	}
	l := c.elect(1)
	c.propose(l, "first")
	c.tick(2)
	c.crash(3)
	var want []string
	want = append(want, "first")
	for i := range 400 {
		e := fmt.Sprintf("%d-%0200d", i, i)
		e += sumOf(e)
		want = append(want, e)
		c.propose(l, e)
	}
	require.Greater(t, l.st.Log().FirstIndex(), uint64(10), "the log's beginning is gone")
	c.boot(3)
	c.tick(40)
	c.same(want...)
	require.NotZero(t, c.seen[raftpb.MsgSnap])
	c.propose(l, "after")
	c.tick(2)
	c.same(append(want, "after")...)
	c.crash(3)
	c.boot(3)
	c.tick(20)
	c.same(append(want, "after")...)
}

func TestLostMsgSnapIsResent(t *testing.T) {
	c := newThreeNodeSet(t)
	c.snapshots = 8 << 10
	for id := range c.members {
		c.members[id].up = false
		require.NoError(t, c.members[id].st.Close())
		c.boot(id)
	}
	l := c.elect(1)
	c.propose(l, "first")
	c.tick(2)
	c.crash(3)
	want := []string{"first"}
	for i := range 400 {
		e := fmt.Sprintf("%d-%0200d", i, i)
		e += sumOf(e)
		want = append(want, e)
		c.propose(l, e)
	}
	lost := 0
	c.lose = func(_ api.NodeID, e Envelope) bool {
		if e.Raft == nil || e.Raft.GetType() != raftpb.MsgSnap || lost > 0 {
			return false
		}
		lost++
		return true
	}
	c.boot(3)
	c.tick(40 + int(seedingTimeout/TickInterval))
	require.Equal(t, 1, lost)
	c.same(want...)
}

func TestFullLeaderRetriesTransfer(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.tick(2)
	lost := 0
	c.lose = func(_ api.NodeID, e Envelope) bool {
		if e.Raft == nil || e.Raft.GetType() != raftpb.MsgTimeoutNow || lost > 0 {
			return false
		}
		lost++
		return true
	}
	l.disk.SetBudget(l.disk.Used())
	for i := range 40 {
		c.propose(l, fmt.Sprintf("%d-%02000d", i, i))
	}
	c.tick(60)
	require.Equal(t, 1, lost, "the first request got lost")
	require.False(t, l.m.leading)
	require.True(t, c.members[2].m.leading || c.members[3].m.leading)
}

func TestElectedLeaderSendsItsTimeBeforeItServes(t *testing.T) {
	c := newThreeNodeSet(t)
	c.elect(1)
	c.tick(2)
	withTime, silent := 0, 0
	c.lose = func(from api.NodeID, e Envelope) bool {
		if from == 2 && e.Raft != nil && e.Raft.GetType() == raftpb.MsgApp {
			if e.Warm && e.Time != 0 {
				withTime++
			} else {
				silent++
			}
			return true // so that its first entry is not committed
		}
		return false
	}
	require.True(t, c.members[1].r.TransferTo(c.clock(), 2))
	c.tick(2)
	require.False(t, c.members[2].m.leading)
	require.NotZero(t, withTime)
	require.Zero(t, silent)
}

func TestReadWaitsForEverythingCommitted(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.propose(l, "a")
	var got error = errors.New("not answered")
	l.r.Read(func(_ Now, err error) { got = err })
	c.work()
	require.NoError(t, got)
	c.members[2].r.Read(func(_ Now, err error) { got = err })
	var nl *api.NotLeaderError
	require.ErrorAs(t, got, &nl)
	require.Equal(t, api.NodeID(1), nl.Leader)
}

func TestReadIsNotAnsweredByADeposedLeader(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	for _, id := range []api.NodeID{2, 3} {
		c.partitioned[[2]api.NodeID{1, id}], c.partitioned[[2]api.NodeID{id, 1}] = true, true
	}
	answers := 0
	var got error
	l.r.Read(func(_ Now, err error) { answers++; got = err })
	c.work()
	require.Zero(t, answers)
	c.tick(60)
	require.Equal(t, 1, answers)
	require.Error(t, got)
}

func TestOlderCopyOfTheDirectoryIsRepaired(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	early := c.members[2].disk.Clone(newRand())
	c.propose(l, "a", "b", "c")
	c.tick(2)
	c.crash(2)
	c.members[2].disk = early // an older copy of the directory was put back
	c.boot(2)
	c.tick(2)
	require.NoError(t, c.members[2].err)
	c.tick(100)
	c.propose(c.leader(), "d")
	c.tick(2)
	c.same("a", "b", "c", "d")
}

// Release 0.1.0 bootstrapped the set again on a wiped disk, and the node was then upgraded.
func TestWipedReplicaDoesNotVote(t *testing.T) {
	c := newThreeNodeSet(t)
	emptyDisk := c.members[2].disk.Clone(newRand())
	l := c.elect(1)
	c.partitioned[[2]api.NodeID{1, 3}] = true
	c.propose(l, "on 1 and 2 only")
	require.Len(t, l.m.entries, 1)
	c.crash(1)
	c.crash(2)
	clear(c.partitioned)
	c.members[2].disk = emptyDisk // and the directory of 2 is lost
	c.members[2].downgradeLog(t)
	c.boot(2)
	c.tick(100)
	require.False(t, c.members[3].m.leading, "3 lacks the entry and must not lead with the vote of 2")
	require.False(t, c.members[2].m.leading)
	c.boot(1)
	c.tick(60)
	require.Equal(t, []string{"on 1 and 2 only"}, c.members[3].m.entries)
	require.Equal(t, []string{"on 1 and 2 only"}, c.members[2].m.entries, "filled again by the new leader")
}

func TestWipedReplicaIsReseeded(t *testing.T) {
	c := newThreeNodeSet(t)
	emptyDisk := c.members[2].disk.Clone(newRand())
	l := c.elect(1)
	c.propose(l, "a", "b")
	c.tick(2)
	c.crash(2)
	c.members[2].disk = emptyDisk
	c.boot(2)
	c.tick(60)
	require.NoError(t, c.members[2].err)
	c.same("a", "b")
	c.propose(c.leader(), "c")
	c.tick(2)
	c.same("a", "b", "c")
}

func TestFullDiskIsWaitedOut(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	for _, m := range c.members {
		m.disk.SetBudget(m.disk.Used())
	}
	var want []string
	for i := range 40 {
		e := fmt.Sprintf("%d-%02000d", i, i)
		e += sumOf(e)
		want = append(want, e)
		c.propose(l, e)
	}
	c.tick(3)
	require.Less(t, len(l.m.entries), 40)
	for _, m := range c.members {
		require.NoError(t, m.err)
		m.disk.SetBudget(-1)
	}
	c.tick(60)
	missing := slices.DeleteFunc(slices.Clone(want), func(e string) bool { return slices.Contains(c.leader().m.entries, e) })
	c.leader().m.queue = missing
	c.tick(5)
	require.ElementsMatch(t, want, c.leader().m.entries)
}

func TestFailingDiskStopsTheReplica(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.members[2].disk.FailSyncs(1)
	c.propose(l, "a")
	require.Error(t, c.members[2].err)
	require.Equal(t, []string{"a"}, l.m.entries)
}

// Raft panics if it cannot read the log. An error that is no damage must stop the replica like a failed write.
func TestUnreadableLogStopsTheReplica(t *testing.T) {
	c := newThreeNodeSet(t)
	c.propose(c.elect(1), "a", "b", "c")
	c.crash(3)
	c.boot(3)
	c.members[3].disk.Crash(vfs.CrashModes()[0])
	require.ErrorIs(t, c.members[3].r.Ready(c.clock()).Failed, vfs.ErrCrashed)
}
