// Package faults breaks real things under real processes: a Disk whose power fails, that is full, read-only, out of
// inodes or hung; a Device below it that loses, tears, misdirects and refuses writes, or is slow; Syscalls of a process that fail
// or are slow; a Flip of one byte of a file; Descriptors that run out. Each has a test of its own that shows that it
// bites.
//
// The tests mount file systems and trace processes, so they need root and have the build tag faults: go test -tags faults ./test/faults.
// Everything they do is undone when the test ends. Confine, which TestMain calls through Run, guarantees that even if the test process is
// killed. It also fails the run at once if root or a program is missing.
package faults
