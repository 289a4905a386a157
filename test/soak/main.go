// Soak runs the soak tests: tests and benchmarks that take too long, or need too many resources, for continuous integration.
//
//	make soak                 lists the soak tests, with their requirements and durations
//	make soak NAME=failover   runs one soak test; the same as: go run ./test/soak failover
//
// It installs no system packages, and it exits with 0 only if the soak test ran and passed. The soak tests are defined in table.go.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/opencmq/cmq/internal/base/nearest"
)

func main() {
	// The commands of a soak test run in sessions of their own, so signals from the terminal reach them only through this process.
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) == 0 || args[0] == "" {
		printTable(out)
		return nil
	}
	if len(args) > 1 {
		return fmt.Errorf("got %d arguments, but takes only the name of one soak test; set variables in the environment", len(args))
	}
	p, err := find(args[0])
	if err != nil {
		return err
	}
	if _, err := os.Stat("test/soak"); err != nil {
		return errors.New("run this command from the root of the repository")
	}
	r, err := newRunner(p, os.Environ(), out)
	if err != nil {
		return err
	}
	if err := p.needs.check(r); err != nil {
		return fmt.Errorf("%s cannot run here:\n%w", p.name, err)
	}
	fmt.Fprintf(out, "soak: %s: %s\nsoak: takes %s\n", p.name, p.shows, p.duration())
	if p.needs.quiet {
		fmt.Fprintln(out, "soak: its timings are valid only if the machine does nothing else")
	}
	start := time.Now()
	for _, s := range p.steps {
		if err := s.run(ctx, r); err != nil {
			return fmt.Errorf("%s FAILED after %v: %w", p.name, time.Since(start).Round(time.Second), err)
		}
	}
	fmt.Fprintf(out, "soak: %s passed in %v\n", p.name, time.Since(start).Round(time.Second))
	return nil
}

// find returns the soak test with the given name.
func find(name string) (soakTest, error) {
	var names []string
	for _, p := range soakTests() {
		if p.name == name {
			return p, nil
		}
		names = append(names, p.name)
	}
	hint := nearest.Hint(name, names)
	if hint == "" {
		hint = "; `make soak` lists the soak tests"
	}
	return soakTest{}, fmt.Errorf("there is no soak test named %q%s", name, hint)
}
