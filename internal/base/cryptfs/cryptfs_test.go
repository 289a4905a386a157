package cryptfs

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/vfs"
)

var keyA, keyB = NewKey([]byte("a")), NewKey([]byte("b"))

func newDisk(seed uint64) *vfs.Disk { return vfs.NewDisk(rand.New(rand.NewPCG(seed, 1))) }

func with(keys ...Key) Keys { return Keys{All: keys} }

func mount(disk *vfs.Disk, keys Keys) *FS { return New(disk.Mount(), Config{}, keys) }

func text(n int) []byte { return bytes.Repeat([]byte("a secret"), n/8+1)[:n] }

func unpaced(int) error { return nil }

func everything(string) bool { return true }

func mustOpen(t *testing.T, fsys vfs.FS, name string) vfs.File {
	t.Helper()
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	require.NoError(t, err)
	return f
}

func mustWrite(t *testing.T, f vfs.File, p []byte, off int) {
	t.Helper()
	_, err := f.WriteAt(p, int64(off))
	require.NoError(t, err)
}

func mustRead(t *testing.T, fsys vfs.FS, name string) []byte {
	t.Helper()
	p, err := vfs.ReadFile(fsys, name)
	require.NoError(t, err)
	return p
}

// A file is appended to, overwritten at its end, truncated, reopened and rewritten with other keys. An early handle always reads what
// a file without encryption would have.
func TestFileBehavesLikeAnUnencryptedOne(t *testing.T) {
	for seed := range uint64(10) {
		rng, disk, audit := rand.New(rand.NewPCG(seed, 0)), newDisk(seed), new(Audit)
		e := New(disk.Mount(), Config{Audit: audit}, with(keyA, keyB))
		f, reader := mustOpen(t, e, "f"), mustOpen(t, e, "f")
		var want []byte
		for range 300 {
			switch n := rng.IntN(20); {
			case n < 14:
				off, p := len(want), make([]byte, 1+rng.IntN(40))
				if n < 5 {
					off = max(off-rng.IntN(len(p)), 0) &^ 7
					p = append(p, make([]byte, 8)...)
				}
				if n%2 == 0 { // otherwise zeros
					for i := range p {
						p[i] = byte(rng.Uint32())
					}
				}
				require.NoError(t, f.WritevAt([][]byte{p[:len(p)/2], nil, p[len(p)/2:]}, int64(off)))
				want = append(want[:off], p...)
			case n < 15:
				want = want[:max(len(want)-rng.IntN(100), 0)&^7]
				require.NoError(t, f.Truncate(int64(len(want))))
			case n < 18:
				require.NoError(t, f.Close())
				f = mustOpen(t, e, "f")
			case seed%2 == 0: // the other seeds use up their slots
				e.SetKeys([]Keys{with(keyA, keyB), with(keyB, keyA), {All: []Key{keyA, keyB}, Off: true}}[rng.IntN(3)])
				require.NoError(t, e.Rewrite("f", unpaced))
			}
			off := rng.IntN(len(want) + 1)
			got := make([]byte, rng.IntN(len(want)-off+1))
			if len(got) > 0 {
				_, err := reader.ReadAt(got, int64(off))
				require.NoError(t, err)
				require.Equal(t, want[off:][:len(got)], got)
			}
			info, err := e.Stat("f")
			require.NoError(t, err)
			require.EqualValues(t, len(want), info.Size)
		}
		require.Equal(t, string(want), string(mustRead(t, mount(disk, with(keyA, keyB)), "f")))
		_, err := audit.Result()
		require.NoError(t, err)
	}
}

