package engine

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// beginSnapshot encodes a snapshot of the machine in steps, and returns the job that the caller must finish.
func (r *rig) beginSnapshot() maintain.SnapshotJob {
	r.m.StartSnapshot()
	for !r.m.StepSnapshot(1000) {
	}
	return r.m.TakeSnapshot()
}

// snapshot makes and installs a complete snapshot of the machine.
func (r *rig) snapshot() ([]byte, []msgindex.File) {
	job := r.beginSnapshot()
	parts, files, _, err := job.Run(nil)
	require.NoError(r.t, err)
	job.Done(nil)
	return bytes.Join(parts, nil), files
}

// live lists the messages that a snapshot made now would need.
func (r *rig) live() []string {
	job := r.beginSnapshot()
	_, _, live, err := job.Run(nil)
	require.NoError(r.t, err)
	defer job.Done(nil)
	return r.alive(live, 0, 1<<62)
}

func (r *rig) alive(live store.Live, lo, hi uint64) (messages []string) {
	require.NoError(r.t, live.Each(lo, hi, func(run store.Run) error {
		for i := range run.N {
			messages = append(messages, string(r.message(store.Ref{Index: run.Index, Slot: run.Slot + i}).Body))
		}
		return nil
	}))
	return messages
}

// restart replaces the machine with one restored from a snapshot made now.
func (r *rig) restart() {
	snapshot, files := r.snapshot()
	r.m.Close()
	r.m = New(r.config())
	require.NoError(r.t, r.m.Restore(r.index, snapshot, files))
	r.term++
	r.index++
	r.m.Apply(r.index, r.term, nil)
	r.m.Lead(r.term)
}

func TestSnapshotIsOfTheMomentItWasStarted(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("a", "b")
	want := r.m.Broker().Encode()
	r.m.StartSnapshot()
	r.send("c")
	require.Nil(t, r.delete(r.receive(1)[0].Handle)[0])
	for !r.m.StepSnapshot(1) {
		r.send("d")
	}
	job := r.m.TakeSnapshot()
	parts, files, live, err := job.Run(nil)
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b"}, r.alive(live, 0, 1<<62))
	snapshot := bytes.Join(parts, nil)
	state, _, err := splitSnapshot(snapshot)
	require.NoError(t, err)
	require.Equal(t, want, state)

	staged, err := r.m.Live(snapshot, files)
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b"}, r.alive(staged, 0, 1<<62))
	job.Done(nil)
	require.Equal(t, []string{"b", "c"}, bodies(r.receive(2)))

	other := New(r.config())
	require.NoError(t, other.Restore(r.index, snapshot, files))
	require.Equal(t, want, other.Broker().Encode())
}

func TestLiveListsReachableMessages(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.VisibilityTimeout = time.Hour })
	for i := range 10 {
		r.send(fmt.Sprint(i))
	}
	r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("later")}, Delay: time.Hour}})
	for i, msg := range r.receive(6) {
		if i%2 == 0 {
			require.Nil(t, r.delete(msg.Handle)[0])
		}
	}
	job := r.beginSnapshot()
	_, _, live, err := job.Run(nil)
	require.NoError(t, err)
	require.Equal(t, []string{"1", "3", "5", "6", "7", "8", "9", "later"}, r.alive(live, 0, 1<<62))
	first := r.index - 13 // the entry that opened the shard came before it
	require.Less(t, len(r.alive(live, first+5, first+8)), 8)
	var bytes uint64
	require.NoError(t, live.Weigh(func(lo, hi, n uint64) {
		require.Less(t, lo, hi)
		bytes += n
	}))
	require.GreaterOrEqual(t, bytes, uint64(7+len("later")))
	job.Done(nil)
}

func TestLiveTellsWhichMessagesWaitForConsumers(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	r.send("deleted")
	r.send("ready")
	r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("later")}, Delay: time.Hour}})
	require.Nil(t, r.delete(r.receive(1)[0].Handle)[0])
	job := r.beginSnapshot()
	parts, files, remembered, err := job.Run(nil)
	require.NoError(t, err)
	defer job.Done(nil)
	decoded, err := r.m.Live(bytes.Join(parts, nil), files)
	require.NoError(t, err)
	for _, live := range []store.Live{remembered, decoded} {
		waiting, delayed := map[string]bool{}, map[string]bool{}
		require.NoError(t, live.Each(0, 1<<62, func(run store.Run) error {
			require.NotZero(t, run.Queue)
			m := r.message(store.Ref{Index: run.Index, Slot: run.Slot})
			waiting[string(m.Body)] = run.Waiting
			delayed[string(m.Body)] = run.Due >= r.m.Time()+time.Minute.Milliseconds()
			return nil
		}))
		require.Equal(t, map[string]bool{"deleted": false, "ready": true, "later": true}, waiting)
		require.Equal(t, map[string]bool{"deleted": false, "ready": false, "later": true}, delayed)
	}
}

