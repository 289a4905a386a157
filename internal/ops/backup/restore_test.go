package backup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// walkCounter is the store.Live of a countedMachine.
type walkCounter struct {
	runList
	walks int
}

func (c *walkCounter) Each(lo, hi uint64, f func(store.Run) error) error {
	c.walks++
	return c.runList.Each(lo, hi, f)
}

type countedMachine struct {
	set.Recoverable
	live *walkCounter
}

func (m countedMachine) Live([]byte, []msgindex.File) (store.Live, error) { return m.live, nil }

func TestRestoreWalksTheSnapshotOnceForAllRanges(t *testing.T) {
	for _, ranges := range []uint64{10, 100} {
		live := new(walkCounter)
		s := &Set{ID: 1, Index: 1000, Term: 1}
		for i := range ranges {
			live.runList = append(live.runList, store.Run{Index: i, N: 1})
			s.Messages = append(s.Messages, MessageRange{Lo: i, Hi: i + 1})
		}
		to := Target{FS: newDisk().Mount(), Dir: "/data", Node: 1}
		r, opt := newSetRestore(Dir(t.TempDir()), to, &Manifest{Stamp: 1}, s)
		r.machine = countedMachine{r.machine, live}
		var err error
		r.store, err = store.Create(to.FS, "set", opt, store.Snapshot{Index: 1, Term: 1})
		require.NoError(t, err)
		require.NoError(t, r.restoreSnapshot(t.Context()))
		require.NoError(t, r.store.Close())
		require.Equal(t, 1, live.walks)
	}
}
