// Package cgroup runs programs under a memory limit that the kernel enforces, for benchmarks and tests. It needs root.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
)

// Group is the directory of a control group with a memory limit. The empty value stands for none.
type Group string

// New creates a control group whose processes the kernel kills when they exceed the limit. It needs root.
func New(limit int64) (Group, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	// In version 2, a cgroup with processes cannot pass its controllers on, so the new one cannot be a child of ours.
	parent, limitFile, swapFile := "/sys/fs/cgroup", "memory.max", "memory.swap.max"
	if version1 := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own); version1 != nil {
		parent, limitFile, swapFile = parent+"/memory"+string(version1[1]), "memory.limit_in_bytes", "memory.swappiness"
	}
	dir, err := os.MkdirTemp(parent, "cmq-bench-")
	if err != nil {
		return "", fmt.Errorf("creating a cgroup, which needs root: %w", err)
	}
	g := Group(dir)
	if err := errors.Join(g.Write(limitFile, limit), g.Write(swapFile, 0)); err != nil {
		return "", errors.Join(err, g.Remove())
	}
	return g, nil
}

// Write sets a file of the group.
func (g Group) Write(file string, value int64) error {
	return os.WriteFile(filepath.Join(string(g), file), strconv.AppendInt(nil, value, 10), 0o600)
}

// Command returns a command that enters the group before the program starts, because a node reads its limit only once.
func (g Group) Command(program string, args ...string) *exec.Cmd {
	if g == "" {
		return exec.Command(program, args...)
	}
	return exec.Command("sh", append([]string{"-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(g), program}, args...)...)
}

// HasKilled reports whether the kernel has killed a process of the group.
func (g Group) HasKilled() bool {
	version1, _ := os.ReadFile(filepath.Join(string(g), "memory.oom_control"))
	version2, _ := os.ReadFile(filepath.Join(string(g), "memory.events"))
	return regexp.MustCompile(`oom_kill [1-9]`).Match(append(version1, version2...))
}

// Remove removes the group, if it exists. Its processes must have ended.
func (g Group) Remove() error {
	if err := os.Remove(string(g)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
