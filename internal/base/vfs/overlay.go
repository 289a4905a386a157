package vfs

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// Overlay is a copy-on-write file system on top of a base file system, which it never modifies. Writes, renames and removals stay in
// memory and are visible only through the overlay. So code that repairs files when it opens them can be run for inspection without
// changing the disk. Locks are not taken in the base, so another process may use and change the base files meanwhile.
//
// Base files are opened read-only. All methods are safe for concurrent use.
type Overlay struct {
	base FS

	mu    sync.Mutex
	files map[string]*overlayNode // by clean path; nil: removed in the overlay
	dirs  map[string]bool         // directories created in the overlay
	locks map[string]bool         // locks held in the overlay
}

// NewOverlay returns an overlay of base without any changes.
func NewOverlay(base FS) *Overlay {
	return &Overlay{base: base, files: map[string]*overlayNode{}, dirs: map[string]bool{}, locks: map[string]bool{}}
}

// Close closes the base files that are still open for modified files.
func (s *Overlay) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	for _, n := range s.files {
		if n != nil {
			err = errors.Join(err, n.closeBase())
		}
	}
	clear(s.files)
	return err
}

// OpenFile implements FS.
func (s *Overlay) OpenFile(name string, flag int, perm os.FileMode) (File, error) {
	name = filepath.Clean(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.node(name)
	switch {
	case errors.Is(err, fs.ErrNotExist) && flag&os.O_CREATE != 0:
		n = &overlayNode{changed: true}
		s.files[name] = n
	case err != nil:
		return nil, err
	case flag&(os.O_CREATE|os.O_EXCL) == os.O_CREATE|os.O_EXCL:
		s.release(name, n)
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrExist}
	case flag&os.O_TRUNC != 0:
		n.truncate(0)
	}
	n.handles++
	return &overlayFile{overlay: s, name: name, node: n}, nil
}

// node returns the file with this name, and opens it in the base if the overlay does not have it yet.
func (s *Overlay) node(name string) (*overlayNode, error) {
	if n, known := s.files[name]; known {
		if n == nil {
			return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
		}
		return n, nil
	}
	f, err := s.base.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	n := &overlayNode{base: f, visibleSize: size, size: size}
	s.files[name] = n
	return n, nil
}

// release drops a file from the overlay if it is no longer open and is unchanged.
func (s *Overlay) release(name string, n *overlayNode) error {
	switch {
	case n.handles > 0:
		return nil
	case s.files[name] != n: // removed or replaced meanwhile
		return n.closeBase()
	case n.isChanged():
		return nil
	}
	delete(s.files, name)
	return n.closeBase()
}

// Remove implements FS.
func (s *Overlay) Remove(name string) error {
	name = filepath.Clean(name)
	info, err := s.Stat(name)
	if err != nil {
		return err
	}
	if names, err := s.ReadDir(name); info.Dir && (err != nil || len(names) > 0) {
		return errors.Join(err, &fs.PathError{Op: "remove", Path: name, Err: syscall.ENOTEMPTY})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[name] = nil
	delete(s.dirs, name)
	return nil
}

// Rename implements FS.
func (s *Overlay) Rename(from, to string) error {
	from, to = filepath.Clean(from), filepath.Clean(to)
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.node(from)
	if err != nil {
		return err
	}
	n.change()
	s.files[to], s.files[from] = n, nil
	return nil
}

// MkdirAll implements FS.
func (s *Overlay) MkdirAll(dir string, _ os.FileMode) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for dir = filepath.Clean(dir); ; dir = filepath.Dir(dir) {
		s.dirs[dir] = true
		if dir == filepath.Dir(dir) {
			return nil
		}
	}
}

// ReadDir implements FS.
func (s *Overlay) ReadDir(dir string) ([]string, error) {
	dir = filepath.Clean(dir)
	names, err := s.base.ReadDir(dir)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && !(s.dirs[dir] && errors.Is(err, fs.ErrNotExist)) {
		return nil, err
	}
	set := map[string]bool{}
	for _, n := range names {
		set[n] = true
	}
	for path, n := range s.files {
		if filepath.Dir(path) == dir {
			set[filepath.Base(path)] = n != nil
		}
	}
	for path := range s.dirs {
		if filepath.Dir(path) == dir && path != dir {
			set[filepath.Base(path)] = true
		}
	}
	maps.DeleteFunc(set, func(_ string, there bool) bool { return !there })
	return slices.SortedFunc(maps.Keys(set), strings.Compare), nil
}

// Stat implements FS.
func (s *Overlay) Stat(name string) (Info, error) {
	name = filepath.Clean(name)
	s.mu.Lock()
	n, known := s.files[name]
	dir := s.dirs[name]
	s.mu.Unlock()
	switch {
	case n != nil:
		size, _ := n.sizeNow()
		return Info{Size: size, Links: 1}, nil
	case known:
		return Info{}, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
	case dir:
		return Info{Dir: true, Links: 1}, nil
	}
	info, err := s.base.Stat(name)
	info.ID = FileID{}
	return info, err
}

// SyncDir implements FS; there is nothing to make durable.
func (s *Overlay) SyncDir(string) error { return nil }

// Lock implements FS among the users of this overlay. It takes no lock in the base.
func (s *Overlay) Lock(name string) (io.Closer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.locks[name] {
		return nil, ErrLocked
	}
	s.locks[name] = true
	return overlayLock{s, name}, nil
}

type overlayLock struct {
	s    *Overlay
	name string
}

// Close implements io.Closer.
func (l overlayLock) Close() error {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	delete(l.s.locks, l.name)
	return nil
}

