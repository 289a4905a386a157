package backup

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/cryptfs"
	"github.com/opencmq/cmq/internal/base/vfs"
)

// Runtime provides a backup with time and concurrency. The simulator has its own implementation, because it has no real
// clock and runs on a single goroutine.
type Runtime interface {
	Now() time.Time
	// Sleep waits for d. If ctx ends earlier, it returns the cause.
	Sleep(ctx context.Context, d time.Duration) error
	// Parallel calls f for each i in [0, n), possibly concurrently, and waits for all calls.
	Parallel(n int, f func(i int) error) error
	// Background runs f concurrently. Calling end cancels f's context and waits for f to return.
	Background(ctx context.Context, f func(context.Context)) (end func())
}

// systemRuntime is the Runtime of a real process.
type systemRuntime struct{}

func (systemRuntime) Now() time.Time { return time.Now() }

func (systemRuntime) Sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		clock.Wait(ctx, clock.Real(), d, nil)
	}
	return context.Cause(ctx)
}

func (systemRuntime) Parallel(n int, f func(i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = f(i) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (systemRuntime) Background(ctx context.Context, f func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { f(ctx) })
	return func() {
		cancel()
		wg.Wait()
	}
}

// tempDir is the directory for temporary files. Empty means the system's default.
type tempDir string

// scratch creates an empty temporary directory, which remove deletes. It uses memory if no directory was named and the
// system has no usable one, as in a container with a read-only root.
func (s tempDir) scratch() (fsys vfs.FS, dir string, remove func(), err error) {
	fsys, dir, remove, err = s.scratchOnDisk()
	if err == nil || s != "" {
		return fsys, dir, remove, err
	}
	fsys, dir = vfs.NewDisk(rand.New(rand.NewPCG(0, 0))).Mount(), "/scratch"
	return fsys, dir, func() {}, fsys.MkdirAll(dir, 0o700)
}

// scratchOnDisk encrypts the files, because a command that is killed leaves them behind.
func (s tempDir) scratchOnDisk() (fsys vfs.FS, dir string, remove func(), err error) {
	dir, err = os.MkdirTemp(string(s), "cmq-backup-")
	return cryptfs.Temporary(vfs.OS()), dir, func() { _ = os.RemoveAll(dir) }, err
}