// This check does not trust Audit. It writes zeros, so the disk has the key stream, and no word of that may appear twice.
func TestKeyStreamNeverRepeats(t *testing.T) {
	seen := map[uint64]bool{}
	write := func(disk *vfs.Disk, f vfs.File, off int) {
		t.Helper()
		mustWrite(t, f, make([]byte, 64), off)
		for raw := mustRead(t, disk.Mount(), "f")[HeaderSize+off:][:64]; len(raw) > 0; raw = raw[8:] {
			word := binary.LittleEndian.Uint64(raw)
			require.False(t, seen[word])
			seen[word] = true
		}
	}
	disk := newDisk(1)
	e := mount(disk, with(keyA))
	f := mustOpen(t, e, "f")
	write(disk, f, 0)
	write(disk, f, 64)
	write(disk, f, 64) // an overwrite
	require.NoError(t, f.Truncate(64))
	write(disk, f, 64)
	write(disk, mustOpen(t, e, "f"), 128) // a second handle
	write(disk, f, 128)
	require.NoError(t, errors.Join(f.Sync(), e.SyncDir("/")))
	write(disk, f, 192)
	disk.Crash(vfs.LoseAll) // a thief may have seen the write that was lost
	for range 2 {           // restored copies
		restored := disk.Fork(rand.New(rand.NewPCG(1, 1)))
		write(restored, mustOpen(t, mount(restored, with(keyA)), "f"), 192)
	}
}

func TestAuditNoticesARepeatedSalt(t *testing.T) {
	audit := new(Audit)
	for range 2 {
		e := New(newDisk(1).Mount(), Config{Audit: audit, Rand: rand.NewChaCha8([32]byte{})}, with(keyA))
		require.NoError(t, vfs.WriteFile(e, "f", text(10)))
	}
	_, err := audit.Result()
	require.ErrorContains(t, err, "used twice")
}

func TestFormatIsStable(t *testing.T) {
	disk := newDisk(1)
	e := New(disk.Mount(), Config{Rand: bytes.NewReader(bytes.Repeat([]byte{7}, saltSize))}, with(keyA))
	require.NoError(t, vfs.WriteFile(e, "f", text(20)))
	raw := mustRead(t, disk.Mount(), "f")
	require.Equal(t, raw[:copySize], raw[copySize:HeaderSize])
	require.Equal(t, "636d7120656e6372797074656420310a00000000000000007b4df0d71cf13f830707070707070707070707070707070707070707fd980bcf "+
		"ad257861e45794b5d1bc7f3f4592d6cdaf3f6ffc", hex.EncodeToString(raw[:slotOffset(1)])+" "+hex.EncodeToString(raw[HeaderSize:]))
}

func TestUnwrittenSpaceReadsAsZeros(t *testing.T) {
	e := New(vfs.OS(), Config{}, with(keyA, keyB))
	name := filepath.Join(t.TempDir(), "f")
	f := mustOpen(t, e, name)
	defer f.Close()
	require.NoError(t, f.Preallocate(2*chunkSize-3))
	want := make([]byte, 2*chunkSize)
	copy(want[512:], text(chunkSize+16))
	require.NoError(t, f.WriteEnd([][]byte{text(chunkSize + 16)}, 512))
	e.SetKeys(with(keyB, keyA))
	require.NoError(t, e.Rewrite(name, unpaced))
	copy(want[chunkSize+520:], "the next write..")
	require.NoError(t, f.WriteEnd([][]byte{[]byte("the next write..")}, chunkSize+520))
	require.True(t, bytes.Equal(want, mustRead(t, e, name)))
	require.False(t, bytes.Contains(mustRead(t, vfs.OS(), name), []byte("secret")))
	for _, base := range []int{500, chunkSize + 525} {
		for off := base; off < base+20; off++ {
			for n := 1; n < 20; n++ {
				got := make([]byte, n)
				_, err := f.ReadAt(got, int64(off))
				require.NoError(t, err)
				require.Equal(t, want[off:][:n], got)
			}
		}
	}
}

func TestMissingKeyIsNotDamage(t *testing.T) {
	disk := newDisk(1)
	require.NoError(t, vfs.WriteFile(mount(disk, with(keyA)), "f", text(100)))
	for _, keys := range []Keys{with(keyB), {Off: true}} {
		_, err := mount(disk, keys).OpenFile("f", os.O_RDWR, 0)
		missing, _ := errors.AsType[*KeyError](err)
		require.Equal(t, &KeyError{"f", keyA.Fingerprint()}, missing)
		info, err := mount(disk, keys).Stat("f")
		require.NoError(t, err)
		require.EqualValues(t, 100, info.Size)
	}
}

