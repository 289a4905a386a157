package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/test/bench/harness"
	testcluster "github.com/opencmq/cmq/test/support/cluster"
)

// This file measures the tenths of the subject "endurance", and compares them.

// maxGrowth is the goal for each size in the last tenth, divided by that in the second.
const maxGrowth = 1.2

// equalBacklog is the largest backlog, of all destinations together, at which a sample counts.
const equalBacklog = 150_000

// usage is what one process has, or several together.
type usage struct{ memory, openFiles, goroutines int64 }

// sample has the sizes of the cluster at one moment.
type sample struct {
	backlog    int64
	all, first usage // first is the node that never restarts; in the sum, a leak would be diluted
	files      fileSizes
}

// size is one of the figures that must not grow.
type size struct {
	name string
	of   func(sample) float64
}

var sizes = []size{
	{"memory, MB", func(s sample) float64 { return float64(s.all.memory) / 1e6 }},
	{"open files", func(s sample) float64 { return float64(s.all.openFiles) }},
	{"goroutines", func(s sample) float64 { return float64(s.all.goroutines) }},
	{"memory of node 1, MB", func(s sample) float64 { return float64(s.first.memory) / 1e6 }},
	{"open files of node 1", func(s sample) float64 { return float64(s.first.openFiles) }},
	{"goroutines of node 1", func(s sample) float64 { return float64(s.first.goroutines) }},
	{"disk without traces, MB", func(s sample) float64 { return float64(s.files.withoutTraces()) / 1e6 }},
	{"snapshots of queues, kB", func(s sample) float64 { return float64(s.files.bytes["image"]) / 1e3 }},
	{"snapshots of metadata, kB", func(s sample) float64 { return float64(s.files.bytes["metadata image"]) / 1e3 }},
}

// tenth has the figures of one tenth of the run.
type tenth struct {
	took     time.Duration
	messages int64
	cpu      time.Duration // of the nodes
	restart  time.Duration // the slowest; 0 if there was none
	sqsP99   time.Duration
	samples  []sample // see longRun.sample

	sampledRate float64 // messages a second, of all streams, while the samples were taken
}

// median returns 0 if the tenth has no samples.
func (t tenth) median(of func(sample) float64) float64 {
	var values []float64
	for _, s := range t.samples {
		values = append(values, of(s))
	}
	return harness.Median(values)
}

func (r *longRun) issued() (sum int64) {
	for _, s := range r.streams {
		sum += s.issued.Load()
	}
	return sum
}

// measureTenths prints each tenth at once, so that a long run shows its progress.
func (r *longRun) measureTenths() error {
	var earlier tenth // the sums of the finished tenths
	return r.inEachTenth(sampleShare, func(i int) error {
		var t tenth
		begin, issued := time.Now(), r.issued()
		// The check follows the pause, so that the next tenth's full speed is not sampled.
		for pause(r.ctx, time.Second) && r.position() < float64(i+1) {
			t.sampledRate = float64(r.issued()-issued) / time.Since(begin).Seconds()
			s, ok, err := r.sample()
			if err != nil {
				return err
			}
			if ok {
				t.samples = append(t.samples, s)
			}
		}
		sums := tenth{took: time.Since(r.began), messages: r.issued(), cpu: r.cpu()}
		t.took = sums.took - earlier.took
		t.messages = sums.messages - earlier.messages
		t.cpu = sums.cpu - earlier.cpu
		t.restart = r.faults.restartTimes.takePercentile(100)
		t.sqsP99 = r.sqsSends.takePercentile(99)
		earlier = sums
		r.tenths = append(r.tenths, t)
		fmt.Printf("%s\n%s\nfiles: %v\nbacklogs: %s\n", tableHead(), t.row(i), r.c.files(), r.describeBacklogs())
		return nil
	})
}

// sample returns false during a fault or a backup, and while consumers are behind.
func (r *longRun) sample() (s sample, ok bool, err error) {
	r.faults.mu.Lock()
	defer r.faults.mu.Unlock()
	for _, a := range r.destinations {
		s.backlog += a.backlog()
	}
	if r.faults.active || r.chores.backingUp.Load() || s.backlog > equalBacklog {
		return s, false, nil
	}
	s.files = r.c.files()
	for i, node := range r.c.nodes {
		u, err := node.usage()
		if err != nil {
			return s, false, fmt.Errorf("node %d: %w", node.id, err)
		}
		if i == 0 {
			s.first = u
		}
		s.all = usage{s.all.memory + u.memory, s.all.openFiles + u.openFiles, s.all.goroutines + u.goroutines}
	}
	return s, true, nil
}