func TestMessagesOfAHistoryDoNotWaitForConsumers(t *testing.T) {
	r := historyRig(t)
	r.publish(api.Publication{}, "kept")
	job := r.beginSnapshot()
	_, _, live, err := job.Run(nil)
	require.NoError(t, err)
	defer job.Done(nil)
	var waiting []bool
	require.NoError(t, live.Each(0, 1<<62, func(run store.Run) error {
		waiting = append(waiting, run.Waiting)
		return nil
	}))
	require.Equal(t, []bool{false}, waiting)
}

// A compaction walks once or more for each file. The test is not parallel, because it counts the process's allocations.
func TestWalkOfAFewEntriesDoesNotDecodeAllHoles(t *testing.T) {
	const holes = 2 * minLanes
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.VisibilityTimeout, a.Transaction.On = time.Hour, true })
	require.Nil(t, r.do(api.Request{Call: &api.Prepare{Bodies: [][]byte{[]byte("prepared")}}}).Err)
	first := r.index
	for range holes / 8 {
		r.send(slices.Repeat([]string{"deleted", "kept"}, 8)...)
		var handles []api.Handle
		for pair := range slices.Chunk(r.receive(16), 2) {
			handles = append(handles, pair[0].Handle)
		}
		r.delete(handles...)
	}
	job := r.beginSnapshot()
	_, _, live, err := job.Run(nil)
	require.NoError(t, err)
	defer job.Done(nil)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	found := r.alive(live, first, first+2)
	runtime.ReadMemStats(&after)
	require.Equal(t, append([]string{"prepared"}, slices.Repeat([]string{"kept"}, 8)...), found)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(8*holes), "bytes, a third of a list of the spans")
}

func TestLiveListsMoreLanesThanItRemembers(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	want := numbered(minLanes + 100)
	for i, body := range want {
		delay := time.Duration(i) * time.Millisecond
		r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte(body)}, Delay: delay}})
		if i%1000 == 0 {
			r.settle()
		}
	}
	r.settle()
	job := r.beginSnapshot()
	_, _, live, err := job.Run(nil)
	require.NoError(t, err)
	defer job.Done(nil)
	require.False(t, live.(*frozenLive).known)
	require.Equal(t, want, r.alive(live, 0, 1<<62))
}

func TestFailedSnapshotLosesNothing(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("a")
	full := fmt.Errorf("no space")
	job := r.beginSnapshot()
	job.Done(full)
	r.send("b")
	r.restart()
	require.Equal(t, []string{"a", "b"}, bodies(r.receive(16)))
}

func TestRestoreAbortsSnapshot(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("a")
	snapshot, files := r.snapshot()
	job := r.beginSnapshot()
	r.m.Follow()
	require.NoError(t, r.m.Restore(r.index, snapshot, files))
	_, _, _, err := job.Run(nil)
	require.NoError(t, err)
	job.Done(nil)
	r.m.Lead(r.term)
	require.Equal(t, []string{"a"}, bodies(r.receive(16)))
}

// After a restart the send times that retention needs are on disk, and a receive waits until they are read.
func TestRetentionAfterRestart(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.MsgRetention = time.Minute; a.Rewind = time.Minute })
	for i := range 3000 {
		r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{fmt.Appendf(nil, "%d", i)}}})
		r.settle()
		r.now += 10
	}
	sent := r.now
	r.restart()
	r.now = sent + 45_000 // everything sent at least 15 s before sent has expired
	r.loads = 0
	require.Equal(t, []string{"1501"}, bodies(r.receive(1)))
	require.Positive(t, r.loads, "references are read elsewhere")
	require.Equal(t, sent-14_990, r.status().MinMsgTime.UnixMilli())
}

