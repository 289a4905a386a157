package simcmd

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/sim"
)

func TestSimChildGetsTheSameSimulation(t *testing.T) {
	o := simOptions{steps: 77, nodes: 5, mode: "liveness", faults: []string{"cut", "crash"}, failFast: true}
	require.Equal(t, []string{"sim", "-o", "json", "--concurrency", "1", "--seed", "9", "--seeds", "3", "--steps", "77", "--nodes", "5",
		"--mode", "liveness", "--faults", "cut,crash", "--fail-fast"}, o.arguments(9, 3))
	o.faults = []string{}
	require.Contains(t, o.arguments(9, 3), "none")
	a := &app.App{Environ: []string{"A=b", sim.MutantVariable + "=ApplyOrder"}}
	require.Equal(t, []string{"A=b"}, withMutant(a, ""))
	require.Equal(t, []string{"A=b", sim.MutantVariable + "=TornTailKept"}, withMutant(a, "TornTailKept"))
}
