package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
)

func TestStepsForLoadWaitWhileSpreadIsOff(t *testing.T) {
	plan := func(_ *meta.Table, byLoad bool) []controller.Step {
		steps := []controller.Step{{Name: "drained", Verb: "retire"}}
		if !byLoad {
			return steps
		}
		return append(steps,
			controller.Step{Name: "far", Verb: "move"},
			controller.Step{Name: "hot", Verb: "stay", Waits: "it is pinned"})
	}
	for spread, want := range map[bool][]string{
		true:  {"", "", "it is pinned"},
		false: {"", "cluster.spread or cluster.balance is off", "it is pinned"},
	} {
		p := Placement{Spread: spread, Plan: plan}
		var waits []string
		for _, s := range p.plannedSteps(nil) {
			waits = append(waits, s.Waits)
		}
		require.Equal(t, want, waits, "spread: %v", spread)
	}
}
