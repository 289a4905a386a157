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
	"sync"
	"syscall"
	"text/tabwriter"
	"time"
)

// releaseCheck runs the rows that have not passed, and prints a table of all rows. A result names its commit, and stays
// valid at later commits. Each version has its own directory, so a release never counts the results of an earlier one.
//
//	DIR/lock         locked while a check runs
//	DIR/ROW.json     the row's record
//	DIR/ROW-N.log    the output of the row's Nth failed run, or of the last run after them
type releaseCheck struct {
	rows    []soakTest
	dir     string
	commit  func() (string, error) // see presentCommit
	environ []string
	out     io.Writer
}

// record is what the finished runs of a row have shown.
type record struct {
	Passed   bool
	Failures int           // stays in the table after a pass, because a test that fails by chance is a bug
	Took     time.Duration // of the last run
	Commit   string        // of the last run; empty if the row has not run
}

// checkedRow is a row during a release check.
type checkedRow struct {
	record
	runner *runner
	path   string // of its files, without the suffix
	unmet  error  // why it cannot run on this machine
}

// run runs the rows that only names, even if they have passed before. If it names none, run continues with all rows that
// have not passed. Either way it returns nil only if all rows have passed.
func (c releaseCheck) run(ctx context.Context, only []string) error {
	if err := errors.Join(checkNames(c.rows, only), c.checkEnvironment()); err != nil {
		return err
	}
	if err := os.MkdirAll(c.dir, 0o755); err != nil {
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
	rows, err := c.load(only)
	if err != nil {
		return err
	}
	c.out = &lockedWriter{w: c.out}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var waiting sync.WaitGroup
	for _, row := range rows {
		selected := len(only) == 0 || slices.Contains(only, row.runner.soakTest.name)
		run := func() {
			if err := c.runRow(ctx, row); err != nil {
				stop(err)
			}
		}
		switch {
		case ctx.Err() != nil || !selected || row.Passed || row.unmet != nil:
		case row.runner.soakTest.waits:
			waiting.Go(run)
		default:
			run()
		}
	}
	waiting.Wait()
	stopped := context.Cause(ctx)
	if errors.Is(stopped, context.Canceled) {
		stopped = errors.New("interrupted; run the same command to continue")
	}
	return errors.Join(stopped, c.summarize(rows))
}

// lockedWriter lets concurrent rows write to one output.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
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
// The earlier pass of a row that is to be repeated no longer counts.
func (c releaseCheck) load(repeat []string) (rows []*checkedRow, err error) {
	for _, p := range c.rows {
		row := &checkedRow{path: filepath.Join(c.dir, p.name)}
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
		if row.Passed && slices.Contains(repeat, p.name) {
			row.record = record{Failures: row.Failures}
			if err := row.save(); err != nil {
				return nil, err
			}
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
func (c releaseCheck) runRow(ctx context.Context, row *checkedRow) error {
	p := row.runner.soakTest
	commit, err := c.commit()
	if err != nil {
		return err
	}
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
		return ctx.Err()
	}
	after, err := c.commit()
	if err != nil {
		return err
	}
	if after != commit {
		commit += ", then " + after
	}
	if failure != nil {
		row.Failures++
	}
	row.Passed, row.Commit, row.Took = failure == nil, commit, time.Since(start).Round(time.Second)
	return row.save()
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
func (c releaseCheck) summarize(rows []*checkedRow) error {
	present, err := c.commit()
	if err != nil {
		return err
	}
	fmt.Fprintf(c.out, "\nRelease check in %s; the present commit is %s\n\n", c.dir, present)
	table := tabwriter.NewWriter(c.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "row\tresult\tcommit\tplanned\ttime\tfailed runs")
	passed, elsewhere, total := 0, 0, time.Duration(0)
	for _, row := range rows {
		result, commit, took, failures := "NOT RUN", "-", "-", "0"
		if row.Commit != "" {
			result, commit, took = "FAILED", row.Commit, row.Took.String()
			if !row.runner.soakTest.waits {
				total += row.Took
			}
		}
		switch {
		case row.Passed:
			result = "passed"
			passed++
		case row.Commit == "" && row.unmet != nil:
			result = "CANNOT RUN"
		}
		if row.Commit != present {
			elsewhere++
		}
		if row.Failures > 0 {
			failures = fmt.Sprintf("%d, see %s", row.Failures, row.log(row.Failures))
		}
		p := row.runner.soakTest
		fmt.Fprintf(table, "%s\t%s\t%s\t%dm\t%s\t%s\n", p.name, result, commit, p.minutes, took, failures)
	}
	fmt.Fprintf(table, "total\t\t\t%dm\t%v\t\n", plannedMinutes(c.rows), total)
	if err := table.Flush(); err != nil {
		return err
	}
	if passed < len(rows) {
		return fmt.Errorf("only %d of %d rows have passed", passed, len(rows))
	}
	fmt.Fprintf(c.out, "\nAll %d rows have passed.\n", passed)
	if elsewhere > 0 {
		fmt.Fprintf(c.out, "%d of them ran on another commit. To run all again, delete %s.\n", elsewhere, c.dir)
	}
	return nil
}
