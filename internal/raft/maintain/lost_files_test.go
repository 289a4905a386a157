package maintain

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/archive"
)

// refuseFiles makes the disk too full for new files whose names contain one of the texts.
func (r *replica) refuseFiles(texts ...string) {
	r.disk.OnOp(func(op vfs.Op) error {
		for _, text := range texts {
			if op.Kind == vfs.OpCreate && strings.Contains(op.Name, text) {
				return syscall.ENOSPC
			}
		}
		return nil
	})
}

func (r *replica) requireReadable(runs messages) {
	r.t.Helper()
	for _, run := range runs {
		_, err := r.m.Store.Message(store.Ref{Index: run.Index})
		require.NoError(r.t, err)
	}
}

func TestDeletedSegmentStaysReadableWhenItLeavesTheLog(t *testing.T) {
	for name, noticed := range map[string]bool{"its copy lacks space": true, "it is not noticed yet": false} {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t)
			r.send(100)
			require.NoError(t, r.disk.RemoveExternally(r.segments()[0]))
			r.refuseFiles(".seg", archive.Suffix)
			if noticed {
				r.m.CheckFiles(r.now)
				r.work()
			}
			r.m.RequestSnapshots(KeptSnapshots + 1)
			r.elapse(3 * time.Second)
			r.m.Store.ForgetCached()
			r.requireReadable(r.live)
			require.Greater(t, r.m.Store.Log().FirstNumber(), uint64(2), "the segment holds up no compaction")
			require.False(t, r.m.Completeness().Complete())

			r.refuseFiles()
			r.elapse(10 * time.Second)
			require.True(t, r.m.Completeness().Complete())
			r.requireReadable(r.live)
		})
	}
}

func TestRepairThatLacksSpaceDoesNotPreventCompaction(t *testing.T) {
	r := withManyFiles(t)
	const kept = 3
	r.requireReadable(r.live[:kept]) // opens the file
	require.NoError(t, r.disk.RemoveExternally(r.segments()[0]))
	r.refuseFiles(archive.Suffix)
	r.m.CheckFiles(r.now)
	r.elapse(5 * time.Second)
	require.True(t, r.m.scrub.rewriteDue(r.m))

	clear(r.live[kept:])
	r.elapse(5 * time.Second)
	require.Less(t, len(r.segments()), 4)
	require.True(t, r.m.snapshotter.noSpace)
	r.refuseFiles()
	r.elapse(5 * time.Second)
	require.True(t, r.m.Completeness().Complete())
	r.requireReadable(r.live[:kept])
}
