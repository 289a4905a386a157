// Package cryptfs encrypts the contents of files. FS wraps a vfs.FS, and its users see the same names, sizes and bytes as without it.
// Each file's header has everything that is needed to decrypt the file, except the operator's key. FS also reads files that are not
// encrypted, and can rewrite a file with another key while the file is in use.
//
// It does not detect changes to a file; the checksums of the formats above it do. It has no policy about keys: package
// store/encryption decides which key is used, and when files are rewritten. See DESIGN.md.
package cryptfs

import (
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// Config has the settings of an FS that never change.
type Config struct {
	// Exempt, if not nil, selects the files that are never encrypted. A file that is overwritten in place must be exempt, because a
	// write makes the bytes after it unreadable. A file must not be renamed to a name for which Exempt gives another result.
	Exempt func(name string) bool
	Rand   io.Reader // for salts; crypto/rand if nil
	Audit  *Audit    // may be nil
	// OnDamage, if not nil, makes the FS repair a damaged header whenever it opens a file, even for reading. It is then
	// called with the result of the repair, and must not use the FS.
	OnDamage func(name string, err error)
}

// Keys says how files are encrypted.
type Keys struct {
	// All are the keys that decrypt. The first also encrypts.
	All []Key
	// Off makes new files unencrypted. It must be set if All is empty.
	Off bool
	// AllowPlaintext lets a write extend an unencrypted file. Otherwise, unless Off is set, the file is encrypted before the write.
	AllowPlaintext bool
}

// FS is an encrypting file system. A process must use only one FS for a file. It is safe for concurrent use.
type FS struct {
	vfs.FS  // the underlying file system
	cfg     Config
	keys    atomic.Pointer[Keys]
	buffers sync.Pool // of *[]byte
	// renaming is held for reading during a rename. Survey takes it to wait for the renames in progress.
	renaming sync.RWMutex

	mu      sync.Mutex       // guards the fields below; it is never held during I/O
	files   map[string]*file // the files in use, by clean name
	renamed []string         // the new names of files that were renamed during Survey; nil at other times
}

// file is what the handles of one file share. It follows the file through renames.
type file struct {
	users int // handles, and callers of lock; guarded by FS.mu

	mu      sync.Mutex // held during every change of the file or of its name; guards the fields below
	name    string     // empty if the file was removed or replaced; a change also needs FS.mu
	handles []*handle
	changed int64 // the lowest offset that has changed since Rewrite began its copy
	failed  error // not nil: the file's name or contents may not be durable, so writes and syncs fail
}

// New wraps fsys.
func New(fsys vfs.FS, cfg Config, keys Keys) *FS {
	if cfg.Rand == nil {
		cfg.Rand = rand.Reader
	}
	e := &FS{FS: fsys, cfg: cfg, files: map[string]*file{}}
	e.buffers.New = func() any { return new([]byte) }
	e.SetKeys(keys)
	return e
}

// Temporary wraps fsys with a random key that is stored nowhere, for files that must not outlive the process.
func Temporary(fsys vfs.FS) vfs.FS {
	secret := make([]byte, keySize)
	rand.Read(secret) // never fails
	return New(fsys, Config{}, Keys{All: []Key{NewKey(secret)}})
}

// SetKeys replaces the keys. Open files stay readable, and use the new first key from their next write on.
func (e *FS) SetKeys(keys Keys) { e.keys.Store(&keys) }

func (e *FS) exempt(name string) bool { return e.cfg.Exempt != nil && e.cfg.Exempt(name) }

// lock returns the locked state of the file that has this name, or will have it. The caller must call unlock.
func (e *FS) lock(name string) *file {
	name = filepath.Clean(name)
	for {
		e.mu.Lock()
		f := e.files[name]
		if f == nil {
			f = &file{name: name}
			e.files[name] = f
		}
		f.users++
		e.mu.Unlock()
		f.mu.Lock()
		if f.name == name {
			return f
		}
		e.unlock(f) // the file was renamed or removed while this call waited
	}
}

// unlock unlocks f and ends one use of it.
func (e *FS) unlock(f *file) {
	e.mu.Lock()
	f.users--
	if f.users == 0 {
		delete(e.files, f.name)
	}
	e.mu.Unlock()
	f.mu.Unlock()
}

// OpenFile implements vfs.FS. The error is a *KeyError if the file needs a key that e does not have.
func (e *FS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	if e.exempt(name) {
		return e.FS.OpenFile(name, flag, perm)
	}
	h, err := e.open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return h, nil
}

func (e *FS) open(name string, flag int, perm os.FileMode) (*handle, error) {
	f := e.lock(name)
	h, err := e.openLocked(f, flag, perm)
	if err != nil {
		e.unlock(f)
		return nil, err
	}
	f.mu.Unlock() // Close ends the use
	return h, nil
}

func (e *FS) openLocked(f *file, flag int, perm os.FileMode) (*handle, error) {
	raw, err := e.FS.OpenFile(f.name, flag, perm)
	if err != nil {
		return nil, err
	}
	head, err := readHeader(raw, f.name, e.keys.Load().All)
	if err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	head = f.withMemory(head)
	e.maybeRepair(f, head)
	h := &handle{fs: e, file: f, access: flag & os.O_RDWR}
	h.view.Store(&view{raw, head})
	f.handles = append(f.handles, h)
	if flag&os.O_TRUNC != 0 {
		f.changed = 0
		f.publish(head)
	}
	return h, nil
}

// Stat implements vfs.FS. The size does not include the header. Callers take an error or a wrong size for damage, so Stat needs no key,
// and returns the size on disk if the file cannot be opened.
func (e *FS) Stat(name string) (vfs.Info, error) {
	info, err := e.FS.Stat(name)
	if err != nil || info.Dir || info.Size == 0 || e.exempt(name) {
		return info, err
	}
	h, err := e.open(name, os.O_RDONLY, 0)
	if errors.As(err, new(*KeyError)) {
		info.Size = max(info.Size-HeaderSize, 0)
	}
	if err != nil {
		return info, nil
	}
	info.Size, err = h.Size()
	return info, errors.Join(err, h.Close())
}

// Space implements vfs.FS.
func (e *FS) Space(dir string) (vfs.Space, error) {
	space, err := e.FS.Space(dir)
	if !e.keys.Load().Off {
		space.FileOverhead += HeaderSize
	}
	return space, err
}

// Remove implements vfs.FS.
func (e *FS) Remove(name string) error {
	f := e.lock(name)
	defer e.unlock(f)
	if err := e.FS.Remove(name); err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.files, f.name)
	f.name = ""
	return nil
}

// Rename implements vfs.FS. A directory must not have open files when it is renamed.
func (e *FS) Rename(from, to string) error {
	from, to = filepath.Clean(from), filepath.Clean(to)
	if from == to {
		return e.FS.Rename(from, to)
	}
	moved := e.lock(min(from, to)) // a fixed order prevents deadlocks
	defer e.unlock(moved)
	replaced := e.lock(max(from, to))
	defer e.unlock(replaced)
	if from > to {
		moved, replaced = replaced, moved
	}
	e.renaming.RLock()
	defer e.renaming.RUnlock()
	if err := e.FS.Rename(from, to); err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.files, from)
	e.files[to] = moved
	moved.name, replaced.name = to, ""
	if e.renamed != nil {
		e.renamed = append(e.renamed, to)
	}
	return nil
}
