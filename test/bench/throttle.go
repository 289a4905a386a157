//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/opencmq/cmq/test/support/cgroup"
)

// The limits of a common cloud disk. Reads and writes each have both.
const (
	diskBytesPerSecond = 125_000_000
	diskOpsPerSecond   = 3000
)

const (
	// sampleEvery is the time between two readings of the device's counters.
	sampleEvery = 100 * time.Millisecond
	// allowedExcess is the factor by which one second may exceed a limit. The kernel grants its budget in slices,
	// and the file system's journal belongs to no control group.
	allowedExcess = 1.25
	// sectorSize is the unit of the kernel's counters, whatever the device's own sectors are.
	sectorSize = 512
)

// throttle limits the disk operations of one node with a control group.
//
// Version 1 of control groups limits only what the node submits itself: reads, direct writes and syncs. The kernel's
// write-back of other data is not limited. So observe reports what the whole device did.
type throttle struct {
	pid      int          // of the node
	device   string       // "major:minor" of the whole disk, because a partition cannot be limited
	group    cgroup.Group // in version 2, the node's group with the memory limit
	version1 bool
}

// newThrottle puts a running node into a group, at first without limits. The caller must remove the group after the
// node has ended.
func newThrottle(node *process) (*throttle, error) {
	device, err := deviceOf(node.dir())
	if err != nil {
		return nil, err
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	t := &throttle{pid: node.cmd.Process.Pid, device: device, group: node.c.cgroup}
	path := regexp.MustCompile(`:blkio:(.*)`).FindSubmatch(own)
	if path == nil {
		return t, nil
	}
	dir, err := os.MkdirTemp("/sys/fs/cgroup/blkio"+string(path[1]), "cmq-bench-")
	if err != nil {
		return nil, fmt.Errorf("creating a cgroup, which needs root: %w", err)
	}
	t.group = cgroup.Group(dir)
	t.version1 = true
	if err := t.group.Write("cgroup.procs", int64(t.pid)); err != nil {
		return nil, errors.Join(err, t.group.Remove())
	}
	return t, nil
}

// deviceOf returns the number of the disk that holds a directory.
func deviceOf(dir string) (string, error) {
	var s unix.Stat_t
	if err := unix.Stat(dir, &s); err != nil {
		return "", err
	}
	link := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(uint64(s.Dev)), unix.Minor(uint64(s.Dev)))
	device, err := filepath.EvalSymlinks(link)
	if err != nil {
		return "", fmt.Errorf("%s is on no block device; set CMQ_BENCH_DIR to a directory on ext4 or XFS", dir)
	}
	if _, err := os.Stat(filepath.Join(device, "partition")); err == nil {
		device = filepath.Dir(device)
	}
	number, err := os.ReadFile(filepath.Join(device, "dev"))
	return strings.TrimSpace(string(number)), err
}

// limit gives the node the limits of the cloud disk.
func (t *throttle) limit() error { return t.set(diskBytesPerSecond, diskOpsPerSecond) }

// lift removes the limits.
func (t *throttle) lift() error {
	if t.version1 {
		return t.set(0, 0)
	}
	return t.set("max", "max")
}

func (t *throttle) set(bytes, ops any) error {
	write := func(file, value string) error {
		err := os.WriteFile(filepath.Join(string(t.group), file), []byte(t.device+" "+value), 0o600)
		if err != nil {
			return fmt.Errorf("limiting the disk, which needs the cgroup controller blkio or io: %w", err)
		}
		return nil
	}
	if !t.version1 {
		return write("io.max", fmt.Sprintf("rbps=%[1]v wbps=%[1]v riops=%[2]v wiops=%[2]v", bytes, ops))
	}
	return errors.Join(
		write("blkio.throttle.read_bps_device", fmt.Sprint(bytes)),
		write("blkio.throttle.write_bps_device", fmt.Sprint(bytes)),
		write("blkio.throttle.read_iops_device", fmt.Sprint(ops)),
		write("blkio.throttle.write_iops_device", fmt.Sprint(ops)))
}

// deviceRates is what a device did in a second.
type deviceRates struct{ readBytes, reads, writtenBytes, writes float64 }

