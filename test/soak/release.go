package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

// releaseCheck runs the rows that have not passed with the present source tree, and prints a table of all rows.
//
//	DIR/lock              locked while a check runs
//	DIR/TREE/ROW.json     the row's record; TREE is the checksum of the source files
//	DIR/TREE/ROW-N.log    the output of the row's Nth run; an interrupted run does not count
type releaseCheck struct {
	rows    []soakTest
	dir     string
	files   func() ([]string, error) // lists the source files
	environ []string
	out     io.Writer
}

// record is what the finished runs of a row have shown with one source tree.
type record struct {
	Passed   bool
	Failures int           // stays in the table after a pass, because a test that fails by chance is a bug
	Took     time.Duration // of the last run
}

// checkedRow is a row during a release check.
type checkedRow struct {
	record
	runner *runner
	path   string // of its files, without the suffix
	unmet  error  // why it cannot run on this machine
}

// run runs the rows that only names, or all if it is empty. Either way it returns nil only if all rows have passed.
func (c releaseCheck) run(ctx context.Context, only []string) error {
	if err := errors.Join(c.checkNames(only), c.checkEnvironment()); err != nil {
		return err
	}
	tree, err := c.tree()
	if err != nil {
		return err
	}
	dir := filepath.Join(c.dir, tree)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	lock, err := os.Create(filepath.Join(c.dir, "lock"))
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return fmt.Errorf("cannot lock %s: %w; wait until the other release check has ended", lock.Name(), err)
	}
	rows, err := c.load(dir)
	if err != nil {
		return err
	}
	var stopped error
	for _, row := range rows {
		selected := len(only) == 0 || slices.Contains(only, row.runner.soakTest.name)
		if stopped == nil && selected && !row.Passed && row.unmet == nil {
			stopped = c.runRow(ctx, row, tree)
		}
	}
	return errors.Join(stopped, c.summarize(rows, tree))
}

func (c releaseCheck) checkNames(names []string) error {
	var known []string
	for _, p := range c.rows {
		known = append(known, p.name)
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("the release check has no row %q; its rows are %s", name, strings.Join(known, ", "))
		}
	}
	return nil
}

// neutralVariables choose directories or tune the runtime. They do not change what a row tests.
var neutralVariables = []string{"CMQ_BENCH_DIR", "CMQ_FAULTS_DIR", "CMQ_LOGS", "CMQ_SHOTS", "CMQ_SQS_CLIENTS", "GOGC"}

// checkEnvironment refuses variables with which a row could pass at another size, or with another program (CMQ_BIN).
func (c releaseCheck) checkEnvironment() error {
	hasDefault := map[string]bool{}
	for _, p := range c.rows {
		for _, d := range p.defaults {
			name, _, _ := strings.Cut(d, "=")
			hasDefault[name] = true
		}
	}
	var refused []string
	for _, v := range c.environ {
		name, _, _ := strings.Cut(v, "=")
		if (hasDefault[name] || strings.HasPrefix(name, "CMQ_")) && !slices.Contains(neutralVariables, name) {
			refused = append(refused, name)
		}
	}
	if len(refused) > 0 {
		return fmt.Errorf("the release check runs only with the rows' own settings; unset %s, or use make soak",
			strings.Join(refused, " "))
	}
	return nil
}

// load reads the records. It reports all unmet requirements at once, so that nobody learns of one hours later.
func (c releaseCheck) load(dir string) (rows []*checkedRow, err error) {
	for _, p := range c.rows {
		row := &checkedRow{path: filepath.Join(dir, p.name)}
		row.runner, err = newRunner(p, c.environ, io.Discard)
		if err != nil {
			return nil, err
		}
		data, err := os.ReadFile(row.path + ".json")
		if err == nil {
			err = json.Unmarshal(data, &row.record)
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("cannot read %s.json: %w; delete it to run the row again", row.path, err)
		}
		if !row.Passed {
			row.unmet = p.needs.check(row.runner)
		}
		if row.unmet != nil {
			fmt.Fprintf(c.out, "%s cannot run here:\n%v\n", p.name, row.unmet)
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// runRow runs a row and records whether it passed. An error means that the release check cannot continue.
func (c releaseCheck) runRow(ctx context.Context, row *checkedRow, tree string) error {
	p := row.runner.soakTest
	log, err := os.Create(row.log(row.Failures + 1))
	if err != nil {
		return err
	}
	defer log.Close()
	fmt.Fprintf(c.out, "%s started, and takes %s; its output goes to %s\n", p.name, p.duration(), log.Name())
	row.runner.out = log
	start := time.Now()
	failure := row.runner.runSteps(ctx)
	if failure != nil {
		fmt.Fprintln(io.MultiWriter(log, c.out), failure)
	}
	if ctx.Err() != nil {
		return errors.New("interrupted; run the same command to continue")
	}
	after, err := c.tree()
	if err != nil {
		return err
	}
	// A failure counts even if the tree has changed, because a failing fuzzer changes it.
	if failure != nil {
		row.Failures++
	}
	row.Passed = failure == nil && after == tree
	row.Took = time.Since(start).Round(time.Second)
	if err := row.save(); err != nil {
		return err
	}
	if after != tree {
		return fmt.Errorf("source files changed while %s ran (see git status); the table is for the earlier files", p.name)
	}
	return nil
}

func (row *checkedRow) log(run int) string { return fmt.Sprintf("%s-%d.log", row.path, run) }

// save replaces the record in one step, so that a killed check leaves no partial record.
func (row *checkedRow) save() error {
	data, err := json.Marshal(row.record)
	if err != nil {
		return err
	}
	if err := os.WriteFile(row.path+".new", data, 0o644); err != nil {
		return err
	}
	return os.Rename(row.path+".new", row.path+".json")
}

// summarize prints the table, and returns an error unless all rows have passed.
func (c releaseCheck) summarize(rows []*checkedRow, tree string) error {
	fmt.Fprintf(c.out, "\nRelease check of source tree %s\n\n", tree)
	table := tabwriter.NewWriter(c.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "row\tresult\ttime\tfailed runs")
	passed := 0
	for _, row := range rows {
		result, took, failures := "NOT RUN", "-", "0"
		switch {
		case row.Passed:
			result, took = "passed", row.Took.String()
			passed++
		case row.Failures > 0:
			result, took = "FAILED", row.Took.String()
		case row.unmet != nil:
			result = "CANNOT RUN"
		}
		if row.Failures > 0 {
			failures = fmt.Sprintf("%d, see %s", row.Failures, row.log(row.Failures))
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", row.runner.soakTest.name, result, took, failures)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if passed < len(rows) {
		return fmt.Errorf("only %d of %d rows have passed", passed, len(rows))
	}
	fmt.Fprintf(c.out, "\nAll %d rows have passed.\n", passed)
	return nil
}
