package trace

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/event"
)

// erasedName is the file with the log index, in decimal, up to which the trace files have no reasons. It only saves reading them again,
// so a missing or damaged file means 0.
const erasedName = "erased"

// EraseReasons removes the reasons of dead letters and the errors of handlers and endpoints from the events up to an
// index. They are the only part of a trace that a client wrote about a message. The events must have been saved.
func (x *Index) EraseReasons(index uint64, throttle func(bytes int) error) error {
	x.files.Lock()
	text, _ := vfs.ReadFile(x.cfg.FS, filepath.Join(x.cfg.Dir, erasedName))
	x.erased, _ = strconv.ParseUint(string(text), 10, 64)
	x.files.Unlock()
	for {
		read, err := x.eraseNextFile(index)
		if err != nil || read == 0 {
			return err
		}
		if err := throttle(int(read)); err != nil {
			return err
		}
	}
}

// eraseNextFile erases the reasons in the first file after x.erased, and returns its size. If no file is left up to the index, it stores
// x.erased and returns 0.
func (x *Index) eraseNextFile(index uint64) (read int64, err error) {
	x.files.Lock()
	defer x.files.Unlock()
	for _, p := range x.list() {
		if min(p.To, index) <= max(p.From, x.erased) {
			continue
		}
		if !p.saved() {
			return 0, errors.New("the traces of messages cannot be saved")
		}
		d := x.load(p)
		if d == nil {
			return 0, errors.New("a file with traces of messages cannot be read")
		}
		clean, found, err := d.withoutReasons()
		if err == nil && found {
			err = x.write(p.Span, clean)
		}
		if err != nil {
			return 0, err
		}
		x.erased = min(p.To, index)
		return p.size, nil
	}
	if x.Size() == 0 { // the directory may not exist
		return 0, nil
	}
	return 0, vfs.WriteFile(x.cfg.FS, filepath.Join(x.cfg.Dir, erasedName), strconv.AppendUint(nil, x.erased, 10))
}

// importedReasons prepares for the import of a file with reasons, which the next EraseReasons must find.
func (x *Index) importedReasons() error {
	x.erased = 0
	x.reasonsImported.Store(true)
	if err := x.cfg.FS.Remove(filepath.Join(x.cfg.Dir, erasedName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// TakeImportedReasons reports whether Import has stored reasons since the last call.
func (x *Index) TakeImportedReasons() bool { return x.reasonsImported.Swap(false) }

// withoutReasons returns a copy of a parsed file whose events have no reasons, and reports whether the file has any.
func (d *draft) withoutReasons() (clean *draft, found bool, err error) {
	clean = &draft{Span: d.Span, until: d.until}
	for block := range d.eachBlock {
		var c encoder
		var entry Entry
		var events []event.Event
		err := decode(block, func(r *record) {
			if r.index != entry.Index {
				c.add(&entry, events)
				entry, events = Entry{Index: r.index, Time: r.time}, events[:0]
			}
			found = found || r.Text != ""
			events = append(events, r.Event)
			events[len(events)-1].Text = ""
		})
		if err != nil {
			return nil, false, err
		}
		c.add(&entry, events)
		clean.add(&part{Span: d.Span, block: c.data})
	}
	return clean, found, nil
}

// eachBlock visits the blocks of a draft.
func (d *draft) eachBlock(yield func(block []byte) bool) {
	for rest := d.blocks; len(rest) > 0; {
		end := 4 + binary.LittleEndian.Uint32(rest)
		if !yield(rest[4:end]) {
			return
		}
		rest = rest[end+checkSize:]
	}
}
