package bootstrap

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestEmptyNodeJoinsNoOlderProgramBelowTheFloor(t *testing.T) {
	member := func(program, active uint16) Node {
		return Node{ID: 2, Cluster: 7, Level: program, ActiveLevel: active, Version: "x"}
	}
	const below, floor, newest = api.FloorLevel - 1, api.FloorLevel, api.NewestLevel
	for name, row := range map[string]struct {
		members []Node
		want    Step
	}{
		"an earlier release":              {[]Node{member(below, below)}, Wait},
		"the floor's release, not final":  {[]Node{member(floor, below)}, Wait},
		"the floor's release":             {[]Node{member(floor, floor)}, Join},
		"one of them has missed the news": {[]Node{member(floor, 0), member(floor, floor)}, Join},
		"a forgotten node":                {[]Node{member(below, below), member(newest, floor)}, Join},
	} {
		d := Decide(&Node{ID: 1, Level: newest}, row.members)
		require.Equal(t, row.want, d.Step, name)
		if d.Step == Wait {
			require.Contains(t, d.Reason, "node 2 still runs cmq x: "+api.AdviceBelowFloor, name)
		}
	}
}
