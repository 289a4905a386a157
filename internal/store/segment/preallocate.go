package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// spareResult is the result of creating a spare segment.
type spareResult struct {
	seg *segment
	err error
}

// SegmentSize returns the number of bytes that are preallocated for a new segment. Any goroutine may call it.
func (l *Log) SegmentSize() int64 {
	return min(max(l.nextSize.Load(), l.opt.InitialSegmentSize), l.opt.SegmentSize)
}

// SetSegmentSize sets the size of new segments, within the limits Options.InitialSegmentSize and Options.SegmentSize. Any goroutine
// may call it.
func (l *Log) SetSegmentSize(size int64) { l.nextSize.Store(size) }

// prepareSpare creates the next segment once the active one is half full. So the next segment is ready when it is needed, and a full
// disk shows early. A failure is logged once, and the next batch tries again.
func (l *Log) prepareSpare() {
	l.collect(false)
	s := l.active()
	if l.spare != nil || l.pendingSpare != nil || l.err != nil || s.end < s.size/2 {
		return
	}
	head, err := l.nextHeader(l.SegmentSize())
	if err != nil {
		l.noteSpare(spareResult{err: err})
		return
	}
	if !l.opt.Background {
		l.noteSpare(l.makeSpareAhead(head))
		return
	}
	result := make(chan spareResult, 1)
	l.pendingSpare = result
	go func() { result <- l.makeSpareAhead(head) }()
}

// makeSpareAhead creates a spare that no batch is waiting for yet, so there is time to call Options.BeforeSpare.
func (l *Log) makeSpareAhead(head header) spareResult {
	if l.opt.BeforeSpare != nil {
		l.opt.BeforeSpare()
		head.size = l.SegmentSize()
	}
	return l.makeSpare(head)
}

func (l *Log) nextHeader(size int64) (header, error) {
	salt, err := l.newSalt()
	if err != nil {
		return header{}, err
	}
	return header{id: l.opt.identity(), number: l.active().head.number + 1, size: size, salt: salt}, nil
}

func (l *Log) makeSpare(head header) spareResult {
	seg, err := makeFile(l.fs, l.dir, head, func(s *segment) error { return s.file.Sync() })
	return spareResult{seg, err}
}

// collect takes the result of the goroutine that creates a spare, if one is running. It waits for the result only if wait is true.
func (l *Log) collect(wait bool) {
	if l.pendingSpare == nil {
		return
	}
	if wait {
		l.noteSpare(<-l.pendingSpare)
		l.pendingSpare = nil
		return
	}
	select {
	case m := <-l.pendingSpare:
		l.noteSpare(m)
		l.pendingSpare = nil
	default:
	}
}

func (l *Log) noteSpare(m spareResult) {
	l.spare = m.seg
	if m.err != nil && l.spareErr == nil {
		l.opt.Logger.Warn("cannot create the next log segment yet", "dir", l.dir, "error", m.err)
	}
	l.spareErr = m.err
}

// takeSpare returns the next segment with room for a batch of need bytes and n entries. It creates or extends the segment if
// necessary.
func (l *Log) takeSpare(need int64, n int) (*segment, error) {
	l.collect(true)
	if err := l.checkSpare(); err != nil {
		return nil, err
	}
	want := headerSize + need + int64(footerSize(n, n)) + commitSize
	if l.spare == nil {
		s, err := l.makeSegmentNow(want)
		if err != nil {
			return nil, err
		}
		l.spare = s
	}
	s := l.spare
	if s.size < want {
		err := s.file.Preallocate(want)
		for isDiskFull(err) && l.opt.MakeRoom != nil && l.opt.MakeRoom() {
			err = s.file.Preallocate(want)
		}
		if err != nil {
			return nil, fmt.Errorf("grow %s: %w", s.path, err)
		}
		s.size = want
	}
	l.spare = nil
	return s, nil
}

// checkSpare discards the spare if its header has become corrupt or its file was deleted or replaced, because entries
// written to it would be lost. The next spare replaces its file.
func (l *Log) checkSpare() error {
	s := l.spare
	if s == nil {
		return nil
	}
	probe := &segment{path: s.path, file: s.file}
	err := probe.readHead(s.head.number, l.opt.identity())
	if unlinked, _ := vfs.IsUnlinked(l.fs, s.path, s.file); unlinked { // an error says nothing about the file
		err = errors.New(whyUnlinked)
	}
	if err == nil && probe.head == s.head {
		return nil
	}
	l.opt.Logger.Error("the preallocated log segment is damaged; creating another", "segment", s.path, "error", err)
	l.spare = nil
	return s.file.Close()
}

// VerifySpare checks the header and size of the spare, if there is one. A returned hole has no entries, and RenewSpare
// repairs it. Any goroutine may call VerifySpare.
func (l *Log) VerifySpare() ([]Hole, error) {
	_, last := l.Numbers()
	path := filepath.Join(l.dir, fileName(last+1))
	f, err := l.fs.OpenFile(path, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	probe := &segment{path: path, file: f}
	var damage *DamageError
	err = probe.readHead(last+1, l.opt.identity())
	if err == nil && probe.size < probe.head.size && !probe.begun {
		err = &DamageError{File: path, Offset: probe.size, Why: "the file is too short"}
	}
	if !errors.As(err, &damage) {
		return nil, err
	}
	if _, now := l.Numbers(); now != last { // the file has become active, or the log was replaced
		return nil, nil
	}
	return []Hole{{File: path, Offset: damage.Offset, Why: damage.Why}}, nil
}

// RenewSpare removes a damaged spare, which the next Open would mistake for a lost log segment. It creates a new spare if one is
// due. Only the appending goroutine may call it.
func (l *Log) RenewSpare() error {
	if l.err != nil {
		return l.err
	}
	if err := l.closeSpare(); err != nil {
		return err
	}
	err := l.fs.Remove(filepath.Join(l.dir, fileName(l.active().head.number+1)))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	l.prepareSpare()
	return nil
}

// closeSpare waits for a spare that is being created, and closes the spare.
func (l *Log) closeSpare() error {
	l.collect(true)
	if l.spare == nil {
		return nil
	}
	s := l.spare
	l.spare = nil
	return s.file.Close()
}
