package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
)

// cgroup is the directory of a control group with a memory limit. The empty value stands for none.
type cgroup string

// newCgroup creates a control group whose processes the kernel kills when they exceed the limit. It needs root.
func newCgroup(limit int64) (cgroup, error) {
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
	g := cgroup(dir)
	if err := errors.Join(g.write(limitFile, limit), g.write(swapFile, 0)); err != nil {
		return "", errors.Join(err, g.remove())
	}
	return g, nil
}

func (g cgroup) write(file string, value int64) error {
	return os.WriteFile(filepath.Join(string(g), file), strconv.AppendInt(nil, value, 10), 0o600)
}

// command returns a command that enters the group before the program starts, because a node reads its limit only once.
func (g cgroup) command(program string, args ...string) *exec.Cmd {
	if g == "" {
		return exec.Command(program, args...)
	}
	return exec.Command("sh", append([]string{"-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(g), program}, args...)...)
}

// hasKilled reports whether the kernel has killed a process of the group.
func (g cgroup) hasKilled() bool {
	version1, _ := os.ReadFile(filepath.Join(string(g), "memory.oom_control"))
	version2, _ := os.ReadFile(filepath.Join(string(g), "memory.events"))
	return regexp.MustCompile(`oom_kill [1-9]`).Match(append(version1, version2...))
}

// remove removes the group, if it exists. Its processes must have ended.
func (g cgroup) remove() error {
	if err := os.Remove(string(g)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
