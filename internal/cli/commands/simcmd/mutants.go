package simcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/sim"
)

// mutantResult records whether and how the simulation caught one mutant.
type mutantResult struct {
	Mutant string `json:"mutant"`
	Seed   uint64 `json:"seed,omitempty"`
	Check  string `json:"check,omitempty"`
	Caught bool   `json:"caught"`
	what   string
}

// tryMutants tries every mutant, or only the one that the environment selects. A mutant counts as caught only if the failing seed passes
// without it.
func tryMutants(a *app.App, o simOptions) error {
	mutants := sim.Mutants()
	if len(mutants) == 0 {
		return exit.Usagef("this binary was built without mutants (deliberate bugs); to build and run one that has them, run in the source tree: make mutants")
	}
	if o.mode == "" {
		o.mode = string(sim.Safety)
	}
	o.nodes = cmp.Or(o.nodes, 3)
	selected := func(m sim.Mutant) bool { return slices.Contains(a.Environ, sim.MutantVariable+"="+m.Name) }
	if i := slices.IndexFunc(mutants, selected); i >= 0 {
		mutants = mutants[i : i+1]
	}
	var (
		list    = catchMutants(a, o, mutants)
		rows    [][]string
		missing []string
	)
	for i, c := range list {
		if !c.Caught {
			missing = append(missing, c.Mutant)
			rows = append(rows, []string{c.Mutant, "not caught", mutants[i].Sentence})
			continue
		}
		rows = append(rows, []string{c.Mutant, strconv.FormatUint(c.Seed, 10), c.what})
	}
	if err := a.Show(list, []string{"mutant", "caught at seed", "violation"}, rows); err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("these mutants (deliberate bugs) were not caught within %d seeds: %s", o.seeds, strings.Join(missing, ", "))
	}
	return nil
}

// catchMutants tries the mutants in parallel. That takes minutes, so it reports each result at once.
func catchMutants(a *app.App, o simOptions, mutants []sim.Mutant) []mutantResult {
	var (
		work    errgroup.Group
		mu      sync.Mutex // for a.Stderr
		results = make([]mutantResult, len(mutants))
	)
	work.SetLimit(o.parallel)
	for i, m := range mutants {
		work.Go(func() error {
			results[i] = catchMutant(a, o, m)
			outcome := "not caught"
			if results[i].Caught {
				outcome = fmt.Sprintf("caught at seed %d", results[i].Seed)
			}
			mu.Lock()
			defer mu.Unlock()
			fmt.Fprintf(a.Stderr, "%d of %d: %s %s\n", i+1, len(mutants), m.Name, outcome)
			return nil
		})
	}
	_ = work.Wait() // no function returns an error
	return results
}

// catchMutant searches for a seed that fails with the mutant and passes without it. It begins with the mutant's own seed.
func catchMutant(a *app.App, o simOptions, m sim.Mutant) mutantResult {
	o.failFast, o.erase = true, o.erase || m.Erase
	if m.Sites { // with one node per site, a run has many more site switches
		o.sites, o.nodes = true, 1
	}
	end := o.start + uint64(o.seeds)
	if m.Seed > o.start && m.Seed < end {
		if result := searchSeeds(a, o, m, m.Seed, m.Seed+1); result.Caught {
			return result
		}
	}
	return searchSeeds(a, o, m, o.start, end)
}

// searchSeeds finds the first seed in [first, end) that catches the mutant.
func searchSeeds(a *app.App, o simOptions, m sim.Mutant, first, end uint64) mutantResult {
	for first < end {
		seed, what := firstFailure(a, o, m.Name, first, int(end-first))
		if what == "" {
			break
		}
		if s, err := runSimChild(o.arguments(seed, 1), withMutant(a, "")); err == nil && len(s.Failed) == 0 {
			check, _, _ := strings.Cut(what, ":")
			return mutantResult{Mutant: m.Name, Seed: seed, Check: check, Caught: true, what: output.OneLine(what, 100)}
		}
		first = seed + 1
	}
	return mutantResult{Mutant: m.Name}
}

// firstFailure runs seeds with a mutant, chunk by chunk, until a seed fails. A crash of the child also counts as a failure. The
// seeds of that chunk are then run one by one, to find the seed that crashes.
func firstFailure(a *app.App, o simOptions, mutant string, first uint64, seeds int) (seed uint64, what string) {
	for seeds > 0 {
		n := min(simChunk, seeds)
		s, err := runSimChild(o.arguments(first, n), withMutant(a, mutant))
		if err != nil && n > 1 {
			for i := range uint64(n) {
				if s, err := runSimChild(o.arguments(first+i, 1), withMutant(a, mutant)); err != nil {
					return first + i, "crash: " + err.Error()
				} else if len(s.Failed) > 0 {
					return first + i, s.Failed[0].Violations[0]
				}
			}
		} else if err != nil {
			return first, "crash: " + err.Error()
		} else if len(s.Failed) > 0 {
			return s.Failed[0].Seed, s.Failed[0].Violations[0]
		}
		first += uint64(n)
		seeds -= n
	}
	return 0, ""
}

// withMutant returns the environment with the named mutant selected, or with none if name is empty.
func withMutant(a *app.App, name string) []string {
	var environ []string
	for _, e := range a.Environ {
		if !strings.HasPrefix(e, sim.MutantVariable+"=") {
			environ = append(environ, e)
		}
	}
	if name != "" {
		environ = append(environ, sim.MutantVariable+"="+name)
	}
	return environ
}
