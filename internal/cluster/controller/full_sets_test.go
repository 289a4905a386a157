package controller

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// useDisks sets the percentage of each node's disk that is in use.
func (m *model) useDisks(used ...uint64) {
	for i, percent := range used {
		n := &m.Nodes[i]
		n.Stored, n.FreeBytes, n.Full = map[api.SetID]uint64{1: percent}, 100-percent, percent == 100
	}
}

func TestQueueLeavesASetOnlyForTwiceTheRoom(t *testing.T) {
	for name, row := range map[string]struct {
		used []uint64
		want string
	}{
		"below the threshold":       {[]uint64{69, 69, 69, 0, 0, 0}, `\[\]`},
		"empty disks":               {[]uint64{71, 71, 71, 0, 0, 0}, `\[move q \[1\] \[4\]\]`},
		"one disk is first":         {[]uint64{71, 69, 69, 0, 0, 0}, `\[move q \[1\] \[4\]\]`},
		"already full":              {[]uint64{100, 100, 100, 90, 90, 90}, `\[move q \[1\] \[4\]\]`},
		"little more room":          {[]uint64{80, 80, 80, 65, 65, 65}, `\[\]`},
		"any two sets share a disk": {[]uint64{80, 80, 80, 0, 0}, `\[move q \[1\] \[[34]\]\]`},
		"all sets share all disks":  {[]uint64{99, 80, 0}, `\[\]`},
		"every set has a full disk": {[]uint64{100, 100, 0, 100, 0, 0}, `\[\]`},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, len(row.used))
			m.create("q", 1, 10, plain)
			m.useDisks(row.used...)
			m.tweak = func(_ api.SetID, load *api.SetLoad) { load.Shards = nil } // as for a mirror
			m.run(60)
			require.Regexp(t, "^"+row.want+"$", fmt.Sprint(m.done))
		})
	}
}

func TestOnlyStandardQueuesLeaveANearlyFullSetAndNoLoadReturns(t *testing.T) {
	m := newModel(t, 6)
	m.create("ordered", 1, 1, ordered)
	m.create("limited", 1, 1, api.QueueSettings{MaxInFlight: new(int64(5))})
	m.create("topic", 1, 1, plain)
	m.create("pinned", 1, 1, plain)
	m.apply(&meta.Pin{Subject: nameOf("pinned"), Pinned: true})
	for i := range 2 * meta.MaxRelocations {
		m.create(fmt.Sprint("idle", i), 1, 0, plain)
	}
	m.create("hot", 1, 200, plain)
	m.useDisks(80, 80, 80, 0, 0, 0)
	m.tweak = func(_ api.SetID, load *api.SetLoad) {
		for i := range load.Shards {
			load.Shards[i].Drained = false
		}
	}
	m.ByLoad = false
	m.run(10)
	require.Empty(t, m.done)

	m.ByLoad = true
	m.run(120)
	require.Equal(t, "move hot [1] [4]", m.done[0])
	require.Len(t, m.done, 1+2*meta.MaxRelocations)
	for _, step := range m.done[1:] {
		require.Regexp(t, `^move idle\d+ \[1\] \[4\]$`, step)
	}
}