// Space implements FS.
func (s *Overlay) Space(dir string) (Space, error) { return s.base.Space(dir) }

// overlayNode is a file of an Overlay: the pages written in the overlay, on top of the base file.
type overlayNode struct {
	handles int // under Shadow.mu

	mu          sync.RWMutex
	base        File  // nil if there is no base file
	visibleSize int64 // number of bytes of the base file that are visible where there is no page
	pages       map[int64]*[pageSize]byte
	size        int64
	changed     bool
}

func (n *overlayNode) closeBase() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	below := n.base
	n.base, n.visibleSize = nil, 0
	if below == nil {
		return nil
	}
	return below.Close()
}

func (n *overlayNode) isChanged() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.changed
}

func (n *overlayNode) change() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changed = true
}

func (n *overlayNode) sizeNow() (int64, error) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.size, nil
}

func (n *overlayNode) readAt(p []byte, off int64) (int, error) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if off >= n.size {
		return 0, io.EOF
	}
	whole := len(p)
	p = p[:min(int64(len(p)), n.size-off)]
	for done := 0; done < len(p); {
		got, err := n.part(p[done:], off+int64(done))
		done += got
		if err != nil {
			return done, err
		}
	}
	if len(p) < whole {
		return len(p), io.EOF
	}
	return len(p), nil
}

// part reads from off on, as far as the bytes have one source: an overlay page, the base file, or zeros.
func (n *overlayNode) part(p []byte, off int64) (int, error) {
	i := off / pageSize
	if page := n.pages[i]; page != nil {
		return copy(p, page[off%pageSize:]), nil
	}
	end := (i + 1) * pageSize
	for len(n.pages) > 0 && end < off+int64(len(p)) && n.pages[end/pageSize] == nil {
		end += pageSize
	}
	if len(n.pages) == 0 {
		end = off + int64(len(p))
	}
	p = p[:min(int64(len(p)), end-off)]
	if off >= n.visibleSize {
		clear(p)
		return len(p), nil
	}
	p = p[:min(int64(len(p)), n.visibleSize-off)]
	got, err := n.base.ReadAt(p, off)
	if got < len(p) {
		if err == nil || errors.Is(err, io.EOF) { // another process has truncated the base file
			err = io.ErrUnexpectedEOF
		}
		return got, err
	}
	return got, nil
}

// writablePage returns page i for modification, and copies it from the base file first if necessary.
func (n *overlayNode) writablePage(i int64) (*[pageSize]byte, error) {
	if page := n.pages[i]; page != nil {
		return page, nil
	}
	page := new([pageSize]byte)
	if off := i * pageSize; off < min(n.visibleSize, n.size) {
		part := page[:min(pageSize, n.visibleSize-off)]
		if got, err := n.base.ReadAt(part, off); got < len(part) {
			return nil, err
		}
	}
	if n.pages == nil {
		n.pages = map[int64]*[pageSize]byte{}
	}
	n.pages[i] = page
	return page, nil
}

func (n *overlayNode) writeAt(p []byte, off int64) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changed = true
	for done := 0; done < len(p); {
		at := off + int64(done)
		page, err := n.writablePage(at / pageSize)
		if err != nil {
			return done, err
		}
		done += copy(page[at%pageSize:], p[done:])
		n.size = max(n.size, off+int64(done))
	}
	return len(p), nil
}

func (n *overlayNode) truncate(size int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changed = true
	if size < n.size {
		n.visibleSize = min(n.visibleSize, size)
		for i, page := range n.pages {
			switch at := i * pageSize; {
			case at >= size:
				delete(n.pages, i)
			case at+pageSize > size:
				clear(page[size-at:])
			}
		}
	}
	n.size = size
}

// overlayFile is an open file of an Overlay.
type overlayFile struct {
	overlay *Overlay
	name    string
	node    *overlayNode
	once    sync.Once
	closed  atomic.Bool
}

// ReadAt implements File.
func (f *overlayFile) ReadAt(p []byte, off int64) (int, error) {
	if f.closed.Load() {
		return 0, os.ErrClosed
	}
	return f.node.readAt(p, off)
}

// WriteAt implements File.
func (f *overlayFile) WriteAt(p []byte, off int64) (int, error) {
	if f.closed.Load() {
		return 0, os.ErrClosed
	}
	return f.node.writeAt(p, off)
}

// WritevAt implements File.
func (f *overlayFile) WritevAt(bufs [][]byte, off int64) error {
	for _, b := range bufs {
		if _, err := f.WriteAt(b, off); err != nil {
			return err
		}
		off += int64(len(b))
	}
	return nil
}

// WriteEnd implements File.
func (f *overlayFile) WriteEnd(bufs [][]byte, off int64) error { return f.WritevAt(bufs, off) }

// Sync implements File; there is nothing to make durable.
func (f *overlayFile) Sync() error { return nil }

// Truncate implements File.
func (f *overlayFile) Truncate(size int64) error {
	f.node.truncate(size)
	return nil
}

// Consumed implements File.
func (f *overlayFile) Consumed(off, n int64) {}

// Preallocate implements File.
func (f *overlayFile) Preallocate(size int64) error {
	if have, _ := f.node.sizeNow(); size > have {
		f.node.truncate(size)
	}
	return nil
}

// Size implements File.
func (f *overlayFile) Size() (int64, error) { return f.node.sizeNow() }

// Close implements File.
func (f *overlayFile) Close() (err error) {
	f.once.Do(func() {
		f.closed.Store(true)
		f.overlay.mu.Lock()
		defer f.overlay.mu.Unlock()
		f.node.handles--
		err = f.overlay.release(f.name, f.node)
	})
	return err
}
