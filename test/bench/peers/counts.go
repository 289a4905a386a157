package main

import (
	"fmt"
	"math"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/test/bench/harness"
)

// This file counts what all nodes together do for one message, with perf stat. scripts/counts.sh calls it.

// countRate is so low that messages seldom share a frame or a sync.
const countRate = 100

var countCases = []struct {
	title  string
	queues int
	place  placement
}{
	{"one queue, at its leader", 1, atLeader},
	{"one queue, forwarded", 1, atFollower},
	{"50 queues, at all nodes", manyQueues, atAllNodes},
}

// counter is a sum of perf events.
type counter struct {
	title  string
	prefix string // of each event
	events string // separated by spaces
	filter string
}

const (
	socketReads = "read readv recvfrom recvmsg recvmmsg"
	otherIO     = "pread64 preadv preadv2 write writev pwrite64 pwritev pwritev2 sendto sendmsg sendmmsg sendfile64"
)

var kernelCounters = []counter{
	{title: "syncs", prefix: "syscalls:sys_enter_", events: "fsync fdatasync"},
	{title: "system calls", events: "raw_syscalls:sys_enter"},
	{title: "read and write calls", prefix: "syscalls:sys_enter_", events: socketReads + " " + otherIO},
	{title: "reads that find nothing", prefix: "syscalls:sys_exit_", events: socketReads, filter: "ret == -11"}, // EAGAIN
	{title: "thread switches", events: "context-switches"},
}

// probeCounters count calls of functions, with the uprobes of scripts/counts.sh. A uprobe slows the node down, so
// these are counted after the kernelCounters.
var probeCounters = []counter{
	{title: "frames between nodes", events: "cmqbench:frame"},
	{title: "goroutine handovers", prefix: "cmqbench:", events: "wake start"},
}

// counts is "bench counts".
func (b *bench) counts() {
	for _, c := range countCases {
		r := Result{Peer: b.name, Work: c.title, Rep: b.rep, Counts: map[string]float64{}}
		all := clients{Size: bodySize}
		peer := &steady{driver: steadySQS{b.nodes}, workload: everyday(c.queues, countRate), place: c.place}
		check(peer.Setup())
		check(peer.Produce(&all, peer.outstanding))
		check(peer.Consume(&all, peer.outstanding))
		run, stop := all.start()
		time.Sleep(b.warm)
		run.Take()
		check(b.count(kernelCounters, b.dur, r.Counts))
		check(b.count(probeCounters, b.dur/2, r.Counts))
		p := run.Take()
		stop()
		check(p.FirstError)
		if rate := p.PerSecond(p.Received); math.Abs(rate/countRate-1) > 0.05 {
			fatal(fmt.Sprintf("%s: %.0f messages a second arrived instead of %d; use a quiet machine", c.title, rate, countRate))
		}
		check(appendJSON(b.out, r))
	}
}

// count observes the nodes for d, and adds each counter's value for one message to counts.
func (b *bench) count(counters []counter, d time.Duration, counts map[string]float64) error {
	var pids []string
	for _, pid := range b.pids {
		pids = append(pids, strconv.Itoa(pid))
	}
	args := []string{"stat", "--field-separator", ";", "--pid", strings.Join(pids, ",")}
	titles := map[string]string{}
	for _, c := range counters {
		for event := range strings.FieldsSeq(c.events) {
			titles[c.prefix+event] = c.title
			args = append(args, "--event", c.prefix+event)
			if c.filter != "" {
				args = append(args, "--filter", c.filter)
			}
		}
	}
	output, err := exec.Command("perf", append(args, "sleep", fmt.Sprint(d.Seconds()))...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("perf stat: %w: %s", err, output)
	}
	for event, title := range titles {
		n, err := perfValue(string(output), event)
		if err != nil {
			return err
		}
		counts[title] += n / (countRate * d.Seconds())
	}
	return nil
}

// perfValue finds an event in the output of perf stat, whose lines begin with "value;unit;event".
func perfValue(output, event string) (float64, error) {
	for line := range strings.Lines(output) {
		fields := strings.Split(line, ";")
		if n, err := strconv.ParseFloat(fields[0], 64); err == nil && len(fields) > 2 && fields[2] == event {
			return n, nil
		}
	}
	return 0, fmt.Errorf("perf stat has not counted %s:\n%s", event, output)
}

// countsTable has a line for each case and system, with the medians of the runs.
func countsTable(results []Result) string {
	order, runs := groupRuns(results)
	slices.SortStableFunc(order, func(a, b resultKey) int { return strings.Compare(a.Work, b.Work) })
	var titles []string
	for _, c := range slices.Concat(probeCounters, kernelCounters) {
		titles = append(titles, c.title)
	}
	var table strings.Builder
	table.WriteString(tableHead(append([]string{"for one message", "system"}, titles...)...))
	for _, key := range order {
		cells := []string{key.Work, key.Peer}
		for _, title := range titles {
			values := figures(runs[key], func(r Result) float64 { return r.Counts[title] })
			cells = append(cells, fmt.Sprintf("%.1f", harness.Median(values)))
		}
		table.WriteString(tableLine(cells))
	}
	return table.String()
}