// Thousands of deleted delayed messages that are kept for a rewind do not hide the oldest waiting message.
func TestOldestMessageAfterThousandsOfDeletedOnes(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	for range maxLanesTimed + 1 {
		require.Nil(t, r.sendDelayed(time.Millisecond, "done"))
		r.now += 2
		require.Nil(t, r.delete(r.receive(1)[0].Handle)[0])
	}
	due := r.now + 1000
	require.Nil(t, r.sendDelayed(time.Second, "waits"))
	r.pass(time.Minute)
	require.Equal(t, due, r.status().MinMsgTime.UnixMilli())
	require.EqualValues(t, maxLanesTimed+1, r.status().Rewindable)
}

func TestRewindAfterRestart(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	for i := range 2000 {
		r.send(fmt.Sprint(i))
		r.now += 10
		require.Nil(t, r.delete(r.receive(1)[0].Handle)[0])
	}
	r.restart()
	require.Nil(t, r.do(api.Request{Call: &api.Rewind{Time: time.UnixMilli(start + 1234*10)}}).Err)
	require.Equal(t, []string{"1234", "1235"}, bodies(r.receive(2)))
}

// Each message has its own due time, so the rewind must look up a start position per message, in references that are on disk.
func TestRewindOfManyLanes(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	const many, last = 32_000, 20
	var sent int64
	for i := 0; i < many; i += 16 {
		for j := range 16 {
			if i+j == many-last {
				sent = r.now
			}
			require.Nil(t, r.sendDelayed(time.Millisecond, fmt.Sprint(i+j)))
			r.now += 2
		}
		var handles []api.Handle
		for _, msg := range r.receive(16) {
			handles = append(handles, msg.Handle)
		}
		r.delete(handles...)
	}
	r.restart()
	require.Nil(t, r.do(api.Request{Call: &api.Rewind{Time: time.UnixMilli(sent)}}).Err)
	require.EqualValues(t, last, r.status().Active)
	require.Equal(t, fmt.Sprint(many-last), string(r.receive(1)[0].Body))
}

func TestCallsWaitingForReferencesEndWithLeadership(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	for i := range 2000 {
		r.send(fmt.Sprint(i))
		r.now += 10
		if i < 700 {
			require.Nil(t, r.delete(r.receive(1)[0].Handle)[0])
		}
	}
	r.restart()
	rewind, _ := r.submit(api.Request{Call: &api.Rewind{Time: time.UnixMilli(start + 500)}})
	status, _ := r.submit(api.Request{Call: &api.Status{}})
	r.propose()
	r.applyHeld()
	require.Zero(t, rewind.n+status.n)
	r.m.Follow()
	r.runBackground()
	var nl *api.NotLeaderError
	require.ErrorAs(t, rewind.err, &nl)
	require.ErrorAs(t, status.err, &nl)
}

// The leader scans some of the lanes at a time, and eventually reaches every lane.
func TestRetentionOfThousandsOfDelayedLanes(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.MsgRetention = 4 * time.Hour })
	const lanes = 3*scanLimit + 100
	for i := range time.Duration(lanes) {
		r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("x")}, Delay: time.Hour + i*time.Second}})
	}
	r.settle()
	require.EqualValues(t, lanes, r.status().Delayed)
	r.pass(3 * time.Hour)
	require.EqualValues(t, lanes, r.status().Active)
	a, _, _ := r.m.b.Attributes(testShard)
	a.MsgRetention = time.Minute
	require.Nil(t, r.do(api.Request{Call: &api.SetShard{Version: 2, Attributes: a}}).Err)
	r.restart()
	require.NotEmpty(t, r.live(), "one scan does not reach all lanes")
	r.pass(10 * time.Second)
	require.Empty(t, r.live())
	require.Zero(t, r.status().Active)
}

func TestLiveListsPreparedMessagesThatASeedHasDeliveredBeforeItsState(t *testing.T) {
	p := twoSites(t, api.SiteAsync, func(a *api.ShardAttributes) { a.Transaction.On = true })
	p.partition(true)
	prepared := numbered(16)
	for _, body := range prepared {
		require.Nil(t, p.a.do(api.Request{Call: &api.Prepare{Bodies: [][]byte{[]byte(body)}}}).Err)
	}
	p.a.restart()
	p.a.wire.down = false
	p.a.pass(time.Second)
	var staged []string
	for len(p.a.wire.waiting) > 0 {
		p.a.wire.next(false)
		p.a.settle()
		if p.b.m.Broker().PreparedCount() == 0 {
			staged = p.b.live()
		}
	}
	require.ElementsMatch(t, prepared, p.b.live())
	require.NotEmpty(t, staged, "a compaction during the seed would remove messages that the state then refers to")
}
