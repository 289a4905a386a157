package simcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/sim"
)

// A simulation replaces the process's source of randomness, and a mutant (a deliberate bug) is selected for a whole process. So
// parallel seeds and mutants run in child processes of this same program.

// simChunk is how many seeds one process gets at a time.
const simChunk = 25

// arguments returns the command line of a child process for a range of seeds.
func (o *simOptions) arguments(first uint64, seeds int) []string {
	args := []string{
		"sim", "-o", "json", "--concurrency", "1", "--seed", strconv.FormatUint(first, 10), "--seeds", strconv.Itoa(seeds),
		"--steps", strconv.Itoa(o.steps), "--nodes", strconv.Itoa(o.nodes), "--mode", o.mode,
	}
	if o.faults != nil {
		list := strings.Join(o.faults, ",")
		list = cmp.Or(list, "none")
		args = append(args, "--faults", list)
	}
	if o.erase {
		args = append(args, "--erase")
	}
	if o.sites {
		args = append(args, "--sites")
	}
	if o.encrypt != nil {
		args = append(args, "--encrypt="+strconv.FormatBool(*o.encrypt))
	}
	if o.failFast {
		args = append(args, "--fail-fast")
	}
	return args
}

// runSimChild runs this program as a child process, and parses the summary that it prints. It returns an error if the child ends
// without a summary.
func runSimChild(args []string, environ []string) (*sim.Summary, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(program, args...)
	var out, errs bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = environ, &out, &errs
	failed := cmd.Run()
	s := sim.NewSummary()
	if err := json.NewDecoder(&out).Decode(s); err != nil || s.Seeds == 0 {
		return nil, fmt.Errorf("a simulation ended early (%v): cmq %s\n%s", failed, strings.Join(args, " "), lastLines(errs.String(), 20))
	}
	return s, nil
}

func lastLines(s string, n int) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	return strings.Join(lines[max(len(lines)-n, 0):], "\n")
}

// simulateInChildren shares the seeds among processes, chunk by chunk.
func simulateInChildren(a *app.App, o simOptions) (*sim.Summary, error) {
	var (
		mu       sync.Mutex
		wg       sync.WaitGroup
		total    = sim.NewSummary()
		next     uint64
		firstErr error
	)
	take := func() (first uint64, seeds int) {
		mu.Lock()
		defer mu.Unlock()
		if firstErr != nil || o.failFast && len(total.Failed) > 0 || next >= uint64(o.seeds) {
			return 0, 0
		}
		first, seeds = o.start+next, min(simChunk, o.seeds-int(next))
		next += uint64(seeds)
		return first, seeds
	}
	work := func() {
		defer wg.Done()
		for first, seeds := take(); seeds > 0; first, seeds = take() {
			s, err := runSimChild(o.arguments(first, seeds), a.Environ)
			mu.Lock()
			if err != nil {
				firstErr = err
			} else {
				total.Merge(s)
			}
			mu.Unlock()
		}
	}
	for range o.parallel {
		wg.Add(1)
		go work()
	}
	wg.Wait()
	return total, firstErr
}
