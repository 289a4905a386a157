package servercmd

import (
	"errors"
	"log/slog"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// runtimeMemoryPercent is the share of a cgroup's memory limit that the Go runtime may use. The limit also covers socket buffers,
// the buffers of direct writes, and dirty file pages.
const runtimeMemoryPercent = 80

// limitMemory makes the garbage collector keep the process below the memory limit of its cgroup (version 1 or 2). The Go runtime does not read
// that limit itself. If the operator has set the variable GOMEMLIMIT, its value stays in force.
func limitMemory(log *slog.Logger, goMemLimit string, cgroupLimit func() (uint64, error)) {
	if goMemLimit != "" {
		return
	}
	limit, err := cgroupLimit()
	switch {
	case errors.Is(err, memlimit.ErrNoLimit), errors.Is(err, memlimit.ErrNoCgroup), errors.Is(err, memlimit.ErrCgroupsNotSupported):
	case err != nil:
		log.Warn("the memory limit of the cgroup cannot be read; if there is a limit, set GOMEMLIMIT to 80% of it", "error", err)
	default:
		soft := int64(limit / 100 * runtimeMemoryPercent)
		debug.SetMemoryLimit(soft)
		log.Info("set the Go runtime's soft memory limit (GOMEMLIMIT) from the memory limit of the cgroup", "cgroup_limit_bytes", limit, "gomemlimit_bytes", soft)
	}
}

// UsableMemory returns the bytes that the process may use: the runtime's limit, but at most runtimeMemoryPercent of the
// memory of its cgroup and of the machine.
func UsableMemory() int64 {
	usable := debug.SetMemoryLimit(-1)
	for _, read := range []memlimit.Provider{memlimit.FromCgroup, memlimit.FromSystem} {
		if limit, err := read(); err == nil {
			usable = int64(min(uint64(usable), limit/100*runtimeMemoryPercent))
		}
	}
	return usable
}
