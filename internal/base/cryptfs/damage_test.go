package cryptfs

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// twoExtents returns a disk with the durable file f, whose contents are text(192).
func twoExtents(t *testing.T, seed uint64) *vfs.Disk {
	disk := newDisk(seed)
	e := mount(disk, with(keyA))
	require.NoError(t, vfs.WriteFile(e, "f", text(96)))
	f := mustOpen(t, e, "f")
	mustWrite(t, f, text(96), 96)
	require.NoError(t, errors.Join(f.Sync(), f.Close()))
	return disk
}

func repairing(disk *vfs.Disk) (e *FS, reports *[]error) {
	reports = new([]error)
	cfg := Config{OnDamage: func(_ string, err error) { *reports = append(*reports, err) }}
	return New(disk.Mount(), cfg, with(keyA)), reports
}

func invert(p []byte) {
	for i := range p {
		p[i] ^= 0xff
	}
}

func inBoth(edit func(p []byte)) func(p []byte) {
	return func(p []byte) {
		edit(p[:copySize])
		edit(p[copySize:])
	}
}

func TestDamagedHeaderIsReportedAndRepaired(t *testing.T) {
	for name, edit := range map[string]func(p []byte){
		"first copy zeroed":      func(p []byte) { clear(p[:copySize]) },
		"second copy zeroed":     func(p []byte) { clear(p[copySize:]) },
		"first copy overwritten": func(p []byte) { invert(p[:copySize]) },
		"misplaced sector":       func(p []byte) { copy(p[5*sectorSize:], p[:sectorSize]) },
		"both magic strings":     inBoth(func(p []byte) { p[3]++ }),
		"both unused slots":      inBoth(func(p []byte) { p[slotOffset(2)+20]++ }),
		"both fingerprints":      inBoth(func(p []byte) { p[slotOffset(1)+9]++ }),
		"both salts":             inBoth(func(p []byte) { p[slotOffset(1)+20]++ }),
		"bad sector":             nil,
	} {
		disk := twoExtents(t, 1)
		intact := mustRead(t, disk.Mount(), "f")
		if edit == nil {
			require.NoError(t, disk.BadSectors("f", sectorSize, 1))
		} else {
			require.NoError(t, disk.Corrupt("f", 0, HeaderSize, edit))
		}
		require.Equal(t, []DamagedHeader{{"/f", vfs.HeaderRepairable}}, CheckHeaders(mount(disk, with(keyA)), "/"), name)
		e, reports := repairing(disk)
		require.Empty(t, CheckHeaders(e, "/"), name)
		require.Equal(t, text(192), mustRead(t, e, "f"), name)
		require.Equal(t, []error{nil}, *reports, name)
		disk.Crash(vfs.LoseAll)
		require.Equal(t, intact, mustRead(t, disk.Mount(), "f"), name)
	}
}

func TestDestroyedHeaderIsRepairedOnlyFromAnOpenHandle(t *testing.T) {
	for name, edit := range map[string]func(p []byte){
		"zeroed":    func(p []byte) { clear(p) },
		"last slot": inBoth(func(p []byte) { invert(p[slotOffset(1):slotOffset(2)]) }),
	} {
		disk := twoExtents(t, 1)
		running, _ := repairing(disk)
		mustOpen(t, running, "/f")
		require.NoError(t, disk.Corrupt("f", 0, HeaderSize, edit))
		damaged := mustRead(t, disk.Mount(), "f")
		started, reports := repairing(disk)
		require.Equal(t, []DamagedHeader{{"/f", vfs.HeaderLost}}, CheckHeaders(started, "/"), name)
		require.Equal(t, []error{ErrHeaderLost}, *reports, name)
		require.Equal(t, damaged, mustRead(t, disk.Mount(), "f"), name)

		require.Empty(t, CheckHeaders(running, "/"), name)
		require.Equal(t, text(192), mustRead(t, started, "f"), name)
	}
}

func TestReplacedFileDoesNotGetTheHeaderOfAnOpenHandle(t *testing.T) {
	disk := twoExtents(t, 1)
	e, reports := repairing(disk)
	mustOpen(t, e, "f")
	for _, other := range []vfs.FS{disk.Mount(), mount(disk, with(keyA))} {
		require.NoError(t, vfs.WriteFile(other, "f", text(10_000)))
		require.Equal(t, text(10_000), mustRead(t, e, "f"))
	}
	require.Empty(t, *reports)
}

func TestCrashDuringARepairKeepsEverySlot(t *testing.T) {
	for seed := range uint64(100) {
		disk := twoExtents(t, seed)
		require.NoError(t, disk.Corrupt("f", int64(slotOffset(0)), slotSize, invert))
		require.NoError(t, disk.Corrupt("f", int64(copySize+slotOffset(1)), slotSize, invert))
		left := 1 + seed%4
		disk.OnOp(func(op vfs.Op) error {
			if op.Kind.Changes() {
				left--
			}
			if left > 0 {
				return nil
			}
			disk.Crash(vfs.CrashModes()[seed%5])
			return vfs.ErrCrashed
		})
		e, _ := repairing(disk)
		CheckHeaders(e, "f")
		disk.OnOp(nil)
		require.Zero(t, left)
		require.Equal(t, text(192), mustRead(t, mount(disk, with(keyA)), "f"))
	}
}
