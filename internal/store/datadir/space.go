package datadir

import "github.com/opencmq/cmq/internal/base/vfs"

// Thresholds are the minimum free space on the disk of a data directory. Below Soft, sends are refused. Below Hard, a replica
// stops appending entries if its set can do without it.
type Thresholds struct {
	Soft, Hard uint64 // bytes
}

const (
	// By default, Soft is the disk's size divided by softShare, at most maxDefaultSoft, and Hard is Soft divided by hardShare.
	softShare      = 20
	maxDefaultSoft = 2 << 30
	hardShare      = 16
	// minDefaultHard raises the default Hard of a small disk, to at most half of Soft. Moved messages are admitted down
	// to Hard, which must therefore exceed the bytes that a node's sets have in flight, about 2 MiB for each.
	minDefaultHard = 32 << 20
	// SoftInodes and HardInodes are the corresponding thresholds for free inodes. They leave enough for the files that receives and
	// deletes still need.
	SoftInodes = 256
	HardInodes = 64
)

// For returns the thresholds for a disk of total bytes, with defaults for those that are zero.
func (m Thresholds) For(total uint64) Thresholds {
	if m.Soft == 0 {
		m.Soft = min(total/softShare, maxDefaultSoft)
	}
	if m.Hard == 0 {
		m.Hard = max(m.Soft/hardShare, min(m.Soft/2, minDefaultHard))
	}
	return m
}

// Fullness is how full a disk is.
type Fullness uint8

// The levels of fullness.
const (
	NotFull  Fullness = iota
	SoftFull          // sends are refused
	HardFull          // only what consumers need is written
)

// Fullness classifies a disk by these thresholds.
func (m Thresholds) Fullness(s vfs.Space) Fullness {
	m = m.For(s.Total)
	limited := s.Inodes > 0
	switch {
	case s.Free < m.Hard || limited && s.FreeInodes < HardInodes:
		return HardFull
	case s.Free < m.Soft || limited && s.FreeInodes < SoftInodes:
		return SoftFull
	}
	return NotFull
}
