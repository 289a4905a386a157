package maintain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/store"
)

// fakeTasks replaces the due and start functions of the tasks. Task i is due while due[i] is set, and its turns are
// appended to the result.
func fakeTasks(m *Maintainer, due map[int]bool) *[]int {
	var turns []int
	for i := range m.scheduler.tasks {
		t := &m.scheduler.tasks[i]
		t.due = func(*Maintainer, Now) bool { return due[i] }
		t.start = func(*Maintainer, Now) { turns = append(turns, i) }
	}
	return &turns
}

func TestTasksThatStayDueTakeTurnsByUrgency(t *testing.T) {
	r := newReplica(t)
	turns := fakeTasks(r.m, map[int]bool{2: true, 3: true, 5: true, 6: true})
	for range 8 {
		r.m.Tick(r.now)
	}
	require.Equal(t, []int{2, 3, 5, 6, 2, 3, 5, 6}, *turns)
}

func TestLostSegmentStopsTheRunningJobAndGoesFirst(t *testing.T) {
	r := withManyFiles(t)
	r.send(1)
	r.m.RequestSnapshots(2)
	snapshot := r.step()
	segments := r.segments()
	for _, name := range segments[len(segments)-2:] { // the last may be the spare
		require.NoError(t, r.disk.RemoveExternally(name))
	}
	r.m.files.checkSoon()
	r.run(r.step())
	require.Empty(t, r.step())
	r.run(snapshot)
	require.Less(t, r.state.SnapshotIndex, r.state.Applied, "the snapshot was stopped")
	snapshots := r.snapshots
	r.run(r.step())
	require.Equal(t, snapshots, r.snapshots)
	require.Contains(t, r.segments(), segments[len(segments)-2])
}

// Only a snapshot replaces a lost index file. Its repair starts again each minute, which a large snapshot outlasts.
func TestLostIndexFileDoesNotStopASnapshot(t *testing.T) {
	r := withManyFiles(t)
	r.send(1)
	r.m.RequestSnapshots(1)
	snapshot := r.step()
	r.m.files.record(r.m, r.now, []store.Damage{{File: "refs", Kind: store.KindRefs}})
	require.Empty(t, r.step())
	r.run(snapshot)
	require.Equal(t, r.state.Applied, r.state.SnapshotIndex)
	r.work()
	require.False(t, r.m.files.refs, "the repair has had its turn")
}