func TestOneDamagedCopyOfTheHeaderIsHarmless(t *testing.T) {
	for name, damage := range map[string]func(disk *vfs.Disk, at int64) error{
		"magic":       func(disk *vfs.Disk, at int64) error { return disk.Flip("f", at+3, 1) },
		"fingerprint": func(disk *vfs.Disk, at int64) error { return disk.Flip("f", at+int64(slotOffset(0))+9, 1) },
		"bad sectors": func(disk *vfs.Disk, at int64) error { return disk.BadSectors("f", at, copySize) },
	} {
		for _, at := range []int64{0, copySize} {
			disk := newDisk(1)
			require.NoError(t, vfs.WriteFile(mount(disk, with(keyA)), "f", text(96)))
			require.NoError(t, damage(disk, at))
			mustWrite(t, mustOpen(t, mount(disk, with(keyA)), "f"), text(8), 96)
			require.Equal(t, text(104), mustRead(t, mount(disk, with(keyA)), "f"), name)
		}
	}
}

func TestUnreadableHeaderIsNotTakenForPlaintext(t *testing.T) {
	disk := newDisk(1)
	e := mount(disk, with(keyA))
	require.NoError(t, vfs.WriteFile(e, "f", text(100)))
	require.NoError(t, disk.BadSectors("f", 0, HeaderSize))
	_, err := vfs.ReadFile(e, "f")
	require.ErrorIs(t, err, syscall.EIO)
	outdated, err := e.Survey("/", everything)
	require.ErrorIs(t, err, syscall.EIO)
	require.Empty(t, outdated)
}

func TestMessageThatImitatesAHeaderIsPlaintext(t *testing.T) {
	disk := newDisk(1)
	content := append(append(text(copySize), magic...), encodeSlot(0, keyB, make([]byte, saltSize))...)
	require.NoError(t, vfs.WriteFile(disk.Mount(), "f", content))
	require.Equal(t, content, mustRead(t, mount(disk, with(keyA)), "f"))
}

// A crash can leave a new file without its header, so that it looks unencrypted.
func TestWriteEncryptsAnUnencryptedFileFirst(t *testing.T) {
	disk := newDisk(1)
	require.NoError(t, vfs.WriteFile(disk.Mount(), "f", make([]byte, 50)))
	e := mount(disk, with(keyA))
	mustWrite(t, mustOpen(t, e, "f"), text(50), 50)
	require.Equal(t, append(make([]byte, 50), text(50)...), mustRead(t, e, "f"))
	require.NotContains(t, string(mustRead(t, disk.Mount(), "f")), "secret")
}

func TestSlotsAreFreedWhenThereIsSpace(t *testing.T) {
	disk := newDisk(1)
	e := mount(disk, with(keyA))
	f := mustOpen(t, e, "f")
	mustWrite(t, f, text(16), 0)
	disk.SetBudget(disk.Used())
	for range maxSlots - 1 {
		mustWrite(t, f, text(8), 8)
	}
	_, err := f.WriteAt(text(8), 8)
	require.ErrorIs(t, err, syscall.ENOSPC)
	disk.SetBudget(-1)
	mustWrite(t, f, text(16), 8)
	require.Equal(t, text(24), mustRead(t, mount(disk, with(keyA)), "f"))
	require.Len(t, disk.Files(), 1)
}

// A log is appended to before, during and after its conversion, which a crash or an error interrupts at every operation.
func TestRewriteKeepsSyncedWritesThroughEveryInterruption(t *testing.T) {
	on, off := with(keyB, keyA), Keys{All: []Key{keyA, keyB}, Off: true}
	on.AllowPlaintext = true
	for _, change := range [][2]Keys{{off, on}, {with(keyA), on}, {on, off}} {
		for _, mode := range vfs.CrashModes() {
			for _, failure := range []error{vfs.ErrCrashed, syscall.ENOSPC} {
				for n := 1; interruptRewrite(t, change[0], change[1], n, mode, failure); n++ {
				}
			}
		}
	}
}

