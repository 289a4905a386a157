package controller

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// oldGroup returns a group whose log an earlier release has written, at a level. A peer level that is not 0 links it.
func oldGroup(level, peer api.ClusterLevel, mayRaise bool) *group {
	g := newGroup(2, func(_ int, cfg *MachineConfig) {
		cfg.Read = func(done func(error)) { done(nil) }
		cfg.MayRaiseToFloor = func(*meta.Table) bool { return mayRaise }
	})
	commands := [][]byte{meta.Encode(plan()), meta.Encode(&meta.RaiseLevel{Level: level}), createPayload("old")}
	g.commit(g.term, meta.EncodeBatch(api.FirstLevel, 9, 1, g.now, commands))
	if peer != 0 {
		sites := *g.machines[0].state.Table().Sites()
		sites.Other = api.Site{Number: 2}
		sites.MetadataOwner = 1
		sites.PeerLevel = peer
		g.commit(g.term, meta.EncodeBatch(level, 9, 2, g.now, [][]byte{meta.Encode(&meta.PutSites{Sites: sites})}))
	}
	return g
}

func TestLeaderRaisesOldMetadataFirst(t *testing.T) {
	for name, row := range map[string]struct {
		level, peer, want api.ClusterLevel
		longNumbers       bool
	}{
		"the first level":            {level: api.FirstLevel, want: api.FloorLevel},
		"just below the floor":       {level: api.Level8, want: api.FloorLevel},
		"long numbers stay":          {level: api.Level4, want: api.FloorLevel, longNumbers: true},
		"the other site has it":      {level: api.Level8, peer: api.FloorLevel, want: api.FloorLevel},
		"only the other site lacks":  {level: api.FloorLevel, peer: api.Level8, want: api.NewestLevel},
		"both sites lack it":         {level: api.Level8, peer: api.Level8, want: api.NewestLevel},
		"both sites had long ones":   {level: api.Level4, peer: api.Level4, want: api.NewestLevel, longNumbers: true},
		"the other may have had one": {level: api.Level3, peer: api.Level4, want: api.NewestLevel, longNumbers: true},
	} {
		t.Run(name, func(t *testing.T) {
			g := oldGroup(row.level, row.peer, true)
			g.elect(0)
			read := submit(g.machines[0], query{kind: queryTable}.encode())
			created := submit(g.machines[0], createPayload("9-needs-level-3"))
			require.Zero(t, read.count, "a query must not see the old level")
			g.run(0)

			require.NoError(t, created.err)
			require.Nil(t, created.reply.Err)
			state, err := meta.DecodeState(read.reply.Payload)
			require.NoError(t, err)
			require.Equal(t, row.want, state.Level())
			require.EqualValues(t, api.FloorLevel, state.SharedLevel())
			require.Equal(t, row.longNumbers, state.LongSequenceNumbers())
			g.elect(1)
			require.Zero(t, g.machines[1].Waiting())
		})
	}
}

func TestMetadataAtTheFloorIsNotRaised(t *testing.T) {
	for _, peer := range []api.ClusterLevel{0, api.FloorLevel} {
		g := oldGroup(api.FloorLevel, peer, true)
		g.elect(0)
		require.Zero(t, g.machines[0].Waiting())
	}
}

func TestOldMetadataIsNotRaisedBesideAnOlderProgram(t *testing.T) {
	g := oldGroup(api.Level8, api.Level8, false)
	g.elect(0)
	require.Zero(t, g.machines[0].Waiting())
}
