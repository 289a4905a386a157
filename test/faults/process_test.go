//go:build linux && faults

package faults

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFailingSyscalls(t *testing.T) {
	p := startVictim(t, filepath.Join(t.TempDir(), "file"))
	s := Failing(t, p.cmd.Process.Pid, "fdatasync", "EIO", "")
	for range 2 {
		errno, _ := p.do("sync")
		require.Equal(t, syscall.EIO, errno)
	}
	s.End()
	errno, _ := p.do("sync")
	require.Zero(t, errno)
}

func TestSlowSyscalls(t *testing.T) {
	p := startVictim(t, filepath.Join(t.TempDir(), "file"))
	s := Slow(t, p.cmd.Process.Pid, "fdatasync", 300*time.Millisecond)
	_, took := p.do("sync")
	require.GreaterOrEqual(t, took, 300*time.Millisecond)
	s.End()
}

func TestNoDescriptors(t *testing.T) {
	p := startVictim(t, filepath.Join(t.TempDir(), "file"))
	restore := Descriptors(t, p.cmd.Process.Pid, 2)
	for i, want := range []syscall.Errno{0, 0, syscall.EMFILE, syscall.EMFILE} {
		errno, _ := p.do("open")
		require.Equal(t, want, errno, i)
	}
	restore()
	errno, _ := p.do("open")
	require.Zero(t, errno)
}