func interruptRewrite(t *testing.T, from, to Keys, n int, mode vfs.CrashMode, failure error) (interrupted bool) {
	disk := newDisk(uint64(n))
	e := mount(disk, from)
	f, synced := mustOpen(t, e, "f"), 0
	appendSome := func(int) error {
		if f.WritevAt([][]byte{text(800)}, int64(synced)) == nil && f.Sync() == nil {
			synced += 800
		}
		return nil
	}
	require.NoError(t, errors.Join(f.Preallocate(8000), appendSome(0), e.SyncDir("/")))
	e.SetKeys(to)
	disk.OnOp(func(op vfs.Op) error {
		if !op.Kind.Changes() {
			return nil
		}
		n--
		if n != 0 {
			return nil
		}
		if failure == vfs.ErrCrashed {
			disk.Crash(mode)
		}
		return failure
	})
	_ = e.Rewrite("f", appendSome)
	_ = appendSome(0)
	disk.OnOp(nil)
	disk.Crash(mode)

	e = mount(disk, to)
	require.Equal(t, text(synced), mustRead(t, e, "f")[:synced])
	outdated, err := e.Survey("/", everything)
	require.NoError(t, err)
	require.Len(t, disk.Files(), 1, "an unfinished copy is removed")
	require.True(t, n <= 0 || len(outdated) == 0)
	return n <= 0
}

func TestRewriteDoesNotUndoAChangeOfNames(t *testing.T) {
	for name, change := range map[string]func(e *FS) error{
		"removed":  func(e *FS) error { return e.Remove("f") },
		"renamed":  func(e *FS) error { return e.Rename("f", "g") },
		"replaced": func(e *FS) error { return vfs.WriteFile(e, "f", []byte("new")) },
	} {
		e := mount(newDisk(1), with(keyA))
		require.NoError(t, vfs.WriteFile(e, "f", text(100)))
		require.ErrorIs(t, e.Rewrite("f", func(int) error { return change(e) }), fs.ErrNotExist, name)
		p, _ := vfs.ReadFile(e, "f")
		require.NotEqual(t, text(100), p, name)
		require.Empty(t, e.files, name)
	}
}

// listingFS calls a function after each listing of a directory.
type listingFS struct {
	vfs.FS
	listed func()
}

func (l *listingFS) ReadDir(dir string) ([]string, error) {
	defer l.listed()
	return l.FS.ReadDir(dir)
}

func TestSurveyFindsAFileThatIsRenamedMeanwhile(t *testing.T) {
	disk := &listingFS{FS: newDisk(1).Mount()}
	e := New(disk, Config{}, with(keyA))
	require.NoError(t, vfs.WriteFile(e, "/old", text(100)))
	e.SetKeys(with(keyB, keyA))
	disk.listed = func() { require.NoError(t, e.Rename("/old", "/new")) }
	outdated, err := e.Survey("/", everything)
	require.NoError(t, err)
	require.Equal(t, []Outdated{{"/new", 100, []string{keyA.Fingerprint()}}}, outdated)
}

func TestReadsAndWritesDuringRewrites(t *testing.T) {
	e := mount(newDisk(1), with(keyA, keyB))
	f := mustOpen(t, e, "f")
	mustWrite(t, f, text(64), 0)
	var users sync.WaitGroup
	errs := make([]error, 2)
	users.Go(func() {
		for off := int64(64); off < 64*500 && errs[0] == nil; off += 64 {
			_, errs[0] = f.WriteAt(text(64), off)
		}
	})
	users.Go(func() {
		for range 500 {
			size, _ := f.Size()
			p := make([]byte, size)
			if n, err := f.ReadAt(p, 0); err != nil && err != io.EOF || !bytes.Equal(p[:n], text(n)) {
				errs[1] = fmt.Errorf("wrong bytes, or error %v", err)
			}
		}
	})
	for i := range 50 {
		e.SetKeys([]Keys{with(keyB, keyA), with(keyA, keyB)}[i%2])
		require.NoError(t, e.Rewrite("f", unpaced))
	}
	users.Wait()
	require.NoError(t, errors.Join(errs...))
	require.Equal(t, text(64*500), mustRead(t, e, "f"))
}
