//go:build integration

package cli_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/sim"
)

func TestSim(t *testing.T) {
	history := filepath.Join(t.TempDir(), "history")
	code, out, errs := call(t, "", "", "sim", "--seed", "0x32", "--steps", "2000", "--mode", "safety", "--history", history)
	require.Equal(t, exit.OK, code, errs)
	require.Contains(t, out, "seeds       1, 0 failed, 1 simulated twice")
	lines, err := os.ReadFile(history)
	require.NoError(t, err)
	require.Contains(t, string(lines), `"type":"invoke"`)

	code, out, _ = call(t, "", "", "sim", "--seeds", "2", "--steps", "500", "--faults", "none", "-o", "json")
	require.Equal(t, exit.OK, code)
	s := sim.NewSummary()
	require.NoError(t, json.Unmarshal([]byte(out), s))
	require.Equal(t, 2, s.Seeds)
	require.Empty(t, s.Faults)

	_, _, errs = call(t, "", "", "sim", "--seed", "3", "--steps", "300", "--trace")
	require.Contains(t, errs, "node 1 starts")
}

func TestSimUsage(t *testing.T) {
	for _, row := range []struct{ says, flag, value string }{
		{"is not an unsigned 64-bit number", "--seed", "x"},
		{"at least 1", "--seeds", "-1"},
		{"between 1 and 7", "--nodes", "9"},
		{"safety or liveness", "--mode", "fast"},
		{`did you mean "crash"`, "--faults", "crush"},
	} {
		code, _, errs := call(t, "", "", "sim", row.flag, row.value)
		require.Equal(t, exit.Usage, code)
		require.Contains(t, errs, row.says)
	}
	code, _, errs := call(t, "", "", "sim", "--mutants")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "make mutants")
}
