package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
)

// pairs shows whether a change made cmq slower. This program and an older one serve the same load alternately, and each figure is
// compared within a pair of runs.
func pairs(o *options) error {
	older, cleanup, err := olderProgram(o.old)
	if err != nil {
		return err
	}
	defer cleanup()
	over := []string{"--tcp-addr", "127.0.0.1:0"}
	before := &variant{name: "old", bin: older, flags: over, newClient: (*cluster).tcpClient, load: singles}
	now := &variant{name: "new", bin: o.bin, flags: over, newClient: (*cluster).tcpClient, load: singles}
	if err := o.runAlternating(5, names("q", 1), before, now); err != nil {
		return err
	}
	for _, row := range []struct {
		what     string
		old, now []float64
		more     bool // true if a higher value is better
	}{{"sent a second", before.sent, now.sent, true}, {"received and deleted a second", before.consumed, now.consumed, true},
		{"µs of processor a message, of all nodes", before.cpu, now.cpu, false}} {
		o.report.figure("%s: %.1f old, %.1f new; %s", row.what, median(row.old), median(row.now), describeRatios(row.old, row.now, row.more))
	}
	return nil
}

// pairRatios divides each new value by the old value of its pair.
func pairRatios(old, now []float64) (ratios []float64) {
	for i := range old {
		ratios = append(ratios, now[i]/old[i])
	}
	return ratios
}

// describeRatios summarizes the ratios of new to old values. more is true if a higher value is better.
func describeRatios(old, now []float64, more bool) string {
	ratios, worse := pairRatios(old, now), 0
	for _, r := range ratios {
		if r != 1 && (r < 1) == more {
			worse++
		}
	}
	return fmt.Sprintf("ratio %.3f (%.3f to %.3f), worse in %d of %d pairs", median(ratios), slices.Min(ratios), slices.Max(ratios), worse, len(ratios))
}

// baseRevision returns the commit at which the branch left main. On main with a clean work tree, it returns the previous commit.
func baseRevision() (revision string, err error) {
	base, err := output("git", "merge-base", "main", "HEAD")
	if err != nil {
		return "", err
	}
	if differs, err := output("git", "status", "--porcelain"); err != nil || differs != "" {
		return base, err
	}
	if head, err := output("git", "rev-parse", "HEAD"); err != nil || head != base {
		return base, err
	}
	return "HEAD~1", nil
}

// olderProgram returns the path of the older cmq. name is a binary, or a revision to build. An empty name stands for baseRevision.
func olderProgram(name string) (bin string, cleanup func(), err error) {
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() {
		bin, err = filepath.Abs(name)
		return bin, func() {}, err
	}
	if name == "" {
		if name, err = baseRevision(); err != nil {
			return "", nil, err
		}
	}
	commit, err := output("git", "log", "-1", "--format=%h %s", name, "--")
	if err != nil {
		return "", nil, err
	}
	fmt.Println("old:", commit)
	dir, err := os.MkdirTemp("", "cmq-bench-old-")
	if err != nil {
		return "", nil, err
	}
	cleanup = func() { os.RemoveAll(dir) }
	bin = filepath.Join(dir, "cmq")
	for _, step := range [][]string{
		{"git", "archive", "--output", filepath.Join(dir, "source.tar"), name},
		{"tar", "--extract", "--directory", dir, "--one-top-level=source", "--file", filepath.Join(dir, "source.tar")},
		{"go", "-C", filepath.Join(dir, "source"), "build", "-buildvcs=false", "-o", bin, "./cmd/cmq"},
	} {
		if _, err := output(step[0], step[1:]...); err != nil {
			cleanup()
			return "", nil, err
		}
	}
	return bin, cleanup, nil
}

// output runs a command and returns its standard output.
func output(name string, args ...string) (string, error) {
	out, err := exec.Command(name, args...).Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		err = fmt.Errorf("%s %s: %s", name, strings.Join(args, " "), strings.TrimSpace(string(exit.Stderr)))
	}
	return strings.TrimSpace(string(out)), err
}

// outstanding is the number of calls that singles keeps in flight.
const outstanding = 1000

// singles sends messages over TCP, one per request, and then receives and deletes them. It returns both rates.
func singles(cl *client.Client, queues []string, n, size int) (sent, consumed float64, err error) {
	ctx, body := context.Background(), strings.Repeat("x", size)
	sent, err = pipeline(n, func(i int, done func(error)) {
		cl.Queue(queues[i%len(queues)]).StartSend(ctx, body, func(_ string, err error) { done(err) })
	})
	if err != nil {
		return 0, 0, err
	}
	consumed, err = pipeline(n, func(i int, done func(error)) {
		q := cl.Queue(queues[i%len(queues)])
		q.StartReceive(ctx, client.ReceiveOptions{Wait: 10 * time.Second}, func(m []client.Message, err error) {
			if err != nil {
				done(err)
				return
			}
			q.StartDelete(ctx, m[0].Handle, done)
		})
	})
	return sent, consumed, err
}

// pipeline makes n calls, up to outstanding at a time, and returns the calls per second. It stops at the first error.
func pipeline(n int, start func(i int, done func(error))) (rate float64, err error) {
	begin, ended := time.Now(), make(chan error, outstanding)
	running := 0
	for i := 0; i < n && err == nil || running > 0; {
		if i < n && err == nil && running < outstanding {
			start(i, func(err error) { ended <- err })
			i, running = i+1, running+1
			continue
		}
		if e := <-ended; err == nil {
			err = e
		}
		running--
	}
	return float64(n) / time.Since(begin).Seconds(), err
}