func (r deviceRates) withinLimits() bool {
	return max(r.readBytes, r.writtenBytes) <= allowedExcess*diskBytesPerSecond &&
		max(r.reads, r.writes) <= allowedExcess*diskOpsPerSecond
}

func (r deviceRates) String() string {
	return fmt.Sprintf("%.0f MB in %.0f reads, %.0f MB in %.0f writes",
		r.readBytes/1e6, r.reads, r.writtenBytes/1e6, r.writes)
}

// diskSample has the counters of one moment.
type diskSample struct {
	at time.Time

	readBytes, reads, writtenBytes, writes int64 // of the whole device
	nodeRead, nodeWritten                  int64 // bytes; a buffered write counts when the node makes it
	groupWritten                           int64 // bytes that were subject to the limits
}

func (t *throttle) sample() (diskSample, error) {
	file, pattern := "io.stat", `(?m)^`+t.device+` .*\bwbytes=(\d+)`
	if t.version1 {
		file = "blkio.throttle.io_service_bytes"
		pattern = `(?m)^` + t.device + ` Write (\d+)`
	}
	group, groupErr := os.ReadFile(filepath.Join(string(t.group), file))
	node, nodeErr := os.ReadFile(fmt.Sprintf("/proc/%d/io", t.pid))
	device, deviceErr := os.ReadFile("/sys/dev/block/" + t.device + "/stat")
	s := diskSample{
		at:           time.Now(),
		nodeRead:     findNumber(node, `(?m)^read_bytes: (\d+)`),
		nodeWritten:  findNumber(node, `(?m)^write_bytes: (\d+)`),
		groupWritten: findNumber(group, pattern),
	}
	var unused int64
	_, err := fmt.Sscan(string(device), &s.reads, &unused, &s.readBytes, &unused, &s.writes, &unused, &s.writtenBytes)
	s.readBytes *= sectorSize
	s.writtenBytes *= sectorSize
	return s, errors.Join(groupErr, nodeErr, deviceErr, err)
}

// findNumber returns 0 if the pattern does not match: a group lists a device only after its first operation.
func findNumber(text []byte, pattern string) int64 {
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		return 0
	}
	n, _ := strconv.ParseInt(string(match[1]), 10, 64)
	return n
}

// diskUse is the samples of a period. It has at least two.
type diskUse []diskSample

// observe samples the counters while step runs.
func (t *throttle) observe(step func() error) (use diskUse, err error) {
	take := func() {
		s, failure := t.sample()
		use = append(use, s)
		if err == nil {
			err = failure
		}
	}
	take()
	ctx, cancel := context.WithCancel(context.Background())
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for pause(ctx, sampleEvery) {
			take()
		}
	})
	stepErr := step()
	cancel()
	sampler.Wait()
	take()
	return use, errors.Join(stepErr, err)
}

func (u diskUse) nodeRead() int64     { return u[len(u)-1].nodeRead - u[0].nodeRead }
func (u diskUse) nodeWritten() int64  { return u[len(u)-1].nodeWritten - u[0].nodeWritten }
func (u diskUse) groupWritten() int64 { return u[len(u)-1].groupWritten - u[0].groupWritten }

// busiestSecond returns the highest value of each rate in any second. A shorter period counts as a whole second.
func (u diskUse) busiestSecond() (most deviceRates) {
	first := 0
	for _, b := range u {
		for b.at.Sub(u[first+1].at) >= time.Second {
			first++
		}
		a := u[first]
		seconds := max(b.at.Sub(a.at).Seconds(), 1)
		most.readBytes = max(most.readBytes, float64(b.readBytes-a.readBytes)/seconds)
		most.reads = max(most.reads, float64(b.reads-a.reads)/seconds)
		most.writtenBytes = max(most.writtenBytes, float64(b.writtenBytes-a.writtenBytes)/seconds)
		most.writes = max(most.writes, float64(b.writes-a.writes)/seconds)
	}
	return most
}

// evict removes the node's files, and no others, from the page cache.
func (p *process) evict() error {
	return filepath.WalkDir(p.dir(), func(path string, d os.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			err = evictFile(path)
		}
		if errors.Is(err, os.ErrNotExist) { // the node has removed it meanwhile
			return nil
		}
		return err
	})
}

func evictFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)) // dirty pages would stay
}
