package set

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type releasingMachine struct {
	Machine
	released, costly uint64
}

func (m releasingMachine) CostlyChanges() uint64 { return m.costly }

func (m releasingMachine) Released() uint64 { return m.released }

func TestTimedSnapshotOfALargeStateWaitsForEnoughChange(t *testing.T) {
	const every = 30 * time.Second
	for name, c := range map[string]struct {
		size, logged int
		released     uint64
		costly       uint64
		space        Space
		want         time.Duration
	}{
		"small state":            {size: 100 << 10, logged: 30, want: every},
		"only keepalive entries": {size: 1 << 20, logged: 30, want: 8 * every},
		"huge state":             {size: 1 << 30, logged: 30, want: maxStretch * every},
		"half has changed":       {size: 4 << 20, logged: 2 << 20, want: 2 * every},
		"a purge":                {size: 4 << 20, logged: 30, released: 5000, want: every},
		"many created queues":    {size: 4 << 20, logged: 200 << 10, costly: 2000, want: every},
		"little disk space":      {size: 1 << 30, logged: 30, space: SpaceSoft, want: lowSpaceSnapshotInterval},
	} {
		r := &Replica{machine: releasingMachine{released: c.released, costly: c.costly}, applied: 2}
		r.cfg.SnapshotEvery, r.cfg.SnapshotBytes, r.disks.local = every, 64<<20, c.space
		s := snapshotter{size: c.size, bytes: c.logged, last: 1}
		require.False(t, s.due(r, Now{Mono: c.want - time.Second}), name)
		require.True(t, s.due(r, Now{Mono: c.want}), name)
	}
}
