package simcmd

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/base/nearest"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/sim"
)

// simOptions are the flags of cmq sim.
type simOptions struct {
	seed     string
	seeds    int
	steps    int
	nodes    int
	sites    bool
	encrypt  *bool // nil: the seed decides
	erase    bool
	mode     string
	faults   []string
	parallel int
	mutants  bool
	trace    bool
	verbose  bool
	failFast bool // stop at the first seed that fails
	history  string

	start uint64 // seed as a number
}

// Sim builds cmq sim.
func Sim(a *app.App) *cobra.Command {
	var o simOptions
	cmd := &cobra.Command{
		Use: "sim", Short: "simulate clusters with faults, and check the results that clients saw", Args: cmdline.ExactArgs(),
		Long: "Simulates whole clusters in one thread, running the real code on simulated disks, networks and clocks that fail. The seed determines\n" +
			"everything that happens. If a run violates a guarantee, the exit code is 1, and the command prints a command line that reproduces\n" +
			"the run. Add --trace to that command line to see what happened.",
	}
	f := cmd.Flags()
	f.StringVar(&o.seed, "seed", "1", "first seed, decimal or 0x…")
	f.IntVar(&o.seeds, "seeds", 0, "number of simulation runs, with consecutive seeds from --seed (default 1, with --mutants 200)")
	f.IntVar(&o.steps, "steps", sim.DefaultSteps, "number of simulated events, per site, after which no more faults are injected")
	f.IntVar(&o.nodes, "nodes", 0, "number of nodes (default: 3, but one in eight runs uses 5 nodes in three zones)")
	f.BoolVar(&o.sites, "sites", false, "simulate two linked clusters of --nodes nodes each (default: in one of eight runs, unless --nodes is given)")
	encrypt := f.Bool("encrypt", false, "encrypt the disks, and check that no key and nonce repeat (default: in one of seven runs, unless --nodes or --sites is given)")
	f.BoolVar(&o.erase, "erase", false, "give the nodes a deadline for deleted data, and search their files (default: in one of five runs, unless --nodes is given)")
	f.StringVar(&o.mode, "mode", "",
		"safety: all faults are repaired, and the clients' history is checked; liveness: a majority of the nodes is repaired, and must serve; default: "+
			"alternate by seed")
	f.StringSliceVar(&o.faults, "faults", nil, "faults to inject, or all, or none (default all: "+strings.Join(sim.FaultNames(), ", ")+")")
	f.IntVar(&o.parallel, "concurrency", runtime.NumCPU(), "number of processes that run simulations in parallel")
	f.BoolVar(&o.mutants, "mutants", false,
		"try each deliberate bug, or only the one in CMQ_MUTANT, and fail unless all are caught (needs the binary that make mutants builds)")
	f.BoolVar(&o.trace, "trace", false, "print what happens, and what the nodes log, to stderr")
	f.BoolVarP(&o.verbose, "verbose", "v", false, "with --trace: also print every message between nodes")
	f.BoolVar(&o.failFast, "fail-fast", false, "stop at the first simulation run that violates a guarantee")
	f.StringVar(&o.history, "history", "", "write the clients' requests and responses to this file, as JSON lines")
	cmd.RunE = func(*cobra.Command, []string) error {
		if f.Changed("encrypt") || o.mutants { // the seeds that catch the mutants do not depend on the share of encrypted runs
			o.encrypt = encrypt
		}
		if err := o.check(); err != nil {
			return err
		}
		if o.mutants {
			return tryMutants(a, o)
		}
		return simulate(a, o)
	}
	return cmd
}

func (o *simOptions) check() (err error) {
	o.start, err = strconv.ParseUint(flagvalue.AsDecimal(o.seed), 0, 64)
	if err != nil {
		return exit.Usagef("--seed %q is not an unsigned 64-bit number", o.seed)
	}
	if o.seeds == 0 {
		o.seeds = 1
		if o.mutants {
			o.seeds = 200
		}
	}
	if o.seeds < 1 || o.steps < 1 || o.nodes < 0 || o.nodes > 7 || o.parallel < 1 {
		return exit.Usagef("--seeds, --steps and --concurrency must be at least 1, and --nodes must be between 1 and 7")
	}
	if o.sites && o.nodes > 3 {
		return exit.Usagef("with --sites, --nodes must be between 1 and 3")
	}
	if m := sim.Mode(o.mode); m != "" && m != sim.Safety && m != sim.Liveness {
		return exit.Usagef("--mode must be %s or %s", sim.Safety, sim.Liveness)
	}
	switch {
	case slices.Equal(o.faults, []string{"all"}):
		o.faults = nil
	case slices.Equal(o.faults, []string{"none"}):
		o.faults = []string{}
	}
	return o.checkFaults()
}

func (o *simOptions) checkFaults() error {
	all := sim.FaultNames()
	for _, name := range o.faults {
		if slices.Contains(all, name) {
			continue
		}
		text := "there is no fault " + strconv.Quote(name)
		if suggestion := nearest.Word(name, all); suggestion != "" {
			text += fmt.Sprintf("; did you mean %q?", suggestion)
		}
		return exit.UsageError{Text: text}
	}
	return nil
}

// config returns the configuration of the simulation for one seed.
func (o *simOptions) config(seed uint64) sim.Config {
	c := sim.Config{Seed: seed, Steps: o.steps, Nodes: o.nodes, Sites: o.sites, Erase: o.erase, Mode: sim.Mode(o.mode), Faults: o.faults, Verbose: o.verbose}
	if c.Nodes == 0 && sim.Erases(seed) {
		c.Erase = true
	}
	if c.Nodes == 0 && !c.Sites {
		c.Nodes, c.Sites, c.Encrypt = sim.NodesOf(seed), sim.HasSites(seed), sim.IsEncrypted(seed)
	}
	if o.encrypt != nil {
		c.Encrypt = *o.encrypt
	}
	if c.Mode == "" {
		c.Mode = []sim.Mode{sim.Safety, sim.Liveness}[seed%2]
	}
	return c
}

func simulate(a *app.App, o simOptions) error {
	start := time.Now()
	run := simulateInProcess
	if o.parallel > 1 && o.seeds >= simChunk && !o.trace && o.history == "" {
		run = simulateInChildren
	}
	s, err := run(a, o)
	if err != nil {
		return err
	}
	s.Seconds = time.Since(start).Seconds()
	for _, f := range s.Failed {
		fmt.Fprintf(a.Stderr, "%s\n  %s\n", f.Replay, strings.Join(f.Violations, "\n  "))
	}
	if err := a.Show(s, nil, s.Rows()); err != nil {
		return err
	}
	if len(s.Failed) > 0 {
		return fmt.Errorf("%d of %d seeds violated a guarantee; reproduce the first with: %s", len(s.Failed), s.Seeds, s.Failed[0].Replay)
	}
	return nil
}

// simulateInProcess simulates the seeds in this process.
func simulateInProcess(a *app.App, o simOptions) (*sim.Summary, error) {
	s := sim.NewSummary()
	for i := range uint64(o.seeds) {
		c := o.config(o.start + i)
		if o.trace {
			c.Trace = a.Stderr
		}
		r, err := runWithHistory(s, c, o.history)
		if err != nil {
			return nil, err
		}
		if o.failFast && len(r.Violations) > 0 {
			break
		}
	}
	return s, nil
}

func runWithHistory(s *sim.Summary, c sim.Config, name string) (*sim.Result, error) {
	if name == "" {
		return s.Run(c), nil
	}
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	c.History = f
	r := s.Run(c)
	return r, f.Close()
}
