//go:build mutants

package caught

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/mutants"
	"github.com/opencmq/cmq/test/support/tier"
)

const mutantVariable = "CMQ_MUTANT"

// scriptRuns is how often a script may run to catch its bug. A script does not fix latencies or the order of goroutines.
const scriptRuns = 20

func TestMain(m *testing.M) {
	if err := os.Chdir(".."); err != nil { // the paths of package mutants are relative to its folder
		panic(err)
	}
	m.Run()
}

// TestCaught enables each bug, and checks that its test or the simulation fails. The same test or seed must pass without the bug.
func TestCaught(t *testing.T) {
	list := selected(t, mutants.Load(t))
	r := &runner{dir: t.TempDir()}
	r.writeOverlay(t, mutants.PatchedFiles(t, list)) // fewer patches leave more of the build cache valid
	for _, m := range list {
		t.Run(m.Name, func(t *testing.T) {
			if m.Simulated {
				r.simulate(t, m)
			} else {
				r.runTest(t, m)
			}
		})
	}
}

// selected returns the mutants that the environment names, or all.
func selected(t *testing.T, all []*mutants.Mutant) (list []*mutants.Mutant) {
	names := os.Getenv(mutantVariable)
	if names == "" {
		return all
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(all, func(m *mutants.Mutant) bool { return m.Name == name })
		require.NotEqual(t, -1, i, "%s names %q, which is not a mutant in test/mutants/testdata", mutantVariable, name)
		list = append(list, all[i])
	}
	return list
}

// runner builds and runs programs that have the selected patches.
type runner struct {
	dir       string
	overlay   string     // the file for go build -overlay
	recording sync.Mutex // guards the patch files
}

func (r *runner) writeOverlay(t *testing.T, patched map[string]string) {
	replace := make(map[string]string)
	for name, text := range patched {
		replace[name] = filepath.Join(r.dir, strings.ReplaceAll(name, "/", "-"))
		require.NoError(t, os.WriteFile(replace[name], []byte(text), 0o600))
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	require.NoError(t, err)
	r.overlay = filepath.Join(r.dir, "overlay.json")
	require.NoError(t, os.WriteFile(r.overlay, data, 0o600))
}

// build returns the program that a go command makes of a package. The mutants of one package share it.
func (r *runner) build(t *testing.T, pkg string, command ...string) string {
	program := filepath.Join(r.dir, pkg, command[0]+".exe")
	if _, err := os.Stat(program); err != nil {
		mutants.RunGo(t, append(command, "-overlay", r.overlay, "-o", program, "./"+pkg)...)
	}
	return program
}

func (r *runner) runTest(t *testing.T, m *mutants.Mutant) {
	program := r.build(t, m.Pkg, "test", "-c", "-vet=off", "-tags", "integration")
	run := func(bug string) (string, error) {
		pattern := "^" + strings.ReplaceAll(m.Test, "/", "$/^") + "$"
		cmd := exec.CommandContext(t.Context(), program, "-test.run", pattern, "-test.timeout", "10m")
		cmd.Dir = filepath.Join(mutants.Root, m.Pkg)
		cmd.Env = append(os.Environ(), mutantVariable+"="+bug, tier.Variable+"=large")
		if bug != "" {
			cmd.Env = append(cmd.Env, "RAPID_NOFAILFILE=1", "RAPID_SHRINKTIME=0s") // an expected failure needs no report
		}
		if bug != "" && m.Script() != "" {
			cmd.Args = append(cmd.Args, "-test.failfast", "-test.count", fmt.Sprint(scriptRuns))
		}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	out, err := run("")
	require.NoError(t, err, "%s fails without the bug:\n%s", m.Test, out)
	out, err = run(m.Name)
	require.Error(t, err, "%s passes with this bug: %s", m.Test, m.Bug)
	require.Contains(t, out, "--- FAIL: "+m.Test)
	if m.Script() != "" {
		t.Log(out)
	}
}

func (r *runner) simulate(t *testing.T, m *mutants.Mutant) {
	program := r.build(t, "cmd/cmq", "build")
	t.Parallel()
	var errs strings.Builder
	cmd := exec.CommandContext(t.Context(), program, "sim", "--mutants", "-o", "json")
	cmd.Env, cmd.Stderr = append(os.Environ(), mutantVariable+"="+m.Name), &errs
	out, err := cmd.Output()
	require.NoError(t, err, "%s\n%s", m.Bug, &errs)
	var results []struct {
		Seed  uint64
		Check string
	}
	require.NoError(t, json.Unmarshal(out, &results))
	require.Len(t, results, 1)
	t.Logf("caught at seed %d: %s", results[0].Seed, results[0].Check)
	if os.Getenv("CMQ_RECORD_SEEDS") != "" {
		r.recordSeed(t, m, results[0].Seed)
	}
}

// recordSeed writes the seed into the sim line of the mutant's patch.
func (r *runner) recordSeed(t *testing.T, m *mutants.Mutant, seed uint64) {
	r.recording.Lock()
	defer r.recording.Unlock()
	text, err := os.ReadFile(m.File)
	require.NoError(t, err)
	line := regexp.MustCompile(`(?m)^(mutant ` + m.Name + `\n(?:.*\n)*?sim.*?)(?: --seed \d+)?$`)
	require.NoError(t, os.WriteFile(m.File, line.ReplaceAll(text, fmt.Appendf(nil, "${1} --seed %d", seed)), 0o644))
}
