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
  measure: suite, workers, latency, overload, counts, scaling
  report:  table, workers-table, counts-table, scaling-table
  prepare: memory, naive-node, scaling-queues, workers-rows`

func main() {
	if len(os.Args) < 2 {
		fatal(usage)
	}
	switch command, args := os.Args[1], os.Args[2:]; command {
	case "naive-node":
		naiveMain(args)
	case "memory":
		memoryMain(args)
	case "table":
		tableMain(args, suiteTable)
	case "counts-table":
		tableMain(args, countsTable)
	case "scaling-table":
		tableMain(args, scalingTable)
	case "workers-rows":
		printRowNames(strings.Join(args, " "))
	case "workers-table":
		workersTableMain(args)
	case "suite", "workers", "latency", "overload", "counts", "scaling-queues", "scaling":
		measureMain(command, args)
	default:
		fatal(usage)
	}
}

func measureMain(command string, args []string) {
	// The generator has a small heap and allocates a lot. With the default setting the garbage collector would run constantly and
	// take processor time from the nodes on the same machine. The setting applies to the clients of all systems alike.
	debug.SetGCPercent(400)
	var b bench
	fs := flag.NewFlagSet(command, flag.ExitOnError)
	fs.StringVar(&b.name, "name", "", "name of the system in the results")
	fs.StringVar(&b.out, "out", "results.jsonl", "results file, appended to")
	fs.IntVar(&b.rep, "rep", 1, "number of the repetition")
	fs.IntVar(&b.size, "size", 1024, "bytes of a body")
	fs.DurationVar(&b.dur, "dur", 15*time.Second, "measured time of a run")
	fs.DurationVar(&b.warm, "warm", 2*time.Second, "warm-up before it")
	fs.Int64Var(&b.backlog, "backlog", 200_000, "messages in the queue before a consume run of 15 s; shorter runs and single consumers get fewer")
	peer := fs.String("peer", "", "the system and its client; see openPeer")
	addrs := fs.String("addrs", "", "client addresses, separated by commas, node 1 first")
	pidDir := fs.String("piddir", "", "directory with the *.pid files of the nodes")
	outstanding := fs.String("outstanding", "1,64,1000", "suite: messages in flight")
	prime := fs.Int64("prime", 0, "suite: messages to send before anything is measured")
	rows := fs.String("rows", "", "workers: names of the rows (default: all)")
	long := fs.Duration("long", time.Minute, "overload: how long it lasts")
	window := fs.Int("window", 4096, "overload: maximum number of outstanding messages")
	clientsPerNode := fs.Int("clients", 100, "scaling: clients at each node")
	share := fs.Float64("share", 100, "scaling: the limit of each node, in per cent of a processor")
	fs.Parse(args)
	b.addrs, b.pids = strings.Split(*addrs, ","), pidsIn(*pidDir)
	var err error
	b.peer, err = openPeer(*peer, b.addrs)
	check(err)
	switch command {
	case "suite":
		b.suite(*outstanding, *prime)
	case "workers":
		b.workers(*rows)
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
