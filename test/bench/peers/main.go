// Command bench runs the same workloads against cmq and other queues on one machine. It has the drivers of those systems for package
// load, in a module of its own so that cmq does not depend on their clients. See README.md.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"time"
)

const usage = `usage: bench COMMAND [flags]
  measure: speed, latency, overload, counts, scaling, scaling-topics
  report:  counts-table, scaling-table, topics-table
  prepare: memory, naive-node, scaling-queues, scaling-settle`

// generatorGCPercent is high because the generator has a small heap and allocates a lot. With the default, the garbage
// collector would run constantly, and take processor time from the nodes on the same machine.
const generatorGCPercent = 400

func main() {
	if len(os.Args) < 2 {
		fatal(usage)
	}
	switch command, args := os.Args[1], os.Args[2:]; command {
	case "naive-node":
		naiveMain(args)
	case "memory":
		memoryMain(args)
	case "speed":
		speedMain(args)
	case "counts-table":
		tableMain(args, countsTable)
	case "scaling-table":
		tableMain(args, scalingTable)
	case "topics-table":
		tableMain(args, topicsTable)
	case "latency", "overload", "counts", "scaling-queues", "scaling", "scaling-settle", "scaling-topics":
		measureMain(command, args)
	default:
		fatal(usage)
	}
}

func measureMain(command string, args []string) {
	debug.SetGCPercent(generatorGCPercent)
	var b bench
	fs := flag.NewFlagSet(command, flag.ExitOnError)
	fs.StringVar(&b.name, "name", cmq, "the system")
	fs.StringVar(&b.out, "out", "results.jsonl", "results file, appended to")
	fs.IntVar(&b.rep, "rep", 1, "number of the repetition")
	fs.DurationVar(&b.dur, "dur", 15*time.Second, "measured time of a run")
	fs.DurationVar(&b.warm, "warm", 2*time.Second, "warm-up before it")
	pidDir := fs.String("piddir", "", "directory with the *.pid files of the nodes")
	long := fs.Duration("long", time.Minute, "overload: how long it lasts")
	window := fs.Int("window", 4096, "overload: maximum number of outstanding messages")
	clientsPerNode := fs.Int("clients", 100, "scaling: clients at each node")
	share := fs.Float64("share", 100, "scaling: the limit of each node, in per cent of a processor")
	fs.Parse(args)
	named, err := selectSystems(b.name)
	check(err)
	b.pids = pidsIn(*pidDir)
	b.nodes = named[0].nodes(len(b.pids))
	b.peer = openPeer(b.name, b.nodes, workload{})
	switch command {
	case "latency":
		b.latency()
	case "overload":
		b.overload(*long, *window)
	case "counts":
		b.counts()
	case "scaling-queues":
		b.scalingQueues()
	case "scaling":
		b.scaling(*clientsPerNode, *share)
	case "scaling-settle":
		b.scalingSettle()
	case "scaling-topics":
		b.scalingTopics(*share)
	}
}

// pidsIn reads the *.pid files of a directory.
func pidsIn(dir string) (pids []int) {
	files, _ := filepath.Glob(filepath.Join(dir, "*.pid"))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

func check(err error) {
	if err != nil {
		fatal(err.Error())
	}
}

func fatal(text string) {
	fmt.Fprintln(os.Stderr, text)
	os.Exit(1)
}
