package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// ErrLocked means that another run is writing to the destination.
var ErrLocked = errors.New("another cmq backup create is writing to this location; this run has changed nothing. Run it again when the other run has ended")

// Locker is implemented by a Destination that several processes can reach. Create writes to it only while it holds the lock.
type Locker interface {
	// Lock takes the writer's lock, or fails with ErrLocked. The lock of a process that was killed does not block it forever. If
	// Lock has to wait, it reports the reason to progress.
	Lock(ctx context.Context, progress func(text string)) (*Lock, error)
}

// Lock is the exclusive right to write to a Destination.
type Lock struct {
	// ctx is derived from the context that Locker.Lock was given, and also ends when the lock is lost.
	ctx context.Context
	// confirm fails if the lock is lost. It is called before the steps that could harm the work of another writer.
	confirm func() error
	release func() error
}

// permanentLock returns a Lock that cannot be lost.
func permanentLock(ctx context.Context, release func() error) *Lock {
	return &Lock{ctx: ctx, confirm: func() error { return context.Cause(ctx) }, release: release}
}

// lock takes the lock of a destination. If the destination is not a Locker, it returns a lock that does nothing.
func lock(ctx context.Context, p Destination, progress func(string)) (*Lock, error) {
	if e, ok := p.(*encrypted); ok { // writers with different keys must see each other's locks
		p = e.Destination
	}
	locker, shared := p.(Locker)
	if !shared {
		return permanentLock(ctx, func() error { return nil }), nil
	}
	l, err := locker.Lock(ctx, progress)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", p, err)
	}
	return l, nil
}

// lockName is the file that a writer of a directory locks. It is never deleted: two writers could then lock two different files.
const lockName = "backup.lock"

// Lock implements Locker with a file lock, which the kernel releases when the process ends. On a file system without file locks it takes a lease.
func (d Dir) Lock(ctx context.Context, progress func(string)) (*Lock, error) {
	if err := d.makeDir(string(d)); err != nil {
		return nil, err
	}
	file, err := vfs.OS().Lock(d.path(lockName))
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil, ErrLocked
	case errors.Is(err, errors.ErrUnsupported), errors.Is(err, syscall.ENOLCK):
		return takeLease(ctx, d, progress)
	case err != nil:
		return nil, err
	}
	return permanentLock(ctx, file.Close), nil
}

// Lock implements Locker with a lease.
func (s *S3) Lock(ctx context.Context, progress func(string)) (*Lock, error) {
	return takeLease(ctx, s, progress)
}

// removeIfExists deletes an object that another process may have deleted already.
func removeIfExists(ctx context.Context, p Destination, name string) error {
	err := p.Remove(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
