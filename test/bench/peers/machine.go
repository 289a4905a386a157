package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/opencmq/cmq/internal/cli/bench/load"
)

type machine struct {
	Cores     int
	Processor string
}

func thisMachine() machine { return machine{runtime.NumCPU(), procValue("cpuinfo", "model name")} }

// procValue returns the rest of the first line that has this name in a file of /proc, or "".
func procValue(file, name string) string {
	text, _ := os.ReadFile("/proc/" + file)
	_, value, _ := strings.Cut(string(text), name)
	value, _, _ = strings.Cut(value, "\n")
	return strings.Trim(value, " \t:")
}

// resourcesOf counts anonymous memory only. Otherwise a system that maps its files would be charged for the page cache.
func resourcesOf(pids []int, dir string) (r resources, err error) {
	for _, pid := range pids {
		var kib int64
		if _, err := fmt.Sscan(procValue(fmt.Sprint(pid, "/status"), "RssAnon"), &kib); err != nil {
			return r, errors.New("a server has ended")
		}
		r.memory += kib << 10
	}
	usage, _ := load.UsageOf(pids...)
	var disk syscall.Statfs_t
	err = syscall.Statfs(dir, &disk)
	r.cpu, r.freeDisk = usage.CPU, int64(disk.Bavail)*disk.Bsize
	return r, err
}

// awaitQuiet waits until the machine has been nearly idle for a second, so that a run does not pay for the previous
// one's clean-up. It returns false if that does not happen within the limit.
func awaitQuiet(limit time.Duration) bool {
	const maxBusyTicks = 40 // of 10 ms; idle JVMs and Erlang nodes use some
	for range limit / time.Second {
		syscall.Sync()
		before := busyTicks()
		time.Sleep(time.Second)
		if busyTicks()-before <= maxBusyTicks {
			return true
		}
	}
	return false
}

func busyTicks() int64 {
	var user, nice, system, idle, waitingForDisk int64
	fmt.Sscan(procValue("stat", "cpu"), &user, &nice, &system, &idle, &waitingForDisk)
	return user + nice + system + waitingForDisk
}
