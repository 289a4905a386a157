package cryptfs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
)

// ErrHeaderLost means that a header cannot be repaired.
var ErrHeaderLost = errors.New("both copies of the encryption header are damaged")

func isZero(p []byte) bool { return bytes.Count(p, []byte{0}) == len(p) }

// copiesOf returns the two copies of slot i of the header p.
func copiesOf(p []byte, i int) (first, second []byte) {
	return p[slotOffset(i):][:slotSize], p[copySize+slotOffset(i):][:slotSize]
}

func isValid(slot []byte) bool { return !isZero(slot) && codec.HasChecksum(slot) }

// mayBeTorn reports whether an interrupted write explains an invalid slot: its beginning or its end is still zero.
func mayBeTorn(slot []byte) bool { return isZero(slot[:wordSize]) || isZero(slot[slotSize-4:]) }

// recoverSlot returns the slot that has these two copies, or nil if it is unused or lost.
func recoverSlot(first, second []byte, keys []Key) []byte {
	switch {
	case isValid(first):
		return first
	case isValid(second):
		return second
	}
	if slot := maybeCorrect(first, keys); slot != nil {
		return slot
	}
	return maybeCorrect(second, keys)
}

// maybeCorrect returns the valid slot of one of the keys that differs from damaged in one byte, or nil. With more
// damage, the result is wrong about twice in a million, and the extent then fails its checksums as if it had no slot.
func maybeCorrect(damaged []byte, keys []Key) []byte {
	const half = fingerprintSize / 2
	have := fingerprintOf(damaged)
	k := slices.IndexFunc(keys, func(k Key) bool {
		return bytes.Equal(have[:half], k.fingerprint[:half]) || bytes.Equal(have[half:], k.fingerprint[half:])
	})
	if k < 0 {
		return nil
	}
	slot := slices.Clone(damaged)
	for i := range slot {
		for range 256 { // the last round restores the byte
			slot[i]++
			if codec.HasChecksum(slot) && bytes.Equal(fingerprintOf(slot), keys[k].fingerprint[:]) {
				return slot
			}
		}
	}
	return nil
}

// encode returns one copy of the header.
func (h *header) encode() []byte {
	p := make([]byte, copySize)
	copy(p, magic)
	for _, x := range h.extents {
		copy(p[slotOffset(x.index):], x.slot[:])
	}
	return p
}

// stateOf compares the stored header p with h, which was decoded from it.
func (h *header) stateOf(p []byte) vfs.HeaderState {
	want := h.encode()
	switch {
	case len(h.extents) == 0 || h.extents[0].index > 0:
		return vfs.HeaderLost
	case bytes.Equal(p[:copySize], want) && bytes.Equal(p[copySize:HeaderSize], want):
		return vfs.HeaderIntact
	}
	for i := range min(h.used+1, maxSlots) { // slots are used in order, so the later ones never were
		first, second := copiesOf(p, i)
		destroyed := isZero(want[slotOffset(i):][:slotSize]) && !mayBeTorn(first) && !mayBeTorn(second)
		ambiguous := isValid(first) && isValid(second) && !bytes.Equal(first, second) // after a misdirected write
		if destroyed || ambiguous {
			return vfs.HeaderLost
		}
	}
	return vfs.HeaderRepairable
}

// withMemory returns the header of the file's open handles if that is more complete than read, which comes from the
// disk. Otherwise, or if the operator has put another file in its place, it returns read.
func (f *file) withMemory(read *header) *header {
	if len(f.handles) == 0 {
		return read
	}
	known := *f.handles[len(f.handles)-1].view.Load().header
	usable := known.format == encrypted && known.state != vfs.HeaderLost
	sameFile := known.sample == read.sample && !isZero(known.sample[:])
	better := read.state == vfs.HeaderLost || len(known.extents) > len(read.extents)
	if !usable || !sameFile || !better {
		return read
	}
	known.state = vfs.HeaderRepairable
	return &known
}

// maybeRepair repairs and reports a damaged header, if e is configured to. No handle uses head yet.
func (e *FS) maybeRepair(f *file, head *header) {
	if e.cfg.OnDamage == nil || head.state == vfs.HeaderIntact {
		return
	}
	err := ErrHeaderLost
	if head.state == vfs.HeaderRepairable {
		err = e.writeHeader(f, head.encode())
	}
	if err == nil {
		head.state = vfs.HeaderIntact
	}
	e.cfg.OnDamage(f.name, err)
}

// writeHeader makes both copies of the file's header equal to want, one after the other.
func (e *FS) writeHeader(f *file, want []byte) error {
	raw, err := e.FS.OpenFile(f.name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer raw.Close()
	for _, at := range []int64{0, copySize} {
		if err := writeDifferences(raw, want, at); err != nil {
			return err
		}
		if err := raw.Sync(); err != nil { // the writes of other handles may be lost too
			f.failed = fmt.Errorf("sync the repaired header of %s: %w", f.name, err)
			return f.failed
		}
	}
	return nil
}

// writeDifferences makes the bytes at off equal to want. It writes only the wrong bytes, so that a torn write cannot
// harm a slot whose other copy is damaged. A block with a bad sector can only be written whole.
func writeDifferences(raw vfs.File, want []byte, off int64) error {
	have := make([]byte, len(want))
	_, err := raw.ReadAt(have, off)
	if errors.Is(err, syscall.EIO) {
		_, err = raw.WriteAt(want, off)
		return err
	}
	for lo := 0; lo < len(want) && err == nil; {
		hi := lo
		for hi < len(want) && have[hi] != want[hi] {
			hi++
		}
		if hi > lo {
			_, err = raw.WriteAt(want[lo:hi], off+int64(lo))
		}
		lo = hi + 1
	}
	return err
}

// DamagedHeader names a file whose header is not intact.
type DamagedHeader struct {
	Name  string
	State vfs.HeaderState
}

// CheckHeaders opens each file at or below name, which repairs its header if Config.OnDamage is set, and lists the
// headers that remain damaged. It skips temporary files, and leaves files that cannot be opened to their users.
func CheckHeaders(fsys vfs.FS, name string) (damaged []DamagedHeader) {
	if strings.HasSuffix(name, vfs.TempSuffix) {
		return nil
	}
	if entries, err := fsys.ReadDir(name); err == nil {
		for _, entry := range entries {
			damaged = append(damaged, CheckHeaders(fsys, filepath.Join(name, entry))...)
		}
		return damaged
	}
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	if state := f.Encryption().Header; state != vfs.HeaderIntact {
		return []DamagedHeader{{name, state}}
	}
	return nil
}