func (p *process) usage() (u usage, err error) {
	u.memory, _ = p.rss()
	descriptors, filesErr := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.cmd.Process.Pid))
	u.openFiles = int64(len(descriptors))
	profile, err := testcluster.Get("http://" + p.admin + "/debug/pprof/goroutine?debug=1")
	if err == nil {
		_, err = fmt.Sscanf(profile, "goroutine profile: total %d", &u.goroutines)
	}
	return u, errors.Join(filesErr, err)
}

func (r *longRun) describeBacklogs() string {
	var parts []string
	for _, a := range r.destinations {
		parts = append(parts, fmt.Sprint(a.name, " ", a.backlog()))
	}
	return strings.Join(parts, ", ")
}

// fileSizes describes the data directories of all nodes.
type fileSizes struct {
	bytes    map[string]int64 // by the kind of file, such as "seg" or "traces"
	replicas int64            // of the sets with queues
}

func (c *cluster) files() fileSizes {
	f := fileSizes{bytes: map[string]int64{}}
	for _, p := range c.nodes {
		_ = filepath.WalkDir(p.dir(), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return nil // an error means that it was removed meanwhile
			}
			kind := kindOfFile(path[len(p.dir()):])
			if filepath.Dir(path) == datadir.SetDir(p.dir(), 0) {
				kind = "metadata " + kind
			} else if d.Name() == "MANIFEST" {
				f.replicas++
			}
			if info, err := d.Info(); err == nil {
				f.bytes[kind] += info.Size()
			}
			return nil
		})
	}
	return f
}

func kindOfFile(path string) string {
	for _, kind := range []string{datadir.TracesName, datadir.HistoryName, "ballast"} {
		if strings.Contains(path, "/"+kind) {
			return kind
		}
	}
	if _, extension, ok := strings.Cut(filepath.Base(path), "."); ok {
		return extension
	}
	return "other"
}

// withoutTraces is the size that must not grow. Traces are kept for days, so they grow with each message.
func (f fileSizes) withoutTraces() (sum int64) {
	for _, n := range f.bytes {
		sum += n
	}
	return sum - f.bytes[datadir.TracesName]
}

func (f fileSizes) String() string {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(f.bytes)) {
		parts = append(parts, fmt.Sprintf("%s %.1f MB", kind, float64(f.bytes[kind])/1e6))
	}
	return strings.Join(parts, ", ")
}

func tableHead() string {
	cells := []string{"tenth", "messages a second", "while sampling", "backlog"}
	for _, s := range sizes {
		cells = append(cells, s.name)
	}
	cells = append(cells, "traces, MB", "processor µs for a message", "restart, s", "p99 of SQS sends, ms")
	return "| " + strings.Join(cells, " | ") + " |"
}

// row has a dash for a figure that the tenth lacks.
func (t tenth) row(index int) string {
	text := fmt.Sprintf("| %d |", index+1)
	add := func(decimals int, value float64) {
		if value == 0 {
			text += " – |"
		} else {
			text += fmt.Sprintf(" %.*f |", decimals, value)
		}
	}
	add(0, float64(t.messages)/t.took.Seconds())
	add(0, t.sampledRate)
	add(0, t.median(func(s sample) float64 { return float64(s.backlog) }))
	for _, s := range sizes {
		add(0, t.median(s.of))
	}
	add(0, t.median(func(s sample) float64 { return float64(s.files.bytes[datadir.TracesName]) / 1e6 }))
	add(1, float64(t.cpu.Microseconds())/float64(t.messages))
	add(1, t.restart.Seconds())
	add(0, t.sqsP99.Seconds()*1000)
	return text
}

func (r *longRun) reportTenths() {
	r.report.figure("%s", tableHead())
	for i, t := range r.tenths {
		r.report.figure("%s", t.row(i))
	}
}

// judgeGrowth leaves out the first tenth, in which caches and the topic's history fill.
func (r *longRun) judgeGrowth() (broken error) {
	second, last := r.tenths[1], r.tenths[9]
	if len(second.samples) == 0 || len(last.samples) == 0 {
		return r.report.bound(false, "the second or the last tenth has no samples; choose a longer run")
	}
	for _, s := range sizes {
		ratio := last.median(s.of) / second.median(s.of)
		err := r.report.bound(ratio <= maxGrowth, "%s: the last tenth has %.2f times the second (%v)",
			s.name, ratio, maxGrowth)
		if err != nil {
			broken = err
		}
	}
	return broken
}
