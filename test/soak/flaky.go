package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// suite is a value of the variable SUITE.
type suite struct {
	test  goTest
	needs needs
}

// suites correspond to the targets of the Makefile, and to the soak test "large".
var suites = map[string]suite{
	"test":        {test: goTest{small: true}},
	"large":       {},
	"race":        {goTest{tag: "integration", race: true, small: true}, needs{programs: slices.Concat(compiler, integrationTools)}},
	"integration": {goTest{tag: "integration", flags: []string{"-p", "4", "-parallel", "6"}}, needs{programs: integrationTools}},
}

// flaky is a step that runs a suite RUNS times while it keeps BUSY cores busy, and reports how often each test failed.
type flaky struct{}

func (flaky) run(ctx context.Context, r *runner) error {
	runs, err := r.number("RUNS", 1)
	if err != nil {
		return err
	}
	busy, err := r.number("BUSY", 0)
	if err != nil {
		return err
	}
	s, known := suites[r.env["SUITE"]]
	if !known {
		return fmt.Errorf("SUITE is %q; it must be one of %s", r.env["SUITE"], strings.Join(slices.Sorted(maps.Keys(suites)), ", "))
	}
	if err := s.needs.check(r); err != nil {
		return fmt.Errorf("the suite %s cannot run here:\n%w", r.env["SUITE"], err)
	}
	s.test.packages = strings.Fields(r.env["PACKAGES"])
	r.announce(s.test.args(r.limit))

	stop := keepBusy(busy)
	defer stop()
	t := &tally{out: r.out, dir: filepath.Join(".build", "soak", fmt.Sprintf("flaky-%s-%d", time.Now().Format("20060102-150405"), os.Getpid()))}
	for t.runs < runs {
		start := time.Now()
		found, exit := s.test.collect(ctx, r, nil)
		if ctx.Err() != nil { // the interrupted run does not count
			return errors.Join(fmt.Errorf("interrupted in run %d of %d", t.runs+1, runs), t.summarize())
		}
		if err := t.record(found, exit, time.Since(start)); err != nil {
			return errors.Join(err, t.summarize())
		}
	}
	return t.summarize()
}

// keepBusy keeps the given number of cores busy until the returned function is called.
func keepBusy(cores int) (stop func()) {
	previous := runtime.GOMAXPROCS(cores + 1) // one more thread reads the output of the tests
	var stopped atomic.Bool
	for range cores {
		go func() {
			for !stopped.Load() {
			}
		}()
	}
	return func() {
		stopped.Store(true)
		runtime.GOMAXPROCS(previous)
	}
}

// tally counts the failures of repeated runs.
type tally struct {
	out io.Writer
	dir string // receives a file for each failed run

	runs, failedRuns int
	failures         map[string]int // for each entry of results.failed, the number of runs that had it
}

// record counts one run and prints a line about it. exit is the error of the go test process.
func (t *tally) record(found *results, exit error, took time.Duration) error {
	failed := found.failed
	if exit != nil && len(failed) == 0 {
		failed = []string{"go test (" + exit.Error() + ")"}
	}
	if len(failed) == 0 && len(found.passed) == 0 {
		return errors.New("no test ran; check PACKAGES and SUITE")
	}
	t.runs++
	took = took.Round(100 * time.Millisecond)
	if len(failed) == 0 {
		fmt.Fprintf(t.out, "run %d: %v, %d tests passed\n", t.runs, took, len(found.passed))
		return nil
	}
	t.failedRuns++
	if t.failures == nil {
		t.failures = map[string]int{}
	}
	for _, name := range failed {
		t.failures[name]++
	}
	fmt.Fprintf(t.out, "run %d: %v, FAILED: %s\n", t.runs, took, strings.Join(failed, ", "))
	if err := os.MkdirAll(t.dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(t.dir, fmt.Sprintf("run-%d.txt", t.runs)), []byte(found.report.String()), 0o644)
}

// summarize prints the failure rates, highest first, and returns an error if any run failed.
func (t *tally) summarize() error {
	if t.failedRuns == 0 {
		fmt.Fprintf(t.out, "0 of %d runs failed\n", t.runs)
		return nil
	}
	names := slices.SortedFunc(maps.Keys(t.failures), func(a, b string) int { return cmp.Or(t.failures[b]-t.failures[a], cmp.Compare(a, b)) })
	fmt.Fprintln(t.out, "\nfailures/runs")
	for _, name := range names {
		fmt.Fprintf(t.out, "%13s  %s\n", fmt.Sprintf("%d/%d", t.failures[name], t.runs), name)
	}
	return fmt.Errorf("%d of %d runs failed; their output is in %s", t.failedRuns, t.runs, t.dir)
}
